"""`python -m tests.sim RUNS [SEED]`: run restores, aborts, rollbacks and finishes with random faults.

For each violation, the command prints the smallest scenario that reproduces it.
"""

import gc
import sys
from multiprocessing import Pool

from tests.sim.random_scenarios import SeedResult, minimize, random_spec, run_seed


def main(runs: int, first_seed: int) -> int:
    with Pool(initializer=gc.disable, maxtasksperchild=5) as pool:  # gc is off: the end of the process frees the memory
        results = pool.map(run_seed, range(first_seed, first_seed + runs), chunksize=20)
    failed = [result for result in results if result.violations]
    for result in failed[:3]:
        show(result)
    faults, resumes = sum(result.faults for result in results), sum(result.resumes for result in results)
    print(f"{runs} runs, {faults} faults, {resumes} resumes, {len(failed)} violations")
    return 1 if failed else 0


def show(result: SeedResult) -> None:
    """Print the violations of one seed. A seed always produces the same scenario."""
    print(f"{minimize(random_spec(result.seed))}")
    for violation in result.violations:
        print(f"  violated: {violation}")
    print(f"  to reproduce: python -m tests.sim 1 {result.seed}")


if __name__ == "__main__":
    numbers = [int(word) for word in sys.argv[1:]]
    sys.exit(main(numbers[0] if numbers else 1000, numbers[1] if len(numbers) > 1 else 0))

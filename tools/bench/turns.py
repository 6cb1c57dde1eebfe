"""Run the variants of a benchmark in turns, each equally often."""

import sys
from collections.abc import Callable, Iterable


def run_in_turns[Round](variants: Iterable[str], run_round: Callable[[str], Round], rounds: int) -> list[Round]:
    """Run all rounds. The first variant rotates, so that a change in the machine's load affects all of them equally."""
    names = list(variants)
    results = []
    for number in range(rounds):
        first = number % len(names)
        for name in names[first:] + names[:first]:
            results.append(run_round(name))
            print(f"round {number + 1}: {results[-1]}", file=sys.stderr, flush=True)
    return results

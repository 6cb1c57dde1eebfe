"""Seeded corruptions of a snapshot: `python -m tests.support.mutations [NUMBER]` counts how many each tool refuses.

Half of the mutants keep the original sha256 trailer, as after damage on disk or in transit. The others get a matching
trailer, as if the file had been damaged before it was saved; a flipped byte in a value is then undetectable.
"""

import random
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

from harness import snapshots
from orchestrator.etcd.verify import verify

PAGE, TRAILER = 4096, 32
STUCK_S = 20


@dataclass(frozen=True, slots=True)
class Mutant:
    """A corrupted file, the kind of mutation, and whether its sha256 was recomputed."""

    mutation: str
    sealed: bool
    data: bytes


def mutants(original: bytes, number: int, first_seed: int = 0) -> Iterator[Mutant]:
    """Yield ``number`` mutants, each with its own seed. None equals the original file."""
    for seed in range(first_seed, first_seed + number):
        rng = random.Random(seed)
        body, mutation = _mutate(bytearray(original[:-TRAILER]), rng)
        sealed = seed % 2 == 1
        trailer = sha256(body).digest() if sealed else original[-TRAILER:]
        yield Mutant(mutation, sealed, bytes(body) + trailer)


def _mutate(body: bytearray, rng: random.Random) -> tuple[bytearray, str]:
    pages = len(body) // PAGE
    mutation = rng.choice(("bit", "bits", "cut", "cut page", "swap", "count", "zero", "double"))
    page = rng.randrange(pages)
    match mutation:
        case "bit":
            body[rng.randrange(len(body))] ^= 1 << rng.randrange(8)
        case "bits":
            for _ in range(rng.randint(2, 64)):
                body[page * PAGE + rng.randrange(PAGE)] ^= 1 << rng.randrange(8)
        case "cut":
            del body[rng.randrange(1, len(body)) :]
        case "cut page":
            del body[rng.randrange(1, pages) * PAGE :]
        case "swap":
            other = (page + rng.randrange(1, pages)) % pages
            one, two = slice(page * PAGE, (page + 1) * PAGE), slice(other * PAGE, (other + 1) * PAGE)
            body[one], body[two] = body[two], body[one]
            if body[one] == body[two]:
                body[page * PAGE] ^= 1
        case "count":  # flags, count and overflow of a page's header
            offset = page * PAGE + rng.randrange(8, 16)
            body[offset] = (body[offset] + rng.randint(1, 255)) % 256
        case "zero":
            body[page * PAGE] ^= 1  # otherwise a page of zeros would not change
            body[page * PAGE + 1 : (page + 1) * PAGE] = bytes(PAGE - 1)
        case "double":
            body += body[page * PAGE : (page + 1) * PAGE]
    return body, mutation


def etcdutl(path: Path) -> str:
    """Return the outcome of `etcdutl snapshot status`: `accepted`, `refused`, or `stuck` after 20 s."""
    argv = [str(snapshots.ETCDUTL), "snapshot", "status", str(path)]
    try:
        result = subprocess.run(argv, capture_output=True, check=False, timeout=STUCK_S)
    except subprocess.TimeoutExpired:
        return "stuck"
    return "refused" if result.returncode else "accepted"


def main(number: int) -> None:
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory) / "mutant.db"
        original = snapshots.make_snapshot(Path(directory), keys=300, value_bytes=1500).read_bytes()
        ours: Counter[bool] = Counter()
        theirs: Counter[tuple[bool, str]] = Counter()
        for mutant in mutants(original, number):
            path.write_bytes(mutant.data)
            ours[mutant.sealed] += verify(memoryview(mutant.data)).is_whole
            theirs[mutant.sealed, etcdutl(path)] += 1
        for sealed, description in ((False, "whose sha256 no longer fits"), (True, "whose sha256 was made to fit")):
            total = (number + (not sealed)) // 2
            accepted, stuck = theirs[sealed, "accepted"], theirs[sealed, "stuck"]
            summary = f"{accepted} accepted by etcdutl, {stuck} made it hang; {ours[sealed]} accepted by orchestrator"
            print(f"{total} mutants {description}: {summary}")


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 1000)

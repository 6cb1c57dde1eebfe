"""`python -m tests.fuzz.hosts [libFuzzer options] DIRECTORY`: coverage-guided fuzzing of the host output parsers.

An input replaces part of one fact recorded from a real master. Its first bytes select the fact, the part, and the
target: either one parser, or a distribution followed by all checks. A finding is an error that the parser does not
declare, a run longer than 10 s, or more than 1 GB of memory.
"""

import random
import struct
import sys
from itertools import product
from pathlib import Path

import atheris

with atheris.instrument_imports(include=["orchestrator"]):
    from orchestrator.distros import DISTROS
    from tests.support.hostile_hosts import (
        HOSTILE_STRINGS,
        MASTER,
        PARSERS,
        known_facts,
        run_all_checks,
        views_with_facts,
    )

LIMITS = ["-timeout=10", "-rss_limit_mb=1024", "-max_len=8192", "-print_final_stats=1"]
FACTS = sorted({*MASTER, *known_facts()})
TARGETS = tuple(PARSERS.values())
HEAD = struct.Struct("<BBHB")
TO_THE_END = 0xFF


def fuzz_one(data: bytes) -> None:
    target, fact_index, start, cut = HEAD.unpack_from(data.ljust(HEAD.size))
    fact = FACTS[fact_index % len(FACTS)]
    real = MASTER.get(fact, "")
    start %= len(real) + 1
    rest = "" if cut == TO_THE_END else real[start + cut % 16 :]
    text = real[:start] + data[HEAD.size :].decode("utf-8", "replace") + rest
    if target < len(TARGETS):
        TARGETS[target].call(text)
    else:
        run_all_checks(views_with_facts(tuple(DISTROS)[target % len(DISTROS)], MASTER | {fact: text}))


def mutate(data: bytes, max_size: int, seed: int) -> bytes:
    """Mutate with libFuzzer, or keep the payload and randomize the header, which libFuzzer rarely does."""
    rng = random.Random(seed)
    return rng.randbytes(HEAD.size) + data[HEAD.size : max_size] if seed % 2 else bytes(atheris.Mutate(data, max_size))


def write_seeds(directory: Path) -> None:
    """Write the seed corpus: each hostile string for each parser, and in the middle of each fact."""
    directory.mkdir(parents=True, exist_ok=True)
    heads = [HEAD.pack(target, 0, 0, TO_THE_END) for target in range(len(TARGETS))]
    heads += [HEAD.pack(0xFF, fact_index, len(MASTER.get(fact, "")) // 2, 1) for fact_index, fact in enumerate(FACTS)]
    for number, (head, word) in enumerate(product(heads, HOSTILE_STRINGS)):
        (directory / f"seed-{number}").write_bytes(head + word.encode())


if __name__ == "__main__":
    write_seeds(Path(sys.argv[-1]))
    atheris.Setup([sys.argv[0], *LIMITS, *sys.argv[1:]], fuzz_one, custom_mutator=mutate)
    atheris.Fuzz()

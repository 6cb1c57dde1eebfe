"""`python -m tests.fuzz.hosts [libFuzzer's options] FOLDER`: hostile words of hosts, guided by coverage.

An input replaces a part of one fact of a real master. Its first bytes choose the fact, the part, and who reads it: one
parser, or a distribution and then all checks. A finding is any error but the parser's own, more than 10 s, or 1 GB.
"""

from __future__ import annotations

import random
import struct
import sys
from itertools import product
from pathlib import Path

import atheris

with atheris.instrument_imports(include=["orchestrator"]):
    from orchestrator.distros import DISTROS
    from tests.support.hostile_hosts import MASTER, PARSERS, WORDS, checked, declared_facts, seen

LIMITS = ["-timeout=10", "-rss_limit_mb=1024", "-max_len=8192", "-print_final_stats=1"]
FACTS = sorted({*MASTER, *declared_facts()})
TARGETS = tuple(PARSERS.values())
HEAD = struct.Struct("<BBHB")
TO_THE_END = 0xFF


def read(data: bytes) -> None:
    target, which, start, cut = HEAD.unpack_from(data.ljust(HEAD.size))
    fact = FACTS[which % len(FACTS)]
    real = MASTER.get(fact, "")
    start %= len(real) + 1
    rest = "" if cut == TO_THE_END else real[start + cut % 16 :]
    text = real[:start] + data[HEAD.size :].decode("utf-8", "replace") + rest
    if target < len(TARGETS):
        TARGETS[target].call(text)
    else:
        checked(seen(tuple(DISTROS)[target % len(DISTROS)], MASTER | {fact: text}))


def mutate(data: bytes, most: int, seed: int) -> bytes:
    """Mutate with libFuzzer, or move the same words to another place: it rarely does that."""
    chance = random.Random(seed)
    return chance.randbytes(HEAD.size) + data[HEAD.size : most] if seed % 2 else bytes(atheris.Mutate(data, most))


def write_seeds(folder: Path) -> None:
    """Write inputs to start from: each hostile word for each parser, and in the middle of each fact."""
    folder.mkdir(parents=True, exist_ok=True)
    heads = [HEAD.pack(target, 0, 0, TO_THE_END) for target in range(len(TARGETS))]
    heads += [HEAD.pack(0xFF, which, len(MASTER.get(fact, "")) // 2, 1) for which, fact in enumerate(FACTS)]
    for number, (head, word) in enumerate(product(heads, WORDS)):
        (folder / f"seed-{number}").write_bytes(head + word.encode())


if __name__ == "__main__":
    write_seeds(Path(sys.argv[-1]))
    atheris.Setup([sys.argv[0], *LIMITS, *sys.argv[1:]], read, custom_mutator=mutate)
    atheris.Fuzz()

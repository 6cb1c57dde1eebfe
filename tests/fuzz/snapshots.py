"""`python -m tests.fuzz.snapshots [libFuzzer options] DIRECTORY...`: coverage-guided fuzzing of the snapshot reader.

A finding is an error other than the reader's own, more than 10 s for one file, or more than 1 GB of memory. libFuzzer
prints executions, coverage and findings, and writes the input of each finding to a file `crash-...`.
"""

import random
import struct
import sys
from hashlib import sha256
from typing import Any

import atheris

with atheris.instrument_imports(include=["orchestrator.etcd"]):
    from orchestrator.etcd.bbolt import CorruptError
    from orchestrator.etcd.details import predict_bump, read_stats
    from orchestrator.etcd.keyindex import KeyIndex
    from orchestrator.etcd.snapshot import SnapshotError, read_snapshot
    from orchestrator.etcd.verify import verify
    from orchestrator.kubernetes.contents import ContentsReader

PAGE, META_BYTES, TRAILER_BYTES = 4096, 56, 32
LIMITS = ["-timeout=10", "-rss_limit_mb=1024", "-max_len=131104", "-print_final_stats=1"]


def fuzz_one(data: bytes) -> None:
    """Do everything that the product does with a snapshot file. What verify accepts must be readable."""
    buffer = memoryview(data)
    verdict = verify(buffer)
    try:
        reader = ContentsReader()
        snapshot = read_snapshot(buffer, reader, KeyIndex(), allow_unhashed=True)
        read_stats(snapshot.database, snapshot.keys)
        predict_bump(snapshot.keys, 1000)
        reader.result()
    except SnapshotError, CorruptError:
        if verdict.is_whole:
            raise RuntimeError("verify accepts the snapshot, but it cannot be read") from None
    else:
        assert snapshot.facts.key_entries >= snapshot.facts.live_keys


def mutate(data: bytes, max_size: int, seed: int) -> bytes:
    """Mutate with libFuzzer, then usually fix the checksums, so that the input reaches the code behind those checks."""
    rng = random.Random(seed)
    mutated = bytearray(atheris.Mutate(data, max_size))
    if rng.random() < 0.8:
        fix_checksums(mutated, rng)
    return bytes(mutated[:max_size])


def fix_checksums(data: bytearray, rng: random.Random) -> None:
    for start in (16, PAGE + 16):
        if len(data) >= start + META_BYTES + 8:
            struct.pack_into("<Q", data, start + META_BYTES, _fnv1a(data[start : start + META_BYTES]))
    if len(data) > TRAILER_BYTES and rng.random() < 0.5:
        data[-TRAILER_BYTES:] = sha256(data[:-TRAILER_BYTES]).digest()


def _fnv1a(data: bytearray) -> int:
    digest = 0xCBF29CE484222325
    for byte in data:
        digest = (digest ^ byte) * 0x100000001B3 & 0xFFFF_FFFF_FFFF_FFFF
    return digest


def main(arguments: list[str]) -> Any:
    atheris.Setup([sys.argv[0], *LIMITS, *arguments], fuzz_one, custom_mutator=mutate)
    return atheris.Fuzz()


if __name__ == "__main__":
    main(sys.argv[1:])

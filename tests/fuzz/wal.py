"""`python -m tests.fuzz.wal [libFuzzer options] DIRECTORY`: coverage-guided fuzzing of the WAL reader and its users.

An input is read as a segment, and as a list of requests in a segment with valid checksums, which reaches the code
behind those. A finding is an error other than a refusal, more than 10 s for one input, or more than 1 GB of memory.
"""

import sys
from pathlib import Path

import atheris

with atheris.instrument_imports(include=["orchestrator.etcd", "orchestrator.core.replay", "orchestrator.kubernetes"]):
    from tests.support.hostile_wal import REQUESTS, segment_of, use_segment

LIMITS = ["-timeout=10", "-rss_limit_mb=1024", "-max_len=16384", "-print_final_stats=1"]
SEPARATOR = b"\xff|\xff"


def fuzz_one(data: bytes) -> None:
    use_segment(data)
    use_segment(segment_of(data.split(SEPARATOR)))


def main(arguments: list[str]) -> None:
    corpus = Path(arguments[-1])
    if corpus.is_dir():  # otherwise it is a finding to repeat
        (corpus / "segment").write_bytes(segment_of(REQUESTS))
        (corpus / "requests").write_bytes(SEPARATOR.join(REQUESTS))
    atheris.Setup([sys.argv[0], *LIMITS, *arguments], fuzz_one)
    atheris.Fuzz()


if __name__ == "__main__":
    main(sys.argv[1:])

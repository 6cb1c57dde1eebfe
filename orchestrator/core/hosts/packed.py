"""Answers that a host has packed for a slow line (templates/host/lib/squeeze.sh). Pure."""

from __future__ import annotations

import zlib
from collections.abc import Iterator

from orchestrator.etcd.members import AnswerError

_GZIP, _GZIP_WINDOW = b"\x1f\x8b", 31
_STEP_BYTES = 1 << 10
"""Deflate packs 1032 to 1 at best, so a step gives about a megabyte at most."""


def unpack(answer: memoryview, most_bytes: int) -> Iterator[bytes]:
    """Yield an answer in small pieces; a host without gzip sends it plain.

    Raises ``AnswerError`` if it is damaged, or has more than ``most_bytes``.
    """
    is_packed, unpacker, done_bytes = answer[:2] == _GZIP, zlib.decompressobj(_GZIP_WINDOW), 0
    for start in range(0, len(answer), _STEP_BYTES):
        step = answer[start : start + _STEP_BYTES]
        try:
            piece = unpacker.decompress(step) if is_packed else bytes(step)
        except zlib.error as error:
            raise AnswerError(f"its answer is damaged: {error}") from error
        done_bytes += len(piece)
        if done_bytes > most_bytes:
            raise AnswerError(f"its answer has more than {most_bytes >> 20} MiB")
        yield piece
        if unpacker.eof:
            return

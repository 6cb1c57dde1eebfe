"""Decompress output that a host has compressed for a slow connection (templates/host/lib/maybe_gzip.sh)."""

from __future__ import annotations

import zlib
from collections.abc import Iterator

from orchestrator.etcd.members import ResponseError

_GZIP_MAGIC, _GZIP_WINDOW = b"\x1f\x8b", 31
_CHUNK_BYTES = 1 << 10
"""How much input is decompressed at a time. Deflate expands by at most 1032 to 1, so this gives about a megabyte."""


def decompress_output(output: memoryview, max_bytes: int) -> Iterator[bytes]:
    """Yield the decompressed output in small pieces. Plain output, from a host without gzip, is passed through.

    Raises ``ResponseError`` if the output is damaged or expands to more than ``max_bytes``.
    """
    is_compressed, decompressor, done_bytes = output[:2] == _GZIP_MAGIC, zlib.decompressobj(_GZIP_WINDOW), 0
    for start in range(0, len(output), _CHUNK_BYTES):
        chunk = output[start : start + _CHUNK_BYTES]
        try:
            piece = decompressor.decompress(chunk) if is_compressed else bytes(chunk)
        except zlib.error as error:
            raise ResponseError(f"its response is damaged: {error}") from error
        done_bytes += len(piece)
        if done_bytes > max_bytes:
            raise ResponseError(f"its response has more than {max_bytes >> 20} MiB")
        yield piece
        if decompressor.eof:
            return

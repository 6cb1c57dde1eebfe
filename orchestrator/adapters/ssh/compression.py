"""Compresses a file while it is being sent, unless sending it uncompressed is faster.

The file is split into frames, which are compressed independently in threads. `zstd -d` and `gzip -d` read consecutive
frames as one stream. A transfer can therefore resume at any byte, regardless of which sender compressed the earlier
bytes. A frame may also hold uncompressed data, so the sender can turn compression on or off at any frame without
telling the receiver.
"""

import asyncio
import os
import struct
import threading
import time
import zlib
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator
from compression import zstd
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from orchestrator.core.transfer.relay import TransferCompression
from orchestrator.ports import PushSource

FRAME_BYTES = 1024 * 1024
"""How much of the file goes into one frame."""
COMPRESSION_LEVEL = 1
"""The compression level for zstd and gzip. On etcd's data, a higher level takes twice as long and saves only 1 %."""
_ZSTD_OPTIONS: dict[int, int] = {
    zstd.CompressionParameter.compression_level: COMPRESSION_LEVEL,
    zstd.CompressionParameter.checksum_flag: 1,
}
BUFFERED_BYTES = 16 * 1024 * 1024
"""Measuring starts only after this many bytes, because buffers along the route absorb them faster than the link."""
WINDOW_BYTES = 32 * 1024 * 1024
"""The throughput is measured over windows of this many uncompressed bytes."""
MIN_LINK_WAIT_FRACTION = 0.2
"""If frames wait for the link for less than this fraction of the time, the compressor is the bottleneck."""
MIN_SPEEDUP = 1.25
"""Compression stays off only if sending uncompressed frames is this many times as fast."""
WINDOWS_PER_TRIAL = 16
"""The length of a cycle in windows. In each cycle, the throughput is compared once with and without compression."""
_THREAD_COUNT = min(os.cpu_count() or 1, 4)
"""The number of compression threads. More threads than CPUs would only compete with the event loop and delay it."""
_BLOCK_BYTES = 128 * 1024
_thread_state = threading.local()


class BandwidthLimit:
    """A limit on the combined bandwidth of all streams that this machine sends. A rate of 0 means no limit."""

    def __init__(self, bytes_per_s: float) -> None:
        self._rate = bytes_per_s
        self._free_at_s = 0.0

    async def wait(self, size_bytes: int) -> None:
        """Wait until another ``size_bytes`` bytes may be sent."""
        if not self._rate:
            return
        now_s = time.monotonic()
        self._free_at_s = max(self._free_at_s, now_s) + size_bytes / self._rate
        await asyncio.sleep(self._free_at_s - now_s - size_bytes / self._rate)


@dataclass(slots=True)
class CompressionTuner:
    """Measures the throughput of one stream and decides whether to compress its frames.

    If the compressor is the bottleneck, compression is turned off as a trial. It stays off only if the trial sent the
    file clearly faster.

    Attributes:
        skip_compression: Whether the next frames should be sent uncompressed.
        wire_bytes: The number of bytes sent over the network so far.
    """

    skip_compression: bool = False
    wire_bytes: int = 0
    _raw_bytes: int = 0
    _window_start_s: float = 0.0
    _waited_s: float = 0.0
    _window_count: int = 0
    _compressed_rate: float = 0.0

    def record_frame(self, wire_bytes: int, raw_bytes: int, waited_s: float, now_s: float) -> None:
        """Record a frame that was sent.

        ``wire_bytes`` and ``raw_bytes`` are the frame's sizes after and before compression. ``waited_s`` is how long
        the frame waited for the link.
        """
        self.wire_bytes += wire_bytes
        if self.wire_bytes < BUFFERED_BYTES or not self._window_start_s:
            self._start_window(now_s)
            return
        self._raw_bytes += raw_bytes
        self._waited_s += waited_s
        if self._raw_bytes >= WINDOW_BYTES:
            elapsed_s = max(now_s - self._window_start_s, 1e-9)
            self._choose_mode(self._raw_bytes / elapsed_s, self._waited_s / elapsed_s)
            self._start_window(now_s)

    def _start_window(self, now_s: float) -> None:
        self._window_start_s, self._raw_bytes, self._waited_s = now_s, 0, 0.0

    def _choose_mode(self, rate: float, wait_fraction: float) -> None:
        self._window_count += 1
        if self.skip_compression:
            self.skip_compression = (
                rate > MIN_SPEEDUP * self._compressed_rate and self._window_count % WINDOWS_PER_TRIAL != 0
            )
        else:
            self._compressed_rate = rate
            self.skip_compression = (
                wait_fraction < MIN_LINK_WAIT_FRACTION and self._window_count % WINDOWS_PER_TRIAL == 1
            )


async def compressed_frames(
    source: PushSource, offset: int, compression: TransferCompression, tuner: CompressionTuner
) -> AsyncGenerator[tuple[bytes, int]]:
    """Yield the source's bytes from ``offset`` on. Each item is a compressed frame and its uncompressed size.

    While one frame is being sent, each thread compresses one of the following frames.
    """
    if compression is TransferCompression.NONE:
        async for chunk in source.chunks(offset):
            yield chunk, len(chunk)
        return
    encode_frame = _zstd_frame if compression is TransferCompression.ZSTD else _gzip_frame
    pending: deque[tuple[asyncio.Future[bytes], int]] = deque()
    threads = ThreadPoolExecutor(_THREAD_COUNT, "packer")
    try:
        async for frame in _read_frames(source, offset):
            future = asyncio.get_running_loop().run_in_executor(
                threads, encode_frame, frame, not tuner.skip_compression
            )
            pending.append((future, len(frame)))
            if len(pending) > _THREAD_COUNT:
                future, raw_bytes = pending.popleft()
                yield await future, raw_bytes
        while pending:
            future, raw_bytes = pending.popleft()
            yield await future, raw_bytes
    finally:
        threads.shutdown(wait=False, cancel_futures=True)


async def _read_frames(source: PushSource, offset: int) -> AsyncIterator[bytes]:
    parts: list[bytes] = []
    size_bytes = 0
    async for chunk in source.chunks(offset):
        parts.append(chunk)
        size_bytes += len(chunk)
        if size_bytes >= FRAME_BYTES:
            yield b"".join(parts)
            parts, size_bytes = [], 0
    if parts:
        yield b"".join(parts)


def _zstd_frame(frame: bytes, compress: bool) -> bytes:
    if not compress:
        return _uncompressed_zstd_frame(frame)
    if not hasattr(_thread_state, "compressor"):  # a new compressor for each frame would take two thirds longer
        _thread_state.compressor = zstd.ZstdCompressor(options=_ZSTD_OPTIONS)
    compressed: bytes = _thread_state.compressor.compress(frame, zstd.ZstdCompressor.FLUSH_FRAME)
    return compressed


def _uncompressed_zstd_frame(frame: bytes) -> bytes:
    """Return a zstd frame of raw blocks (RFC 8878, 3.1.1: single segment, four-byte content size, no checksum)."""
    parts = [struct.pack("<IBI", 0xFD2FB528, 0b1010_0000, len(frame))]
    for start in range(0, len(frame), _BLOCK_BYTES):
        block = frame[start : start + _BLOCK_BYTES]
        is_last = start + len(block) == len(frame)
        parts += [(len(block) << 3 | is_last).to_bytes(3, "little"), block]
    return b"".join(parts)


def _gzip_frame(frame: bytes, compress: bool) -> bytes:
    compressor = zlib.compressobj(COMPRESSION_LEVEL if compress else 0, zlib.DEFLATED, 16 + zlib.MAX_WBITS)
    return compressor.compress(frame) + compressor.flush()

"""The hosts' own gzip and zstd read a series of frames as one stream, whether compressed or stored uncompressed."""

import random
import subprocess

import pytest

from orchestrator.adapters.push_source import BytesSource
from orchestrator.adapters.ssh.compression import CompressionTuner, compressed_frames
from orchestrator.core.transfer.relay import TransferCompression

CONTENT = b"".join(random.Random(1).randbytes(700) + bytes(3500) for _ in range(900))


async def compress(
    packing: TransferCompression, pace: CompressionTuner, offset: int = 0, content: bytes = CONTENT
) -> bytes:
    return b"".join([chunk async for chunk, _ in compressed_frames(BytesSource(content), offset, packing, pace)])


def decompress(packing: TransferCompression, stream: bytes) -> bytes:
    return subprocess.run([packing, "-dc"], input=stream, check=True, capture_output=True).stdout


@pytest.mark.parametrize("packing", [TransferCompression.ZSTD, TransferCompression.GZIP])
@pytest.mark.parametrize("offset", [0, 1, 1_234_567, len(CONTENT)])
async def test_stream_from_any_offset_decompresses_to_original(packing: TransferCompression, offset: int) -> None:
    stream = await compress(packing, CompressionTuner(), offset)
    assert decompress(packing, stream) == CONTENT[offset:]
    assert len(stream) < len(CONTENT) / 4


@pytest.mark.parametrize("packing", [TransferCompression.ZSTD, TransferCompression.GZIP])
@pytest.mark.parametrize("size_bytes", [1, 131_072, 131_073, 1_048_576, 2_500_000])
async def test_stored_frames_decompress_to_original(packing: TransferCompression, size_bytes: int) -> None:
    content = random.Random(2).randbytes(size_bytes)
    stream = await compress(packing, CompressionTuner(skip_compression=True), content=content)
    assert decompress(packing, stream) == content
    assert size_bytes < len(stream) < size_bytes * 1.01 + 100


MIB = 1024 * 1024


def simulate_sending(pace: CompressionTuner, mib: int, *, link_mib_s: float, compressor_mib_s: float) -> list[bool]:
    """Simulate sending ``mib`` frames of 1 MiB that compress 5:1. Return whether each was stored uncompressed."""
    now_s, stored = 1.0, []
    for _ in range(mib):
        stored.append(pace.skip_compression)
        wire_mib = 1.0 if pace.skip_compression else 0.2
        compressing_s, sending_s = (0.0 if pace.skip_compression else 1 / compressor_mib_s), wire_mib / link_mib_s
        now_s += max(compressing_s, sending_s)  # compressing and sending run in parallel
        pace.record_frame(int(wire_mib * MIB), MIB, max(0.0, sending_s - compressing_s), now_s)
    return stored


@pytest.mark.parametrize("link_mib_s", [0.1, 6, 60, 110, 399])
def test_slow_link_gets_compressed_frames(link_mib_s: float) -> None:
    """Frames are sent uncompressed only during a short trial."""
    stored = simulate_sending(CompressionTuner(), 4000, link_mib_s=link_mib_s, compressor_mib_s=400)
    assert sum(stored) <= 4000 / 32 / 16 * 32 + 32
    if link_mib_s < 80:
        assert not any(stored)


def test_fast_link_gets_stored_frames() -> None:
    stored = simulate_sending(CompressionTuner(), 4000, link_mib_s=2000, compressor_mib_s=400)
    assert not any(stored[:80]), "the first frames only fill buffers and do not show the link's speed"
    assert sum(stored[200:]) > 0.85 * len(stored[200:])


async def test_bytes_are_unchanged_without_compression() -> None:
    assert await compress(TransferCompression.NONE, CompressionTuner(), 5) == CONTENT[5:]

"""A call's output ends at its mark, wherever the network cuts the stream."""

from typing import Any

import pytest

from orchestrator.adapters.ssh.streams import CallOutput, read_to_end


class Chunks:
    def __init__(self, data: bytes, size: int) -> None:
        self._chunks = (data[offset : offset + size] for offset in range(0, len(data), size))

    async def read(self, _: int) -> bytes:
        return next(self._chunks, b"")


@pytest.mark.parametrize("size", [1, 2, 5, 7, 100])
@pytest.mark.parametrize("text", [b"", b"a=b\n", b"=mar=ma==", b"\0\xff="])
async def test_output_ends_at_the_mark(text: bytes, size: int) -> None:
    stream: Any = Chunks(text + b"=mark137", size)
    output = CallOutput(stream, b"=mark")
    assert await read_to_end(output, 100) == text
    assert output.exit_code == 137


async def test_stream_that_breaks_has_no_exit_status() -> None:
    stream: Any = Chunks(b"text=mark00", 3)
    output = CallOutput(stream, b"=mark")
    await read_to_end(output, 100)
    assert output.exit_code is None

"""Protect a command from closed standard streams and from broken pipes."""

import io
import os
import sys
from typing import NoReturn, TextIO, override


class _PipeTolerantFile(io.FileIO):
    """An output file that discards data once its reader, such as `head`, has exited, so that the command can finish.

    If standard output fails for another reason, such as a full disk, OSError is raised once. Later output is discarded,
    so that the flush at exit does not fail again.
    """

    @override
    def write(self, data: object) -> int:
        try:
            return super().write(data)  # type: ignore[arg-type]
        except OSError as error:
            is_broken_pipe = isinstance(error, BrokenPipeError)
            if is_broken_pipe or self.fileno() == 1:
                null_fd = os.open(os.devnull, os.O_WRONLY)
                os.dup2(null_fd, self.fileno())
                os.close(null_fd)
            if not is_broken_pipe:
                raise
            return len(memoryview(data).cast("B"))  # type: ignore[arg-type]


def prepare_streams() -> None:
    """Open any closed standard stream on the null device, and make the output streams tolerate broken pipes.

    If a standard stream stayed closed, the next file to be opened would get its descriptor, and printed output would
    end up in that file.
    """
    for fd in range(3):
        try:
            os.fstat(fd)
        except OSError:
            os.open(os.devnull, os.O_RDWR)  # gets the lowest free descriptor, which is `fd`
    for name, fd in (("stdout", 1), ("stderr", 2)):
        stream = getattr(sys, name)
        if stream is None or stream is getattr(sys, f"__{name}__"):
            setattr(sys, name, _reopen(fd, stream))


def _reopen(fd: int, stream: TextIO | None) -> TextIO:
    if stream:
        stream.flush()
    raw = _PipeTolerantFile(fd, "w", closefd=False)
    return io.TextIOWrapper(
        io.BufferedWriter(raw),
        encoding=stream.encoding if stream else "utf-8",
        errors=stream.errors if stream else "replace",
        line_buffering=fd == 2 or raw.isatty(),
    )


def flush_and_exit(code: int | str) -> NoReturn:
    """Exit with this code, even if the terminal is gone and buffered output cannot be written.

    Python replaces the exit code with 120 if its final flush fails. To prevent that, a failing stream is redirected to
    the null device, as the documentation of the `signal` module recommends.
    """
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except OSError:
            os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
    raise SystemExit(code)

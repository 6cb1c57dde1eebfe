"""An SSH server that an unprivileged user can run. It has one login and starts real processes.

OpenSSH's server needs root and several uids, which a user namespace with one mapped uid cannot provide. To a client,
this server behaves like OpenSSH: a command runs under ``sh -c`` in its own session and survives a lost connection
(only its pipes close); the exit status follows the end of the output; an eleventh session on one connection is
refused (``MaxSessions 10`` in sshd_config(5)). Passwords and sftp are not supported.

This file imports nothing from the project, so that it can be copied to a host and run there.
"""

import argparse
import asyncio
import fcntl
import os
import signal
import termios
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import asyncssh

MAX_SESSIONS = 10
CHUNK_BYTES = 256 * 1024

_DISCONNECT_ERRORS = (asyncssh.Error, BrokenPipeError, ConnectionError)


async def serve(
    address: str, port: int, host_key: Path, authorized_keys: Path, environment: Mapping[str, str]
) -> asyncssh.SSHAcceptor:
    """Listen on ``address:port``; processes get ``environment``. Raises OSError if the port is in use."""
    return await asyncssh.create_server(
        lambda: _Server(dict(environment)),
        address,
        port,
        server_host_keys=[str(host_key)],
        authorized_client_keys=str(authorized_keys),
        encoding=None,
        line_editor=False,
        agent_forwarding=False,
    )


class _Server(asyncssh.SSHServer):
    """One client's connection."""

    def __init__(self, environment: dict[str, str]) -> None:
        self._environment = environment
        self._sessions = 0

    def session_requested(self) -> asyncssh.SSHServerProcess[bytes]:
        if self._sessions >= MAX_SESSIONS:
            raise asyncssh.ChannelOpenError(asyncssh.OPEN_RESOURCE_SHORTAGE, "open failed")
        self._sessions += 1
        return asyncssh.SSHServerProcess(self._session, None, 3, False)

    async def _session(self, process: asyncssh.SSHServerProcess[bytes]) -> None:
        try:
            run = _run if process.term_type is None else _run_on_terminal
            code = await run(process, self._environment)
            with suppress(*_DISCONNECT_ERRORS):
                if code < 0:
                    process.exit_with_signal(signal.Signals(-code).name.removeprefix("SIG"))
                else:
                    process.exit(code)
        finally:
            self._sessions -= 1

    def connection_requested(self, dest_host: str, dest_port: int, orig_host: str, orig_port: int) -> bool:
        """Let a client jump through this host."""
        return True


def _shell(process: asyncssh.SSHServerProcess[bytes]) -> tuple[str, ...]:
    return ("/bin/sh", "-c", process.command) if process.command else ("/bin/sh",)


async def _run(process: asyncssh.SSHServerProcess[bytes], environment: dict[str, str]) -> int:
    out, child_out = os.pipe()
    err, child_err = os.pipe()
    child = await asyncio.create_subprocess_exec(
        *_shell(process),
        stdin=asyncio.subprocess.PIPE,
        stdout=child_out,
        stderr=child_err,
        env=environment,
        cwd=environment.get("HOME", "/"),
        start_new_session=True,
    )
    os.close(child_out)
    os.close(child_err)
    assert child.stdin is not None
    input_task = asyncio.create_task(_copy_input(process.stdin, child.stdin))
    output_task = asyncio.gather(_copy_output(out, process.stdout), _copy_output(err, process.stderr))
    closed = asyncio.create_task(process.wait_closed())
    pending: set[asyncio.Future[Any]] = {output_task, closed}
    await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
    for task in (input_task, output_task):
        task.cancel()
    with suppress(asyncio.CancelledError):
        await output_task
    # Wait even if the client is gone: asyncio kills a child when its transport is garbage-collected.
    code = await child.wait()
    closed.cancel()
    return code


async def _run_on_terminal(process: asyncssh.SSHServerProcess[bytes], environment: dict[str, str]) -> int:
    """Serve `ssh -t`, which the product's advice uses so that sudo can ask for a password."""
    window, terminal = os.openpty()
    columns, rows, *_ = process.term_size
    termios.tcsetwinsize(terminal, (rows, columns))
    child = await asyncio.create_subprocess_exec(
        *_shell(process),
        stdin=terminal,
        stdout=terminal,
        stderr=terminal,
        env={**environment, "TERM": process.term_type or "dumb"},
        cwd=environment.get("HOME", "/"),
        start_new_session=True,
        preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0),
    )
    os.close(terminal)
    typing = asyncio.create_task(_copy_keys(process.stdin, window))
    with suppress(asyncssh.Error, OSError):  # a terminal's output ends with EIO
        while output := await asyncio.to_thread(os.read, window, CHUNK_BYTES):
            process.stdout.write(output)
            await process.stdout.drain()
    code = await child.wait()
    typing.cancel()
    os.close(window)
    return code


async def _copy_keys(source: asyncssh.SSHReader[bytes], window: int) -> None:
    with suppress(asyncssh.Error, OSError):
        while not source.at_eof():
            try:
                os.write(window, await source.read(CHUNK_BYTES))
            except asyncssh.TerminalSizeChanged as size:
                termios.tcsetwinsize(window, (size.height, size.width))


async def _copy_input(source: asyncssh.SSHReader[bytes], target: asyncio.StreamWriter) -> None:
    """Copy the client's input to the child's stdin, until EOF or until the client disconnects."""
    with suppress(*_DISCONNECT_ERRORS):
        try:
            while chunk := await source.read(CHUNK_BYTES):
                target.write(chunk)
                await target.drain()
        finally:
            target.close()


async def _copy_output(descriptor: int, target: asyncssh.SSHWriter[bytes]) -> None:
    """Copy the child's output to the client, and close the pipe on EOF or cancellation."""
    loop = asyncio.get_running_loop()
    source = asyncio.StreamReader(limit=CHUNK_BYTES)
    transport, _ = await loop.connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(source), os.fdopen(descriptor, "rb", buffering=0)
    )
    with suppress(*_DISCONNECT_ERRORS):
        try:
            while chunk := await source.read(CHUNK_BYTES):
                target.write(chunk)
                await target.drain()
        finally:
            transport.close()


async def _main() -> None:
    parser = argparse.ArgumentParser(description="the SSH server of one demo host")
    parser.add_argument("--address", required=True)
    parser.add_argument("--port", type=int, required=True)
    parser.add_argument("--host-key", type=Path, required=True)
    parser.add_argument("--authorized-keys", type=Path, required=True)
    arguments = parser.parse_args()
    server = await serve(arguments.address, arguments.port, arguments.host_key, arguments.authorized_keys, os.environ)
    await server.wait_closed()


if __name__ == "__main__":
    asyncio.run(_main())

"""Runs the ProxyCommand of an ssh_config.

asyncssh on its own would run the command without a shell, and would mix its stderr into the SSH stream.
"""

import asyncio
import contextlib
import os
import signal
import socket
import subprocess
import tempfile
import threading

_EXIT_TIMEOUT_S = 1.0
"""How long the ProxyCommand may take to exit after its connection has closed."""
_STDERR_TAIL_BYTES = 1000


class ProxyProcess:
    """One running ProxyCommand. Raises OSError if the shell cannot be started.

    ``name`` is for messages, and ``passes_socket`` is the value of the ProxyUseFdpass option.
    """

    def __init__(self, command: str, name: str = "ProxyCommand", *, passes_socket: bool = False) -> None:
        self._name = name
        self._passes_socket = passes_socket
        with contextlib.ExitStack() as cleanup:
            # Use a file, because a pipe that nobody reads would eventually block the command.
            self._stderr = cleanup.enter_context(tempfile.TemporaryFile())
            self._socket, child_socket = socket.socketpair()
            cleanup.enter_context(self._socket)
            with child_socket:
                self._process = subprocess.Popen(
                    (os.environ.get("SHELL") or "/bin/sh", "-c", f"exec {command}"),
                    stdin=child_socket.fileno(),
                    stdout=child_socket.fileno(),
                    stderr=self._stderr,
                    start_new_session=True,  # survive Ctrl-C: stopping a restore cleanly needs the connections
                )
            self._cleanup = cleanup.pop_all()

    async def connect(self) -> socket.socket:
        """Return a socket that is connected to sshd. The caller must close it. Raises OSError."""
        if not self._passes_socket:
            return socket.socket(fileno=self._socket.detach())
        loop, readable = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(self._socket, readable.set)
        try:
            await readable.wait()
        finally:
            loop.remove_reader(self._socket)
        descriptors = socket.recv_fds(self._socket, 1, 1)[1]
        if not descriptors:
            raise ConnectionError("no socket was passed, despite ProxyUseFdpass")
        return socket.socket(fileno=descriptors[0])

    async def explain_failure(self, reason: str) -> str:
        """Return ``reason`` for a failed connection, extended by the command's exit status and last error output."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            await asyncio.to_thread(self._process.wait, _EXIT_TIMEOUT_S)
        descriptor = self._stderr.fileno()
        tail = os.pread(descriptor, _STDERR_TAIL_BYTES, max(0, os.fstat(descriptor).st_size - _STDERR_TAIL_BYTES))
        printable = "".join(char if char.isprintable() else " " for char in tail.decode("utf-8", "replace"))
        stderr = " ".join(printable.split())
        if code := self._process.returncode:
            return f"{self._name} failed with exit status {code}: {stderr or reason}"
        return f"{reason}; {self._name} printed: {stderr}" if stderr else f"{reason} (through a {self._name})"

    def stop(self) -> None:
        """Stop the command and its children, without waiting for them."""
        self._cleanup.close()
        self._signal(signal.SIGTERM)
        threading.Thread(target=self._reap, name="proxy").start()

    def _reap(self) -> None:
        try:
            self._process.wait(_EXIT_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self._signal(signal.SIGKILL)
            self._process.wait()

    def _signal(self, number: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS returns EPERM for a group of zombies
            os.killpg(self._process.pid, number)

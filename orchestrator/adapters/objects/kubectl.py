"""The API server of a kubeconfig on this laptop, through kubectl: it logs in as the file says, by any means.

`kubectl proxy` listens on a socket in a private folder, so nobody else can use the login. A shell supervises it: when
this process ends, in whatever way, the shell's standard input ends, and kubectl with it.
"""

from __future__ import annotations

import asyncio
import http.client
import json
import shutil
import subprocess
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Self
from urllib.parse import urlsplit

from orchestrator.adapters.local_socket import SocketConnection
from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse, read_answer
from orchestrator.core.timeouts import ANSWER_S, CONNECT_S
from orchestrator.errors import UnreachableError, UsageError

_SUPERVISOR = """
exec 3<&0
"$@" </dev/null >/dev/null 3<&- &
proxy=$!
{ cat; kill "$proxy"; } <&3 >/dev/null 2>&1 &
exec 3<&-
wait "$proxy"
"""
_POLL_S = 0.05
_CONNECTIONS = 6


class Kubectl:
    """An API server. Use it as a context; ``cluster`` is its name in the kubeconfig, ``server`` its address."""

    def __init__(self, kubeconfig: Path) -> None:
        """Raises UsageError without kubectl, or if it cannot read the file."""
        program = shutil.which("kubectl")
        if not program:
            raise UsageError("kubectl is not installed: without --kubeconfig, a master asks its API server")
        self._argv = [program, f"--kubeconfig={kubeconfig.expanduser().absolute()}"]
        view = [*self._argv, "config", "view", "--minify", "--output=json"]  # without the secrets
        shown = subprocess.run(view, capture_output=True, text=True, check=False, timeout=ANSWER_S)
        try:
            found = json.loads(shown.stdout)["clusters"][0]
            self.cluster, self.server = str(found["name"]), str(found["cluster"]["server"])
        except (ValueError, LookupError, TypeError) as error:
            why = shown.stderr.strip() or "it names no cluster"
            raise UsageError(f"kubectl cannot use {kubeconfig}: {why}") from error

    def __enter__(self) -> Self:
        self._folder = Path(tempfile.mkdtemp(prefix="orchestrator-"))
        argv = [*self._argv, "proxy", f"--unix-socket={self._socket}", "--reject-paths=^$"]
        if urlsplit(self.server).path.strip("/"):  # Rancher: without the path, requests go to its own cluster
            argv.append("--append-server-path")
        with self._log.open("wb") as log:
            words = ["sh", "-c", _SUPERVISOR, "sh", *argv]
            self._process = subprocess.Popen(words, stdin=subprocess.PIPE, stderr=log, start_new_session=True)
        return self

    def __exit__(self, *_: object) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()
        self._process.wait(CONNECT_S)
        shutil.rmtree(self._folder)

    @property
    def _socket(self) -> Path:
        return self._folder / "api"

    @property
    def _log(self) -> Path:
        return self._folder / "log"

    async def send_requests(self, requests: Sequence[ApiRequest]) -> tuple[ApiResponse, ...]:
        await asyncio.to_thread(self._wait)
        size = -(-len(requests) // _CONNECTIONS) or 1
        shares = (requests[start : start + size] for start in range(0, len(requests), size))
        answers = await asyncio.gather(*(asyncio.to_thread(self._ask, share) for share in shares))
        return tuple(answer for share in answers for answer in share)

    def _ask(self, requests: Sequence[ApiRequest]) -> tuple[ApiResponse, ...]:
        connection = SocketConnection(self._socket, ANSWER_S)
        try:
            return tuple(_send(connection, request) for request in requests)
        finally:
            connection.close()

    def _wait(self) -> None:
        """Wait until kubectl listens. Raises UnreachableError with its last words."""
        until_s = time.monotonic() + CONNECT_S
        while not self._socket.exists():
            if self._process.poll() is not None or time.monotonic() > until_s:
                said = self._log.read_text("utf-8", "replace").strip().splitlines()
                raise UnreachableError(f"kubectl does not reach {self.server}: {said[-1] if said else 'no answer'}")
            time.sleep(_POLL_S)


def _send(connection: SocketConnection, request: ApiRequest) -> ApiResponse:
    with suppress(OSError, http.client.HTTPException):
        headers = {"Content-Type": request.media, "Accept": "application/json"}
        connection.request(request.method, request.path, request.text.encode() or None, headers)
        response = connection.getresponse()
        return read_answer(response.status, response.read().decode("utf-8", "replace"))
    connection.close()
    return ApiResponse(0)

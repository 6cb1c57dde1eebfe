"""Reach an API server through `kubectl proxy`, which supports every authentication method of a kubeconfig.

The proxy listens on a socket in a private directory, so others cannot use the credentials. A shell supervises the
proxy, and kills it when the shell's standard input closes. That happens whenever this Python process exits, even if it
is killed.
"""

import asyncio
import http.client
import json
import math
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Self
from urllib.parse import urlsplit

from orchestrator.adapters.local_socket import UnixHttpConnection, is_listening, short_socket_path
from orchestrator.core.hosts.api_calls import CONNECTIONS, ApiRequest, ApiResponse, read_api_response
from orchestrator.core.timeouts import API_REQUEST_S, CONNECT_S
from orchestrator.errors import UnreachableError, UsageError
from orchestrator.reasons import CONNECTION_LOST, reason_for

_SUPERVISOR = """
exec 3<&0
"$@" </dev/null >/dev/null 3<&- &
proxy=$!
{ cat; kill "$proxy"; } <&3 >/dev/null 2>&1 &
exec 3<&-
wait "$proxy"
"""
_POLL_S = 0.05
_KLOG_LINE = re.compile(r"[IWEF]\d{4} ")


class Kubectl:
    """An API client that goes through `kubectl proxy`; implements ``ports.ApiClient``.

    Use it as a context manager.

    Attributes:
        cluster: The cluster's name in the kubeconfig.
    """

    def __init__(self, kubeconfig: Path) -> None:
        """Read the kubeconfig's current cluster. Raises UsageError if kubectl is missing or cannot read the file."""
        binary = shutil.which("kubectl")
        if not binary:
            raise UsageError("kubectl is not installed: omit --kubeconfig to reach the API server through a master")
        self._argv = [binary, f"--kubeconfig={kubeconfig.expanduser().absolute()}"]
        view_argv = [*self._argv, "config", "view", "--minify", "--output=json"]  # this output omits the secrets
        try:
            process = subprocess.run(
                view_argv, capture_output=True, text=True, errors="replace", check=False, timeout=API_REQUEST_S
            )
        except subprocess.TimeoutExpired as error:
            raise UsageError(f"kubectl cannot use {kubeconfig}: no response in {API_REQUEST_S:.0f} s") from error
        except OSError as error:
            raise UsageError(f"kubectl cannot use {kubeconfig}: cannot run {binary}: {error.strerror}") from error
        try:
            config = json.loads(process.stdout)
            entry = config["clusters"][0]
            self.context = str(config.get("current-context") or "")
            self.cluster, self.server = str(entry["name"]), str(entry["cluster"]["server"])
        except (ValueError, LookupError, TypeError) as error:
            reason = process.stderr.strip() or "it does not specify a cluster"
            raise UsageError(f"kubectl cannot use {kubeconfig}: {reason}") from error

    def __enter__(self) -> Self:
        self._directory = Path(tempfile.mkdtemp(prefix="orchestrator-"))
        self._cleanup = ExitStack()
        self._has_listened = False
        socket_path = self._cleanup.enter_context(short_socket_path(self._socket_path))
        argv = [*self._argv, "proxy", f"--unix-socket={socket_path}", "--reject-paths=^$"]
        # A Rancher URL selects the cluster by its path. Without the path, requests would go to Rancher's own cluster.
        if urlsplit(self.server).path.strip("/"):
            argv.append("--append-server-path")
        with self._log_path.open("wb") as log:
            supervisor_argv = ["sh", "-c", _SUPERVISOR, "sh", *argv]
            self._process = subprocess.Popen(supervisor_argv, stdin=subprocess.PIPE, stderr=log, start_new_session=True)
        return self

    def __exit__(self, *_: object) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            self._process.wait(CONNECT_S)
        except subprocess.TimeoutExpired:
            os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
        self._cleanup.close()
        shutil.rmtree(self._directory)

    @property
    def _socket_path(self) -> Path:
        return self._directory / "api"

    @property
    def _log_path(self) -> Path:
        return self._directory / "log"

    async def send_requests(self, requests: Sequence[ApiRequest]) -> tuple[ApiResponse, ...]:
        """Send the requests over several connections, and return the responses in the order of the requests."""
        if not self._has_listened:  # If the proxy dies later, each request fails with a response of its own.
            await asyncio.to_thread(self._wait_for_proxy)
            self._has_listened = True
        size = math.ceil(len(requests) / CONNECTIONS) or 1
        batches = (requests[start : start + size] for start in range(0, len(requests), size))
        results = await asyncio.gather(*(asyncio.to_thread(self._send_batch, batch) for batch in batches))
        return tuple(response for responses in results for response in responses)

    def _send_batch(self, requests: Sequence[ApiRequest]) -> tuple[ApiResponse, ...]:
        connection = UnixHttpConnection(self._socket_path, API_REQUEST_S)
        responses: list[ApiResponse] = []
        try:
            for request in requests:
                responses.append(self._send(connection, request))  # noqa: PERF401 - a timeout keeps the rest
        except TimeoutError:  # Each further request would wait as long.
            timeout = self._failure(f"no response in {API_REQUEST_S:.0f} s")
            responses += [timeout] * (len(requests) - len(responses))
        finally:
            connection.close()
        return tuple(responses)

    def _send(self, connection: UnixHttpConnection, request: ApiRequest) -> ApiResponse:
        """Send one request and return its response, whose status is 0 if kubectl failed. Raises TimeoutError."""
        try:
            headers = {"Content-Type": request.media, "Accept": "application/json"}
            connection.request(request.method, request.path, request.text.encode() or None, headers)
            reply = connection.getresponse()
            text = reply.read().decode("utf-8", "replace")
        except TimeoutError:
            raise
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            return self._failure(reason_for(error, CONNECTION_LOST))
        response = read_api_response(reply.status, text, reply.getheader("Retry-After", ""))
        # The proxy reports its own errors as plain text (k8s.io/kubectl, pkg/proxy/proxy_server.go).
        return self._failure(text or response.message) if reply.status in (500, 502) and not response.body else response

    def _failure(self, reason: str) -> ApiResponse:
        """Add a credential plugin's last output to kubectl's error, which does not say why the plugin failed."""
        lines = self._log_path.read_text("utf-8", "replace").splitlines()
        printed = [line for line in lines if line.strip() and not _KLOG_LINE.match(line) and line not in reason]
        reason = "; ".join((reason.strip().partition("\n")[0][:500], *(line[:500] for line in printed[-1:])))
        return ApiResponse(0, {"message": f"kubectl cannot reach {self.server}: {reason}"})

    def _wait_for_proxy(self) -> None:
        """Wait until kubectl listens on its socket. Raises UnreachableError with the last line of kubectl's stderr."""
        deadline_s = time.monotonic() + CONNECT_S
        while not is_listening(self._socket_path):
            if self._process.poll() is not None or time.monotonic() > deadline_s:
                lines = self._log_path.read_text("utf-8", "replace").strip().splitlines()
                raise UnreachableError(f"kubectl cannot reach {self.server}: {lines[-1] if lines else 'no response'}")
            time.sleep(_POLL_S)

"""An API server that runs on this laptop for a few seconds, on a throw-away etcd.

It listens on loopback, with a certificate of its own and a token that only this process knows. It calls nothing of the
snapshot's cluster: no webhook, no other API server.
"""

from __future__ import annotations

import http.client
import json
import secrets
import shutil
import ssl
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path

from orchestrator.adapters.local_socket import free_port
from orchestrator.adapters.rehearsal.etcd import ThrowawayEtcd, version_of
from orchestrator.core.hosts.api_calls import JSON, ApiResponse, read_answer
from orchestrator.core.rehearsal.api import (
    API_SERVER,
    CERTIFICATES,
    EGRESS,
    KEY,
    NOWHERE,
    TOKEN,
    server_options,
)
from orchestrator.core.timeouts import ANSWER_S
from orchestrator.errors import UsageError


@dataclass(frozen=True, slots=True)
class ApiProgram:
    """An API server's program, and the encryption configuration of the masters, if they have one."""

    path: str
    version: str
    encryption: Path | None


def find_api_server(path: Path | None, encryption: Path | None, *, is_needed: bool) -> ApiProgram | None:
    """The given program, or the one on the PATH; None if there is none. Raises UsageError."""
    found = shutil.which(str(path.absolute()) if path else API_SERVER)
    if not found:
        if is_needed:
            raise UsageError(f"no program {path or API_SERVER}: name it with --kube-apiserver")
        return None
    return ApiProgram(found, version_of(found).removeprefix("Kubernetes "), encryption)


class ThrowawayApi:
    """The API server of an etcd that runs. It ends with that. ``prefix`` is that of the keys."""

    def __init__(self, program: ApiProgram, member: ThrowawayEtcd, prefix: str) -> None:
        import asyncssh  # as large as all else together, and a rehearsal with etcd alone needs no key

        self._folder, self._port, token = member.folder, free_port(), secrets.token_urlsafe(32)
        self._connection: http.client.HTTPSConnection | None = None
        self._headers = {"Authorization": f"Bearer {token}"}
        key = asyncssh.generate_private_key("ecdsa-sha2-nistp256").export_private_key("pkcs1-pem").decode()
        texts = {TOKEN: f'{token},rehearsal,1,"system:masters"\n', KEY: key, EGRESS: json.dumps(NOWHERE)}
        for name, text in texts.items():  # the folder is private
            (self._folder / name).write_text(text, encoding="utf-8")
        options = server_options(prefix, str(program.encryption.absolute()) if program.encryption else "")
        member.start(API_SERVER, (program.path, *options, f"--secure-port={self._port}"))

    @property
    def is_ready(self) -> bool:
        """Whether `/readyz` says so."""
        return self._get("/readyz", "text/plain")[0] == HTTPStatus.OK

    def ask(self, path: str, media: str = JSON) -> ApiResponse:
        """Its answer to a GET, as this media type."""
        return read_answer(*self._get(path, media))

    def _get(self, path: str, media: str) -> tuple[int, str]:
        """Status and body; 0 without an answer."""
        try:
            if self._connection is None:
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.load_verify_locations(self._folder / CERTIFICATES / "apiserver.crt")
                self._connection = http.client.HTTPSConnection(
                    "127.0.0.1", self._port, timeout=ANSWER_S, context=context
                )
            self._connection.request("GET", path, headers={**self._headers, "Accept": media})
            response = self._connection.getresponse()
            return response.status, response.read().decode("utf-8", "replace")
        except (OSError, http.client.HTTPException):
            if self._connection:
                self._connection.close()
            return 0, ""

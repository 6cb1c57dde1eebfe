"""Run a temporary local kube-apiserver for a few seconds, on top of a temporary etcd.

The server listens on loopback, with its own certificate and a token that only this process knows. It never contacts
the cluster that the snapshot came from: it does not call webhooks or other API servers.
"""

import http.client
import json
import secrets
import shutil
import ssl
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path

lazy import asyncssh  # it takes as long to load as all other imports, and only generates a key here

from orchestrator.adapters.local_socket import free_port
from orchestrator.adapters.rehearsal.etcd import TemporaryEtcd, read_version_line
from orchestrator.core.hosts.api_calls import JSON, ApiResponse, read_api_response
from orchestrator.core.rehearsal.api import (
    API_SERVER_BINARY,
    BLOCKED_EGRESS_CONFIG,
    CERTIFICATE_DIRECTORY,
    EGRESS_FILE,
    SERVICE_ACCOUNT_KEY_FILE,
    TOKEN_FILE,
    server_options,
)
from orchestrator.core.timeouts import API_REQUEST_S
from orchestrator.errors import UsageError


@dataclass(frozen=True, slots=True)
class ApiServerBinary:
    """A local kube-apiserver binary.

    Attributes:
        encryption: The path of a local copy of the masters' EncryptionConfiguration, if they have one.
    """

    path: str
    version: str
    encryption: Path | None


def find_api_server(path: Path | None, encryption: Path | None, *, required: bool) -> ApiServerBinary | None:
    """Return the kube-apiserver at ``path``. If ``path`` is None, search the PATH.

    ``encryption`` is passed on to the result. If there is no binary, return None, or raise UsageError if ``required``
    is set.
    """
    binary = shutil.which(str(path.absolute()) if path else API_SERVER_BINARY)
    if not binary:
        if required:
            raise UsageError(
                f"cannot find the executable {path or API_SERVER_BINARY}: specify it with --kube-apiserver"
            )
        return None
    return ApiServerBinary(binary, read_version_line(binary).removeprefix("Kubernetes "), encryption)


class TemporaryApiServer:
    """A temporary API server on top of a running temporary etcd. The server stops when etcd does.

    ``prefix`` is the prefix of Kubernetes' keys in etcd.
    """

    def __init__(self, binary: ApiServerBinary, etcd: TemporaryEtcd, prefix: str) -> None:
        self._directory, self._port, token = etcd.directory, free_port(), secrets.token_urlsafe(32)
        self._connection: http.client.HTTPSConnection | None = None
        self._headers = {"Authorization": f"Bearer {token}"}
        key = asyncssh.generate_private_key("ecdsa-sha2-nistp256").export_private_key("pkcs1-pem").decode()
        files = {
            TOKEN_FILE: f'{token},rehearsal,1,"system:masters"\n',
            SERVICE_ACCOUNT_KEY_FILE: key,
            EGRESS_FILE: json.dumps(BLOCKED_EGRESS_CONFIG),
        }
        for name, text in files.items():  # only the owner can read the directory, so these secrets are safe
            (self._directory / name).write_text(text, encoding="utf-8")
        options = server_options(prefix, str(binary.encryption.absolute()) if binary.encryption else "")
        etcd.start_client(API_SERVER_BINARY, (binary.path, *options, f"--secure-port={self._port}"))

    @property
    def is_ready(self) -> bool:
        return self._get("/readyz", "text/plain")[0] == HTTPStatus.OK

    def get(self, path: str, media_type: str = JSON) -> ApiResponse:
        return read_api_response(*self._get(path, media_type))

    def _get(self, path: str, media_type: str) -> tuple[int, str]:
        """Return the status and body of a GET request. The status is 0 if there is no response."""
        try:
            if self._connection is None:
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.load_verify_locations(self._directory / CERTIFICATE_DIRECTORY / "apiserver.crt")
                self._connection = http.client.HTTPSConnection(
                    "127.0.0.1", self._port, timeout=API_REQUEST_S, context=context
                )
            self._connection.request("GET", path, headers={**self._headers, "Accept": media_type})
            response = self._connection.getresponse()
            return response.status, response.read().decode("utf-8", "replace")
        except OSError, http.client.HTTPException:
            if self._connection:
                self._connection.close()
            return 0, ""

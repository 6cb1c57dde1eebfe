"""A host forwards requests to its own API server, with a real shell, curl and mutual TLS."""

import json
import ssl
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from typing import Any, ClassVar

import pytest

from harness.certificates import CertificateAuthority
from orchestrator.core.hosts.api_calls import (
    MERGE_PATCH,
    ApiAccess,
    ApiRequest,
    ApiResponse,
    ResponseBatch,
    api_request_script,
    read_response_batch,
)
from tests.integration.templates.host import FakeHost
from tests.integration.templates.https import https_server

SECRET = "c2VjcmV0 ' \" \\n \\\\ $HOME `id` %s ü"
REQUESTS = (
    ApiRequest("GET", "/api/v1/namespaces/shop/secrets/a"),
    ApiRequest("POST", "/api/v1/namespaces/shop/secrets?dryRun=All&fieldManager=x", {"data": {"password": SECRET}}),
    ApiRequest("PATCH", "/api/v1/persistentvolumes/system%3Aa", {"spec": None}, MERGE_PATCH),
    ApiRequest("PUT", "/refused", {}),
)


class Echo(BaseHTTPRequestHandler):
    """Echo each request. Only /readyz is served without a client certificate."""

    ready: ClassVar[str] = "ok"

    def _answer(self) -> None:
        assert isinstance(self.connection, ssl.SSLSocket)
        body = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
        if self.path == "/readyz":
            self._send(200, self.ready)
        elif not self.connection.getpeercert():
            self._send(401, "Unauthorized")
        elif self.path == "/refused":
            self._send(404, "404 page not found\n")
        else:
            echo = [self.command, self.path, self.headers["Content-Type"], body and json.loads(body)]
            self._send(201, json.dumps({"echo": echo}, ensure_ascii=False) + "\n")

    do_GET = do_POST = do_PUT = do_PATCH = _answer  # noqa: N815 - the base class calls these names

    def _send(self, status: int, text: str) -> None:
        data = text.encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        if status == 404:
            self.send_header("Retry-After", "7")
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *_: object) -> None:
        """Print nothing."""


@pytest.fixture(scope="module")
def access(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiAccess]:
    pki = tmp_path_factory.mktemp("pki")
    ca = CertificateAuthority.new("ca")
    (pki / "ca.crt").write_bytes(ca.pem)
    ca.issue(pki / "admin", ["admin"])
    ca.issue(pki / "server", ["cp.lab"])
    config = pki / "admin.conf"
    config.write_text(
        "clusters:\n- cluster:\n    certificate-authority: ca.crt\n    server: https://cp.lab:6443\n"
        "users:\n- name: admin\n  user:\n    client-certificate: admin.crt\n    client-key: admin.key\n"
    )
    with https_server(Echo, pki / "server.crt", pki / "ca.crt") as port:
        yield ApiAccess(port, ("127.0.0.1",), str(config))


def send(host: FakeHost, access: ApiAccess, requests: tuple[ApiRequest, ...] = REQUESTS) -> ResponseBatch:
    script = api_request_script(access, requests)
    result = host.look(script.file, **{**script.values, "memory": host.state})
    assert result.returncode == 0, result.stderr
    assert not list(host.state.glob("orchestrator.*")), "the script left the client key behind"
    return read_response_batch(result.stdout, len(requests))


def expected_echo(request: ApiRequest) -> list[Any]:
    return [request.method, request.path, request.media, request.body if request.body is not None else ""]


def test_requests_and_responses_pass_unchanged(host: FakeHost, access: ApiAccess) -> None:
    assert send(host, access) == ResponseBatch(
        (*(ApiResponse(201, {"echo": expected_echo(request)}) for request in REQUESTS[:3]), ApiResponse(404, {}, 7))
    )
    assert send(host, access, ()) == ResponseBatch(())


@pytest.mark.parametrize("is_old", [False, True])
def test_secrets_are_never_passed_as_arguments(host: FakeHost, access: ApiAccess, is_old: bool) -> None:
    """Every user of a host can read the arguments of its processes. Only an old curl is started for each request."""
    refusal = 'case "$*" in *--connect-to*) exit 2 ;; esac; ' if is_old else ""
    host.program("curl", f'{refusal}exec /usr/bin/curl "$@"')
    for name in ("sed", "tr"):
        host.program(name, f'exec /usr/bin/{name} "$@"')
    assert send(host, access).responses[1].body == {"echo": expected_echo(REQUESTS[1])}
    assert any("--request POST" in call for call in host.calls) == is_old
    assert "c2VjcmV0" not in "".join(host.calls)


def test_large_body_passes_unchanged(host: FakeHost, access: ApiAccess) -> None:
    request = ApiRequest("POST", "/large", {"text": "x" * 110_000})
    assert send(host, access, (request,)).responses[0].body == {"echo": expected_echo(request)}


def test_missing_kubeconfig_and_unresponsive_server_are_reported(
    host: FakeHost, access: ApiAccess, monkeypatch: pytest.MonkeyPatch
) -> None:
    missing = ApiAccess(access.port, access.addresses, "/absent/admin.conf")
    assert send(host, missing) == ResponseBatch(fault="there is no /absent/admin.conf")
    monkeypatch.setattr(Echo, "ready", "")
    assert send(host, access) == ResponseBatch(fault="its API server does not respond")


@pytest.mark.parametrize(
    ("newest", "claimant", "is_sent"),
    [("1-a", "ours", True), ("1-a", "", True), ("2-b", "ours", False), ("1-a", "rollback", False)],
)
def test_a_run_writes_only_until_it_is_locked_out(host, access, tmp_path, newest, claimant, is_sent):
    state = tmp_path / "runs"
    (state / "ours").mkdir(parents=True)
    (state / "ours/attempt").write_text(f"{newest}\n")
    if claimant:
        (state / "claim").write_text(f'{{"run":"{claimant}"}}')
    lock_out = {"state": state, "run": "ours", "attempt": "1-a"}
    script = api_request_script(access, REQUESTS)

    result = host.look(script.file, **{**script.values, "memory": host.state, **lock_out})

    assert ('"echo"' in result.stdout) is is_sent

    login = {name: script.values[name] for name in ("port", "addresses", "kubeconfig")}
    release = {"private": host.state, "scheduler": "parked", "pods": ("shop/db-0/uid/worker-1",)}
    result = host.look("api/parked.sh", **login, **release, **lock_out)
    assert result.stdout.startswith("uid ") is is_sent

    transactions = state / "ours/transactions"
    transactions.write_text("")
    client = dict.fromkeys(("client_address", "client_ca", "client_cert", "client_key", "peer_cert", "peer_key"), "")
    result = host.look(
        "start/transactions.sh", client_url="http://127.0.0.1:1", path=transactions, **client, **lock_out
    )
    assert (result.returncode == 0) is is_sent
    assert transactions.exists() is not is_sent

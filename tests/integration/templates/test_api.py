"""Queries to a host's own API server after a run, with a real shell, curl and mutual TLS."""

import base64
import contextlib
import json
import shutil
import ssl
import time
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from harness.certificates import CertificateAuthority
from orchestrator.core.verification.api_queries import ApiServerResponses, read_api_responses
from orchestrator.core.verification.renewals import LeaseReading
from tests.integration.templates.host import RUN, FakeHost, tree
from tests.integration.templates.https import OLD_CURL, https_server

NAME = "cp.lab"
NODE_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
LEADERS = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases?fieldSelector=metadata.name%3D"
SECRET = "a-secret-in-a-table"
TOKEN = "eyJhbGciOiJSUzI1NiJ9.a-b_c"
NEEDED = "cat env grep head mkdir openssl printf rm sed sh sort tail timeout tr wc"
NODES = {"m1": "Ready", "w1": "NotReady"}


CONVERSION_ERROR = 'conversion webhook for a/v1, Kind=A failed: Post "https://a.b.svc/convert": service "a" not found'


def _table(cells: list[list[str]], more: int = 0) -> dict[str, Any]:
    """Build a list in Kubernetes' `as=Table` format."""
    columns = [{"name": name, "type": "string"} for name in ("Name", "Status", "Roles")]
    metadata: dict[str, Any] = {"resourceVersion": "900"}
    metadata |= {"continue": "x", "remainingItemCount": more} if more else {}
    rows = [{"cells": row, "object": None} for row in cells] or None
    return {"kind": "Table", "metadata": metadata, "columnDefinitions": columns, "rows": rows}


@dataclass
class Behavior:
    """How the fake API server responds, and the requests that it has received."""

    ready: str = "ok"
    refusal: str = ""  # the reason with which /readyz rejects anonymous requests
    kubelet_refusal: str = ""
    nodes_status: int = 200
    renews: tuple[str, ...] = ("m1", "w1")
    holds_watches: bool = False
    hangs_up_on: str = ""
    requested: list[str] = field(default_factory=list)


class ApiHandler(BaseHTTPRequestHandler):
    """The kube-apiserver endpoints that the query uses. Only /readyz is served without authentication."""

    behavior = Behavior()

    def do_GET(self) -> None:  # the base class calls this name
        assert isinstance(self.connection, ssl.SSLSocket)
        parts = urlsplit(self.path)
        self.behavior.requested.append(self.path)
        is_authenticated = self.connection.getpeercert() or self.headers["Authorization"] == f"Bearer {TOKEN}"
        if parts.path == "/readyz" and (is_authenticated or not self.behavior.refusal):
            self._send(200, self.behavior.ready)
        elif not is_authenticated:
            self._send(401, {"kind": "Status", "reason": self.behavior.refusal})
        elif parts.path == "/api/v1/nodes/m1/proxy/healthz" and self.behavior.kubelet_refusal:
            self._send(403, self.behavior.kubelet_refusal)
        elif parts.path == NODE_LEASES and "watch=1" in parts.query:
            self._watch(parts.query)
        elif self.path != self.behavior.hangs_up_on:
            self._send(*self._answer(self.path if self.path.startswith(LEADERS) else parts.path))

    def _answer(self, path: str) -> tuple[int, dict[str, Any]]:
        responses: dict[str, tuple[int, dict[str, Any]]] = {
            "/api/v1/nodes": (
                self.behavior.nodes_status,
                _table([[name, status, ""] for name, status in NODES.items()]),
            ),
            "/api/v1/secrets": (200, _table([[SECRET, "Opaque", "1"]], more=58)),
            "/api/v1/configmaps": (200, _table([])),
            "/apis/example.com": (
                200,
                {"versions": [{"groupVersion": f"example.com/{version}"} for version in ("v3", "v2")]},
            ),
            "/apis/example.com/v2/widgets": (200, _table([["a", "", ""]])),
            "/api/v1/pods": (500, {"kind": "Status", "message": CONVERSION_ERROR, "code": 500}),
            NODE_LEASES: (200, _table([["m1", "", ""]], more=1)),
            f"{LEADERS}kube-scheduler": (
                200,
                {"kind": "LeaseList", "items": [{"metadata": {"resourceVersion": "871"}}]},
            ),
            f"{LEADERS}kube-controller-manager": (200, {"kind": "LeaseList", "items": []}),
        }
        return responses.get(path, (404, {"kind": "Status", "metadata": {}, "code": 404}))

    def _watch(self, query: str) -> None:
        assert "resourceVersion=900" in query
        self.send_response(200)
        self.end_headers()
        for name in self.behavior.renews:
            metadata = {"name": name, "ownerReferences": [{"name": f"owner-of-{name}"}]}
            event = {"type": "MODIFIED", "object": {"kind": "Lease", "metadata": metadata, "spec": {}}}
            self.wfile.write(json.dumps(event, separators=(",", ":")).encode() + b"\n")
        self.wfile.flush()
        if self.behavior.holds_watches:
            with contextlib.suppress(OSError):
                self.rfile.read()  # until the client hangs up

    def _send(self, status: int, body: str | dict[str, Any]) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write((body if isinstance(body, str) else json.dumps(body, separators=(",", ":"))).encode())

    def log_message(self, *_: object) -> None:
        """Print nothing."""


@dataclass(frozen=True)
class Server:
    port: int
    pki: Path


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """An API server on 127.0.0.1. As with kubeadm, its certificate covers only the name in the kubeconfig."""
    pki = tmp_path_factory.mktemp("pki")
    for name in ("ca", "stranger"):
        ca = CertificateAuthority.new(name)
        (pki / f"{name}.crt").write_bytes(ca.pem)
        ca.issue(pki / f"{name}-client", ["admin"])
        ca.issue(pki / f"{name}-server", [NAME])
    with https_server(ApiHandler, pki / "ca-server.crt", pki / "ca.crt") as port:
        yield Server(port, pki)


@pytest.fixture(autouse=True)
def behavior() -> Behavior:
    ApiHandler.behavior = Behavior()
    return ApiHandler.behavior


def kubeconfig(host: FakeHost, pki: Path, *, ca: str = "ca", inline: bool = True, more: str = "") -> Path:
    """Write a kubeconfig with inline data, as kubeadm does, or with one absolute and two relative paths."""
    files = {
        "certificate-authority": pki / f"{ca}.crt",
        "client-certificate": pki / "ca-client.crt",
        "client-key": pki / "ca-client.key",
    }
    settings = {f"{name}-data": base64.b64encode(path.read_bytes()).decode() for name, path in files.items()}
    if not inline:
        for name, path in files.items():
            shutil.copy(path, host.root / path.name)
            settings[name] = path.name if name.startswith("client") else f'"{path}"'
    line = {
        name.removesuffix("-data"): f"{name}: {text}"
        for name, text in settings.items()
        if inline or "-data" not in name
    }
    path = host.root / "admin.conf"
    path.write_text(
        f"apiVersion: v1\nclusters:\n- cluster:\n    {line['certificate-authority']}\n    server: https://{NAME}:8443\n"
        f"  name: kubernetes\ncurrent-context: a\nkind: Config\nusers:\n- name: admin\n  user:\n"
        f"    {line['client-certificate']}\n    {line['client-key']}\n{more}"
    )
    return path


def query_api(host: FakeHost, server: Server, path: Path, **overrides: object) -> ApiServerResponses:
    values: dict[str, object] = {
        "state": host.state,
        "run": RUN,
        "port": server.port,
        "addresses": "127.0.0.1 127.0.0.9",
        "kubeconfig": path,
        "seconds": 2,
        "resources": ("/configmaps", "/secrets", "example.com/widgets", "gone.example.com/things"),
    }
    before = tree(host.state)
    result = host.look("observe/api.sh", **(values | overrides))
    assert result.returncode == 0, result.stderr
    assert tree(host.state) == before, "the query left a file behind"
    assert SECRET not in result.stdout
    assert "PRIVATE" not in result.stdout + result.stderr
    return read_api_responses("m1", result.stdout)


@pytest.mark.parametrize("inline", [True, False])
def test_api_server_reports_counts_nodes_and_leases(host: FakeHost, server: Server, inline: bool) -> None:
    assert query_api(host, server, kubeconfig(host, server.pki, inline=inline)) == ApiServerResponses(
        host="m1",
        readyz="ok",
        counts={"/configmaps": 0, "/secrets": 59, "example.com/widgets": 1, "gone.example.com/things": None},
        renewed=("m1", "w1"),
        nodes=NODES,
        leaders={"kube-controller-manager": None, "kube-scheduler": 871},
        leases={"kube-scheduler": LeaseReading(holder="", revision=871, duration_s=15)},
    )


def test_watch_stops_when_all_nodes_renewed_or_on_timeout(host: FakeHost, server: Server, behavior: Behavior) -> None:
    behavior.holds_watches = True
    started_at = time.monotonic()
    assert query_api(host, server, kubeconfig(host, server.pki), seconds=60).renewed == ("m1", "w1")
    assert time.monotonic() - started_at < 30
    behavior.renews = ()
    assert query_api(host, server, kubeconfig(host, server.pki), seconds=1).renewed == ()


def test_failed_lease_request_is_not_a_missing_lease(host: FakeHost, server: Server, behavior: Behavior) -> None:
    behavior.hangs_up_on = f"{LEADERS}kube-scheduler"
    assert query_api(host, server, kubeconfig(host, server.pki)).fault == "cannot read the lease of kube-scheduler"


def test_zero_timeout_skips_watch(host: FakeHost, server: Server, behavior: Behavior) -> None:
    responses = query_api(host, server, kubeconfig(host, server.pki), seconds=0)
    assert (responses.renewed, responses.leaders["kube-scheduler"]) == ((), 871)
    assert not any(path.startswith(NODE_LEASES) for path in behavior.requested)


def test_unready_server_gets_no_further_requests(host: FakeHost, server: Server, behavior: Behavior) -> None:
    behavior.ready = "[+]ping ok\n[-]etcd failed: reason withheld\nreadyz check failed"
    responses = query_api(host, server, kubeconfig(host, server.pki))
    assert responses == ApiServerResponses(host="m1", readyz="etcd failed: reason withheld")
    assert set(behavior.requested) == {"/readyz"}


def test_only_readiness_is_queried_without_kubeconfig(host: FakeHost, server: Server, behavior: Behavior) -> None:
    responses = query_api(host, server, host.root / "none.conf")
    assert (responses.readyz, responses.unasked) == ("ok", f"there is no {host.root}/none.conf")
    assert set(behavior.requested) == {"/readyz"}


def test_kubeconfig_of_another_cluster_is_not_used(host: FakeHost, server: Server) -> None:
    path = kubeconfig(host, server.pki, ca="stranger")
    assert query_api(host, server, path).unasked == f"{path} does not match the API server's certificate"


def test_kubeconfig_with_two_users_is_not_used(host: FakeHost, server: Server) -> None:
    path = kubeconfig(host, server.pki, more="- name: b\n  user:\n    client-key: b.key\n")
    assert query_api(host, server, path).unasked == f"{path} has more than one user"


def with_user(host: FakeHost, server: Server, *lines: str) -> Path:
    """Write a kubeconfig whose only user has these settings."""
    path = host.root / "user.conf"
    cluster = f"clusters:\n- cluster:\n    certificate-authority: {server.pki}/ca.crt\n    server: https://{NAME}"
    path.write_text("\n    ".join((f"{cluster}\nusers:\n- name: a\n  user:", *lines)) + "\n")
    return path


@pytest.mark.parametrize("setting", [f"token: {TOKEN}", "tokenFile: token", "tokenFile: /absent"])
def test_token_is_used_but_never_passed_as_argument(host: FakeHost, server: Server, setting: str) -> None:
    curl = shutil.which("curl")
    host.program("curl", f'exec {curl} "$@"')
    (host.root / "token").write_text(f"{TOKEN}\n")
    responses = query_api(host, server, with_user(host, server, setting))
    assert (responses.nodes == NODES) is ("absent" not in setting)
    assert TOKEN not in "".join(host.calls)


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        (("exec:", "  command: aws"), "gets its credentials from a program (exec), which is not run"),
        (("username: a", "password: b"), "has neither a client certificate nor a token"),
        (
            (f"token: {TOKEN}", "insecure-skip-tls-verify: true"),
            "does not verify the server (insecure-skip-tls-verify)",
        ),
        ((f"token: {TOKEN}x",), "may not list nodes"),
    ],
)
def test_unusable_kubeconfig_is_explained(host: FakeHost, server: Server, lines: tuple[str, ...], reason: str) -> None:
    host.program("aws", "")
    assert query_api(host, server, with_user(host, server, *lines)).unasked.endswith(reason)
    assert host.calls == []


def test_missing_permission_is_reported(host: FakeHost, server: Server, behavior: Behavior) -> None:
    behavior.nodes_status = 403
    path = kubeconfig(host, server.pki)
    assert query_api(host, server, path).forbidden == f"the user of {path} may not list nodes"


def test_kubelets_refusal_is_reported(host: FakeHost, server: Server, behavior: Behavior) -> None:
    behavior.kubelet_refusal = "Forbidden (user=kube-apiserver-kubelet-client, verb=get, resource=nodes)"
    assert query_api(host, server, kubeconfig(host, server.pki)).forbidden.endswith(behavior.kubelet_refusal)


def test_server_error_is_a_fault(host: FakeHost, server: Server, behavior: Behavior) -> None:
    behavior.nodes_status = 500
    responses = query_api(host, server, kubeconfig(host, server.pki))
    assert (responses.unasked, responses.fault) == ("", "no list of nodes (HTTP 500)")


def test_error_is_quoted_beyond_its_quotation_marks(host: FakeHost, server: Server) -> None:
    responses = query_api(host, server, kubeconfig(host, server.pki), resources=("/pods",))
    assert responses.errors == {"/pods": f"HTTP 500 {CONVERSION_ERROR}"}


def test_only_readiness_is_queried_without_curl(host: FakeHost, server: Server) -> None:
    bare = host.root / "bare"
    bare.mkdir()
    for name in NEEDED.split():
        path = shutil.which(name)
        assert path, name
        (bare / name).symlink_to(path)
    without_curl = replace(host, environment={"PATH": f"{host.programs}:{bare}"})
    assert query_api(without_curl, server, kubeconfig(host, server.pki)).unasked == "curl is not installed"


def test_client_key_is_private_and_never_passed_as_argument(host: FakeHost, server: Server) -> None:
    """A fake curl records its arguments and the modes of the files."""
    curl = shutil.which("curl")
    listing = f"ls -ld {host.folder}/api.* {host.folder}/api.*/* >>{host.root}/seen 2>&1"
    host.program("curl", f'{listing}\nexec {curl} "$@"')
    path = kubeconfig(host, server.pki)
    query_api(host, server, path)
    seen = (host.root / "seen").read_text().splitlines()
    modes = {line.split()[0] for line in seen if line.startswith(("d", "-"))}
    assert modes == {"drwx------", "-rw-------"}
    key = base64.b64encode((server.pki / "ca-client.key").read_bytes()).decode()
    assert not [call for call in host.calls if key[:40] in call or "PRIVATE" in call]


def test_old_curl_sends_all_queries(host: FakeHost, server: Server) -> None:
    host.program("curl", OLD_CURL)
    assert query_api(host, server, kubeconfig(host, server.pki)).nodes == NODES


def barrier_opens(host: FakeHost, server: Server, path: Path) -> bool:
    before = tree(host.state)
    values = {"port": server.port, "starts": "", "private": host.folder, "kubeconfig": path}
    result = host.look("api/is_ready.sh", addresses=("127.0.0.1", "127.0.0.9"), **values)
    assert tree(host.state) == before, "the query left a file behind"
    return result.returncode == 0


@pytest.mark.parametrize("ready", ["ok", "[-]etcd failed"])
@pytest.mark.parametrize("refusal", ["Unauthorized", "Forbidden"])
def test_hardened_server_is_queried_with_credentials(
    host: FakeHost, server: Server, behavior: Behavior, ready: str, refusal: str
) -> None:
    behavior.refusal, behavior.ready = refusal, ready
    path = kubeconfig(host, server.pki)
    assert barrier_opens(host, server, path) is query_api(host, server, path).is_fully_queried is (ready == "ok")


def test_hardened_server_is_not_reported_ready_without_credentials(
    host: FakeHost, server: Server, behavior: Behavior
) -> None:
    behavior.refusal = "Unauthorized"
    for path in (host.root / "gone.conf", kubeconfig(host, server.pki, ca="stranger")):
        responses = query_api(host, server, path)
        assert barrier_opens(host, server, path)
        assert str(path) in responses.unasked
        assert not responses.is_ready


def test_forbidden_means_server_is_still_starting(host: FakeHost, server: Server, behavior: Behavior) -> None:
    behavior.refusal = "Forbidden"
    assert not barrier_opens(host, server, host.root / "gone.conf")

"""A host's requests to its own member and API server over real TLS, with curl or the openssl fallback."""

import base64
import json
import os
import shutil
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest

from harness.certificates import CertificateAuthority
from orchestrator.adapters.templates import read_templates
from orchestrator.core.hosts.queries import RawHttpResponse, parse_http
from orchestrator.core.model.outcome import Output
from orchestrator.core.verification.evaluators import read_restore_output
from orchestrator.core.verification.restored import RestoreOutput
from tests.integration.templates.host import RUN, FakeHost, ScriptResult, client_values, peer_values
from tests.integration.templates.https import OLD_CURL, https_server

NAME = "etcd0.kublr.local"
NEEDED = "base64 cat date env find grep head mv openssl printf sed sh sleep sort stat sync tail timeout tr wc"


COMPACTED = "mvcc: required revision has been compacted"
NEWEST = {"header": {"revision": 41017}, "hash": 7}


class Echo(BaseHTTPRequestHandler):
    """Echo the request and whether the client sent a certificate; respond `ok` on /readyz.

    Below /etcd, behave like an idle etcd that rejects its newest revision because it was compacted to that revision.
    """

    def do_GET(self) -> None:  # the base class calls this name
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0)).decode()
        assert isinstance(self.connection, ssl.SSLSocket)
        request = {"method": self.command, "path": self.path, "body": body, "by": bool(self.connection.getpeercert())}
        response = b"ok" if self.path == "/readyz" else json.dumps(request).encode()
        if self.path.startswith("/etcd/"):
            response = json.dumps(request | NEWEST, separators=(",", ":")).encode()
            if "4101" in body:
                response = COMPACTED.encode()
        self.send_response(200)
        self.send_header("X-Etcd-Cluster-Id", "cdf818194e3a8c32")
        self.end_headers()
        self.wfile.write(response)

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_: object) -> None:
        """Print nothing."""


@dataclass(frozen=True)
class Server:
    port: int
    pki: Path

    @property
    def tls(self) -> tuple[Path, Path, Path]:
        return (self.pki / "ca.crt", self.pki / "peer.crt", self.pki / "peer.key")

    def url(self, name: str = NAME) -> str:
        return f"https://{name}:{self.port}"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """A server on 127.0.0.1 with a certificate for NAME and 127.0.0.1; the client may use the same certificate."""
    pki = tmp_path_factory.mktemp("pki")
    for name in ("ca", "stranger"):
        ca = CertificateAuthority.new(name)
        ca.issue(pki / f"{name}-peer", [NAME, "127.0.0.1"])
        (pki / f"{name}.crt").write_bytes(ca.pem)
    for suffix in ("crt", "key"):
        (pki / f"ca-peer.{suffix}").rename(pki / f"peer.{suffix}")
    with https_server(Echo, pki / "peer.crt", pki / "ca.crt") as port:
        yield Server(port, pki)


@pytest.fixture(params=["curl", "old curl", "openssl"])
def client_host(request: pytest.FixtureRequest, host: FakeHost) -> FakeHost:
    """A host with the installed curl, an old curl, or no curl."""
    if request.param == "old curl":
        host.program("curl", OLD_CURL)
    if request.param != "openssl":
        return host
    bare = host.root / "bare"
    bare.mkdir()
    for name in NEEDED.split():
        path = shutil.which(name)
        assert path, name
        (bare / name).symlink_to(path)
    return replace(host, environment={"PATH": f"{host.programs}:{bare}"})


def query_node(
    host: FakeHost, server: Server, url: str, tls: tuple[Path, Path, Path] | None = None
) -> dict[str, RawHttpResponse]:
    """Run `workers/is_node_ready.sh`, which sends two POST requests with a body, and return the responses."""
    facts = host.facts(
        "workers/is_node_ready.sh",
        node="worker-1",
        prefix="/prod",
        addresses=(),
        **client_values(url, tls or server.tls),
    )
    return {name: parse_http(text) for name, text in facts.items()}


@pytest.mark.parametrize("name", [NAME, "127.0.0.1"])
def test_request_arrives_intact(client_host: FakeHost, server: Server, name: str) -> None:
    responses = query_node(client_host, server, server.url(name))
    assert list(responses) == ["leases", "minions"]
    for key, response in zip(("leases/kube-node-lease/worker-1", "minions/worker-1"), responses.values(), strict=True):
        assert response.status == 200
        assert response.headers["x-etcd-cluster-id"] == "cdf818194e3a8c32"
        request = json.loads(response.body)
        assert (request["method"], request["path"], request["by"]) == ("POST", "/v3/kv/range", True)
        assert base64.b64decode(json.loads(request["body"])["key"]).decode() == f"/prod/{key}"


def test_host_proxy_settings_are_ignored(client_host: FakeHost, server: Server) -> None:
    """`https_proxy` in /etc/environment or root's `~/.curlrc` would make a healthy cluster appear dead."""
    (client_host.root / ".curlrc").write_text('proxy = "http://127.0.0.1:1"\nmax-time = 0.001\n')
    proxies = dict.fromkeys(("https_proxy", "HTTPS_PROXY", "http_proxy", "ALL_PROXY"), "http://127.0.0.1:1")
    proxied = replace(client_host, environment=client_host.environment | proxies | {"HOME": str(client_host.root)})
    assert [response.status for response in query_node(proxied, server, server.url()).values()] == [200, 200]
    assert proxied.look("api/is_ready.sh", port=server.port, starts="", addresses=("127.0.0.1",)).returncode == 0


def test_server_with_wrong_name_is_rejected(client_host: FakeHost, server: Server) -> None:
    for name in ("etcd9.kublr.local", "127.0.0.9"):
        assert list(query_node(client_host, server, server.url(name)).values()) == [RawHttpResponse()] * 2


def test_server_with_unknown_ca_is_rejected(client_host: FakeHost, server: Server) -> None:
    stranger = (server.pki / "stranger.crt", *server.tls[1:])
    assert list(query_node(client_host, server, server.url(), stranger).values()) == [RawHttpResponse()] * 2


def test_closed_port_gives_empty_response(client_host: FakeHost, server: Server) -> None:
    assert list(query_node(client_host, server, "https://127.0.0.1:1").values()) == [RawHttpResponse()] * 2


def query_verification(host: FakeHost, server: Server, revision: int, peer_url: str) -> RestoreOutput:
    result = host.look(
        "start/is_restored.sh",
        state=host.state,
        run=RUN,
        data=host.root / "data",
        member=host.member,
        revision=revision,
        starts=host.steps("start.services"),
        **peer_values(peer_url, server.tls) | client_values(server.url(), server.tls, server.tls),
    )
    return read_restore_output(Output(0, result.stdout.encode()))


def test_proof_queries_snapshot_revision_and_newest(client_host: FakeHost, server: Server) -> None:
    url = server.url()
    output = query_verification(client_host, server, 48213, url)
    assert output.cluster_id == "cdf818194e3a8c32"
    assert json.loads(output.hashkv)["body"] == '{"revision":48213}'
    assert json.loads(output.hashkv_now)["body"] == '{"revision":0}'
    assert {json.loads(text)["path"] for text in (output.hashkv, output.hashkv_now)} == {"/members/hashkv"}
    assert json.loads(output.health)["path"] == "/health?exclude=NOSPACE&exclude=CORRUPT"


def test_proof_queries_round_revision_if_snapshot_revision_is_compacted(client_host: FakeHost, server: Server) -> None:
    output = query_verification(client_host, server, 41017, f"{server.url()}/etcd")
    assert (output.hashkv, json.loads(output.hashkv_now)["body"]) == (COMPACTED, '{"revision":0}')
    assert (output.round_revision, json.loads(output.hashkv_round)["body"]) == (41000, '{"revision":41000}')


def start(host: FakeHost, server: Server, revision: int, *command: str) -> ScriptResult:
    values = peer_values(f"{server.url()}/etcd", server.tls)
    argv = command or ("systemctl", "start", "kublr.service")
    return host.act("start/services.sh", revision=revision, command=argv, **values)


def recorded_hash(host: FakeHost, server: Server, revision: int) -> str:
    """Start the services and return the hash response that the background recorder writes."""
    host.program("systemctl", "")
    result = start(host, server, revision)
    assert result.returncode == 0
    assert [call for call in host.calls if not call.startswith("curl")] == ["systemctl start kublr.service"]
    path = host.folder / "witnessed"
    deadline = time.monotonic() + 30
    while not path.exists() and time.monotonic() < deadline:
        time.sleep(0.05)
    return path.read_text()


def test_start_records_hash_in_background(client_host: FakeHost, server: Server) -> None:
    response = json.loads(recorded_hash(client_host, server, 48213))
    assert (response["path"], response["body"]) == ("/etcd/members/hashkv", '{"revision":48213}')


def test_recorder_uses_newest_revision_if_it_is_the_snapshot_revision(client_host: FakeHost, server: Server) -> None:
    assert json.loads(recorded_hash(client_host, server, 41017))["body"] == '{"revision":0}'


def test_recorder_exits_if_revision_is_compacted(client_host: FakeHost, server: Server) -> None:
    """Otherwise the recorder would poll for ten minutes for a revision that does not exist."""
    client_host.program("systemctl", "")
    assert start(client_host, server, 41016).returncode == 0
    deadline = time.monotonic() + 20
    while (
        subprocess.run(["pgrep", "-f", str(client_host.folder / "run")], capture_output=True, check=False).returncode
        == 0
    ):
        assert time.monotonic() < deadline, "the recorder is still running"
        time.sleep(0.2)
    assert not (client_host.folder / "witnessed").exists()


def test_failed_start_records_nothing(host: FakeHost, server: Server) -> None:
    result = start(host, server, 48213, "false")
    assert result.returncode == 1
    time.sleep(0.2)
    assert not (host.folder / "witnessed").exists()


def test_ready_api_server_needs_its_controllers(client_host: FakeHost, server: Server) -> None:
    client_host.program(
        "systemctl", 'case "$*" in *kube-scheduler*) echo ActiveState=failed ;; *) echo ActiveState=active ;; esac'
    )
    api = {"port": server.port, "starts": "", "addresses": ("127.0.0.1",)}
    assert (
        client_host.look("api/is_ready.sh", **api, controller_units="kube-controller-manager.service").returncode == 0
    )
    result = client_host.look("api/is_ready.sh", **api, controller_units="a.service kube-scheduler.service")
    assert (result.returncode, result.stdout) == (1, "kube-scheduler.service is not running\n")


def test_api_server_is_ready_on_any_address(client_host: FakeHost, server: Server) -> None:
    assert client_host.look("api/is_ready.sh", port=server.port, starts="", addresses=("127.0.0.1",)).returncode == 0
    assert (
        client_host.look(
            "api/is_ready.sh",
            port=server.port,
            starts="",
            addresses=(
                "127.0.0.9",
                "127.0.0.1",
            ),
        ).returncode
        == 0
    )  # any address will do
    result = client_host.look("api/is_ready.sh", port=1, starts="", addresses=("127.0.0.1",))
    assert (result.returncode, result.stdout) == (1, "the API server on port 1 is not ready: no response\n")


class NotReady(Echo):
    """A starting API server, with the response of Kubernetes 1.34."""

    def do_GET(self) -> None:
        self.send_response(500)
        self.end_headers()
        self.wfile.write(b"[+]ping ok\n[-]etcd failed: reason withheld\n[+]log ok\nreadyz check failed\n")


def test_unready_api_server_reports_failing_checks(client_host: FakeHost, server: Server) -> None:
    with https_server(NotReady, server.pki / "peer.crt", server.pki / "ca.crt") as port:
        result = client_host.look("api/is_ready.sh", port=port, starts="", addresses=("127.0.0.1",))
    reason = "[-]etcd failed: reason withheld\nreadyz check failed\n"
    assert (result.returncode, result.stdout) == (1, f"the API server on port {port} is not ready: {reason}")


def test_query_waits_for_starting_api_server(client_host: FakeHost, server: Server) -> None:
    responses = iter((NotReady.do_GET,))

    class ReadySoon(NotReady):
        def do_GET(self) -> None:
            next(responses, Echo.do_GET)(self)

    with https_server(ReadySoon, server.pki / "peer.crt", server.pki / "ca.crt") as port:
        assert (
            client_host.look("api/is_ready.sh", port=port, starts=client_host.root, addresses=("127.0.0.1",)).returncode
            == 0
        )


def test_timeout_has_same_exit_code_with_every_client(client_host: FakeHost, server: Server) -> None:
    """The safety snapshot relies on this code to avoid waiting 25 minutes for a member without quorum."""
    script = f'{read_templates()["host/lib/etcd/fetch.sh"]}\nfetch_s=1\nfetch GET "$@"'
    environment = {"PATH": f"{client_host.programs}:{os.environ['PATH']}", **client_host.environment}
    with socket.create_server(("127.0.0.1", 0)) as unresponsive:
        url = f"https://{NAME}:{unresponsive.getsockname()[1]}/version"
        argv = [*client_host.shell, "-c", script, "sh", url, "127.0.0.1", *map(str, server.tls)]
        result = subprocess.run(argv, env=environment, capture_output=True, check=False, timeout=30)
    assert (result.returncode, result.stdout) == (28, b"")

"""Whether a worker's kubelet reaches a ready API server, asked with the real curl."""

from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest

from harness.certificates import CertificateAuthority
from tests.integration.templates.https import https_server
from tests.integration.templates.pods import KUBELET, Pods

CERTIFICATE = "client-certificate: kubelet.crt\nclient-key: kubelet.key\n"
PROGRAM = "exec: {command: aws}\n"
Answer = tuple[int | None, str]


class StandInApi(BaseHTTPRequestHandler):
    """The server's path chooses the statuses of /readyz with and without a login, as in `/200/401/readyz`."""

    def do_GET(self) -> None:
        _, with_login, anonymous, path = self.path.split("/", 3)
        status = int(with_login if self.connection.getpeercert() else anonymous)
        self.send_response(200 if status == 404 and path != "readyz" else status)
        self.end_headers()
        self.wfile.write(b'{"items":[]}')

    def log_message(self, *_: object) -> None: ...


@pytest.fixture
def server(pods: Pods) -> Iterator[str]:
    root = pods.host.root
    ca = CertificateAuthority.new("ca")
    (root / "ca.crt").write_bytes(ca.pem)
    ca.issue(root / "kubelet", [])
    ca.issue(root / "server", ["127.0.0.1"])
    with https_server(StandInApi, root / "server.crt", root / "ca.crt") as port:
        yield f"https://127.0.0.1:{port}"


def write_kubeconfig(pods: Pods, server: str, login: str = CERTIFICATE) -> Path:
    path = pods.host.root / "kubelet.conf"
    path.write_text(f"server: {server}\ncertificate-authority: ca.crt\n{login}")
    return path


def ask(pods: Pods, kubeconfig: object) -> Answer:
    values = {"node": "worker-1", "kubelet": KUBELET, "private": pods.host.folder}
    result = pods.host.look("workers/is_api_reachable.sh", kubeconfig=kubeconfig, **values)
    return result.returncode, result.stdout


@pytest.mark.parametrize(
    ("statuses", "login", "code", "reason"),
    [
        ("200/401", CERTIFICATE, 0, ""),
        ("404/401", CERTIFICATE, 0, ""),
        ("500/200", CERTIFICATE, 1, "is not ready (HTTP 500)"),
        ("401/200", CERTIFICATE, 1, "rejects kubelet's credentials"),
        ("401/200", PROGRAM, 0, ""),
        ("200/500", PROGRAM, 1, "is not ready"),
        ("200/401", PROGRAM, 2, "needs credentials"),
    ],
)
def test_server_must_be_ready_and_accept_kubelet(
    pods: Pods, server: str, statuses: str, login: str, code: int, reason: str
) -> None:
    pods.run(1, "web")
    answer = ask(pods, write_kubeconfig(pods, f"{server}/{statuses}", login))
    assert answer[0] == code
    assert reason in answer[1]
    assert not list(pods.host.folder.glob("api.*")), "kubelet's key is gone"


def test_doubt_is_no_permission_unless_nothing_can_be_lost(pods: Pods) -> None:
    kubeconfig = pods.serve()
    pods.host.program("curl", "printf 000; exit 7")
    assert ask(pods, "")[0] == 0, "this kubelet has only static pods"
    assert ask(pods, kubeconfig)[0] == 1
    pods.host.program("systemctl", "echo failed")
    assert ask(pods, kubeconfig)[0] == 0, "the restart may bring back the local balancer"
    pods.run(1, "web")
    assert ask(pods, kubeconfig)[0] == 1
    assert ask(pods, "")[0] == 2
    pods.rewrite("command -v curl", "command -v absent-curl")
    assert ask(pods, kubeconfig) == (2, "curl is not installed\n")


def test_held_kubelet_keeps_its_newer_pods_while_no_api_server_could_replace_them(pods: Pods) -> None:
    pods.rewrite("give_up_s=$((now_s + 30))", "give_up_s=$now_s")
    pods.run(1, "db-0")
    pods.run(2, "web")
    pods.stop_newer()
    kubeconfig = pods.serve()
    pods.host.program("curl", "printf 000; exit 7")
    pods.act("api/kubelet.sh", node="worker-1", kubeconfig=kubeconfig)
    assert pods.alive == [False, True]
    assert pods.unit_changes == ["stop", "start"]

"""Releasing the controllers' Leases and waiting for new leaders, with a real shell, curl and TLS."""

import json
import os
import subprocess
from dataclasses import dataclass, field
from datetime import datetime
from http.server import BaseHTTPRequestHandler

import pytest

from harness.certificates import CertificateAuthority
from orchestrator.adapters.templates import read_templates
from tests.integration.templates.host import RUN
from tests.integration.templates.https import https_server

MANAGER = "kube-controller-manager"
SCHEDULER = "kube-scheduler"
HOLDER = "m1_0b1c"
RENEWED = "2020-03-01T10:00:05.250000Z"
RENEWED_S = datetime.fromisoformat(RENEWED).timestamp()


def lease(holder=HOLDER, revision=100):
    metadata = {"resourceVersion": str(revision), "managedFields": [{"f:holderIdentity": {}, "f:renewTime": {}}]}
    return {"metadata": metadata, "spec": {"holderIdentity": holder, "renewTime": RENEWED}}


@dataclass
class Store:
    leases: dict = field(default_factory=lambda: {MANAGER: lease(), SCHEDULER: lease()})
    is_taken_after_read: bool = False
    readiness: str = "ok"

    @property
    def holders(self):
        return [stored["spec"]["holderIdentity"] for stored in self.leases.values()]


class Handler(BaseHTTPRequestHandler):
    """A token is a user's name. Besides `admin`, each controller may write its own Lease."""

    store = Store()

    def do_GET(self):
        name = self.path.replace("%3D", "/").rpartition("/")[2]
        stored = self.store.leases.get(name)
        if self.store.is_taken_after_read and stored:
            self.store.leases[name] = lease("m2_new", 101)
        if name == "readyz":
            self._send(200, self.store.readiness)
        elif "?" in self.path:
            items = [stored] if stored else []
            self._send(200, json.dumps({"metadata": {"resourceVersion": "999"}, "items": items}))
        else:
            self._send(200 if stored else 404, json.dumps(stored))

    def do_PUT(self):
        name = self.path.rpartition("/")[2]
        sent = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        stored = self.store.leases[name]["metadata"]["resourceVersion"]
        if self.headers["Authorization"] not in ("Bearer admin", f"Bearer {name}"):
            self._send(403)
        elif sent["metadata"].get("resourceVersion", stored) != stored:
            self._send(409)
        else:
            self.store.leases[name] = sent
            self._send(200)

    def _send(self, status, body=""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def logins(tmp_path_factory):
    """A directory with a kubeconfig for each user, and the server's certificate."""
    directory = tmp_path_factory.mktemp("logins")
    ca = CertificateAuthority.new("ca")
    (directory / "ca.crt").write_bytes(ca.pem)
    ca.issue(directory / "server", ["localhost"])
    for user in ("admin", "reader", MANAGER, SCHEDULER):
        (directory / user).write_text(f"certificate-authority: ca.crt\nserver: https://localhost\ntoken: {user}\n")
    return directory


@pytest.fixture(scope="module")
def api(logins):
    with https_server(Handler, logins / "server.crt", logins / "ca.crt") as port:
        yield {"port": port, "addresses": ("127.0.0.1",), "kubeconfig": logins / "admin", "seconds": 0, "revision": 100}


@pytest.fixture
def store():
    Handler.store = Store()
    return Handler.store


@pytest.fixture
def release(host, api):
    def run(**changes):
        values = {"private": host.folder, "late": "attempt.late.", "holders": "m1 m2", "stopped_by": RUN}
        result = host.act("api/leases.sh", **api | values | changes)
        assert result.returncode == 0, result
        assert not list(host.folder.glob("api.*"))

    return run


@pytest.mark.every_shell
def test_only_the_holder_is_cleared(store, release):
    release()
    assert store.leases == {MANAGER: lease(""), SCHEDULER: lease("")}


@pytest.mark.parametrize("kept", [lease(revision=101), lease("m10_0b1c"), lease("m_0b1c"), lease("*_0b1c")])
def test_lease_of_a_new_or_unknown_holder_stays(store, release, kept):
    store.leases[MANAGER] = kept
    release()
    assert store.leases == {MANAGER: kept, SCHEDULER: lease("")}


def test_leases_are_released_as_soon_as_they_are_served(store, release):
    store.readiness = "[-]poststarthook/rbac/bootstrap-roles failed"
    release()
    assert store.holders == ["", ""]


def test_lease_that_is_taken_between_read_and_write_stays(store, release):
    store.is_taken_after_read = True
    release()
    assert store.holders == ["m2_new"] * 2


def test_leases_stay_if_a_master_is_late(host, store, release):
    host.steps("attempt.late.m3").mkdir(parents=True)
    release()
    assert store.holders == [HOLDER] * 2


@pytest.mark.parametrize("user", ["reader", "missing"])
def test_without_an_admin_only_a_controllers_own_login_helps(store, release, logins, user):
    release(kubeconfig=logins / user, scheduler_kubeconfig=logins / SCHEDULER)
    assert store.holders == [HOLDER, ""]


@pytest.mark.every_shell
@pytest.mark.parametrize(
    ("stopped_s", "holder"), [(RENEWED_S, ""), (RENEWED_S - 1, HOLDER), (4e9, HOLDER), (0, HOLDER)]
)
def test_undo_releases_only_what_was_renewed_before_the_stop(host, store, release, stopped_s, holder):
    if stopped_s:
        marker = host.steps("stop.processes") / "1/exit"
        marker.parent.mkdir(parents=True)
        marker.touch()
        os.utime(marker, (stopped_s, stopped_s))
    release(revision="")
    assert store.holders == [holder] * 2


@pytest.mark.parametrize(
    ("scheduler", "answer"), [(lease(revision=101), "yes"), (lease(), "no"), (lease("", 101), "no"), (None, "")]
)
def test_a_controller_leads_once_it_has_written_its_lease(host, api, store, scheduler, answer):
    store.leases = {MANAGER: lease(revision=102), SCHEDULER: scheduler}
    assert host.look("observe/leaders.sh", private=host.folder, **api).stdout.strip() == answer


@pytest.mark.parametrize(
    ("flags", "skips"),
    [
        ("--leader-elect=true --leader-elect=False", True),
        ("--config FILE", True),
        ("--config=FILE --leader-elect=true", False),
        ("--leader-elect-retry-period=0", False),
    ],
)
def test_election_is_turned_off_by_a_flag_or_a_file(host, flags, skips):
    config = host.root / "scheduler.yaml"
    config.write_text("leaderElection:\n  leaderElect: false\n")
    arguments = [flag.replace("FILE", str(config)) for flag in flags.split()]
    with subprocess.Popen(["sh", "-c", "read line", "sh", *arguments], stdin=subprocess.PIPE) as process:
        library = read_templates()["host/lib/kubernetes/unelected.sh"].partition("%}")[2]
        ended = subprocess.run([*host.shell, "-c", f"{library}skips_election {process.pid}"], check=False)
    assert (ended.returncode == 0) is skips

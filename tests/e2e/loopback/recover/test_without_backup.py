"""`recover` reads the members' history, which etcd compacts within minutes."""

import json
import shlex
import shutil
import stat

import pytest

from harness.real.loopback import NAME, master_inventory
from harness.sshd import Sshd
from tests.e2e.loopback.recover.cluster import create, get, orchestrator
from tests.e2e.loopback.recover.steps import access, assert_bound, create_pvc, follow_steps, hold, recover
from tests.support.watching import wait_until

pytestmark = pytest.mark.full

REFUSED = 3


@pytest.fixture
def state(tmp_path):
    (tmp_path / "state").mkdir()
    return tmp_path / "state"


@pytest.fixture
def run(plane, tmp_path, state):
    server = Sshd.make(tmp_path / "sshd")
    inventory = master_inventory(plane, server, tmp_path)
    yield lambda *words: orchestrator(plane, *words, "-i", inventory, state=state)
    server.stop()


def kept_files(state):
    return list(state.rglob("recover/*.db"))


def test_steps_for_a_held_namespace_outlast_a_compaction(plane, namespace, run, state):
    data = create_pvc(plane, namespace)
    create(plane, "ConfigMap", "gone", namespace=namespace)
    hold(plane, namespace, "pvc/data")
    api = {"group": "metrics.example.org", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
    api["service"] = {"namespace": namespace, "name": "none"}
    create(plane, "apiregistration.k8s.io/v1/APIService", "v1.metrics.example.org", spec=api)
    plane.kubectl("delete", "namespace", namespace, "--wait=false")
    wait_until(lambda: not get(plane, "cm/gone", namespace))

    dry_run = json.loads(run("recover", "-n", namespace, "--dry-run", "--json").out)
    blocked = run("recover", "-n", namespace, *access(plane))
    (kept,) = kept_files(state)
    assert kept.samefile(dry_run["kept_snapshot"])
    assert stat.S_IMODE(kept.stat().st_mode) == 0o600
    assert kept.name in blocked.out

    plane.compact()
    follow_steps(plane, blocked, state)
    assert get(plane, "cm/gone", namespace)
    assert_bound(plane, namespace)
    assert data.exists()
    assert not list(kept.parent.iterdir())
    plane.kubectl("delete", "apiservice/v1.metrics.example.org")


@pytest.mark.parametrize("is_undo", [False, True])
def test_declined_recovery_can_be_repeated_after_a_compaction(plane, namespace, run, state, is_undo):
    create(plane, "ConfigMap", "gone", namespace=namespace)
    plane.kubectl("delete", "-n", namespace, "cm/gone")
    words = ["recover", "cm/gone", "-n", namespace]
    if is_undo:
        listed = json.loads(run("changes", "-n", namespace, "--deleted", "--json").out)
        # Without -n, the previous test's last deletion may be offered too, and the file would be kept for it.
        words = ["recover", "--undo", listed["actions"][-1]["undo"].split()[-1], "-n", namespace]
    declined = run(*words)

    plane.compact()
    repeated = orchestrator(plane, *shlex.split(declined.next_step)[1:], state=state)
    assert repeated.code == 0, repeated
    assert get(plane, "cm/gone", namespace)
    assert not kept_files(state)
    again = orchestrator(plane, *shlex.split(declined.next_step)[1:], state=state)
    assert "once all its objects are back" in again.error


def test_kept_snapshot_stays_until_the_unselected_objects_are_back_too(plane, namespace, run, state):
    for name in ("first", "second"):
        create(plane, "ConfigMap", name, namespace=namespace)
    plane.kubectl("delete", "namespace", namespace)
    point = f"--at=before:namespace/{namespace}"
    assert run("recover", "cm/second", "-n", namespace, point, "--dry-run").code == 0
    (kept,) = kept_files(state)
    own_copy = shutil.copy(kept, kept.with_name("mine.db"))

    partial = run("recover", "cm/second", "-n", namespace, "--snapshot", kept, "--confirm", NAME)
    assert f"not recovered: configmaps {namespace}/first" in " ".join(partial.out.split())
    assert run("recover", "-n", namespace, "--snapshot", own_copy, "--confirm", NAME).code == 0
    assert run("recover", "-n", namespace, "--snapshot", kept, "--dry-run").code == 0
    assert kept.exists()
    assert run("recover", "-n", namespace, "--snapshot", kept, "--confirm", NAME).code == 0
    assert kept_files(state) == [own_copy]


def test_value_from_before_an_earlier_accident_is_not_recovered_unasked(plane, namespace, run, state):
    create(plane, "ConfigMap", "prices", namespace=namespace, data={"tea": "1"})
    plane.kubectl("delete", "namespace", namespace)
    assert run("recover", "-n", namespace, "--confirm", NAME).code == 0
    assert run("recover", "-n", namespace, "--dry-run").code == 0
    assert not kept_files(state)
    plane.kubectl("patch", "-n", namespace, "cm/prices", '--patch={"data": {"tea": "2"}}')
    plane.kubectl("delete", "-n", namespace, "cm/prices")

    refused = run("recover", "-n", namespace, "--confirm", NAME)
    assert refused.code == REFUSED, refused
    assert "--deleted" in refused.next_step
    assert not kept_files(state)
    assert run("recover", "-n", namespace, "--at", f"before:namespace/{namespace}", "--dry-run").code == 0
    assert run("recover", "cm/prices", "-n", namespace, "--confirm", NAME).code == 0
    assert get(plane, "cm/prices", namespace)["data"] == {"tea": "2"}


def test_backup_from_just_after_a_deletion_has_the_values(plane, namespace):
    create(plane, "ConfigMap", "prices", namespace=namespace, data={"tea": "1"})
    plane.kubectl("delete", "-n", namespace, "cm/prices")
    snapshot = plane.snapshot(plane.folder / f"{namespace}.db")
    point = ("--at", "before:cm/prices", "--wal", plane.folder / "etcd")
    ended = recover(plane, snapshot, "cm/prices", "-n", namespace, *point)
    assert ended.code == 0, ended
    assert get(plane, "cm/prices", namespace)["data"] == {"tea": "1"}

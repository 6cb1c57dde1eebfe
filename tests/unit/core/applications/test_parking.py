"""Which pods are parked, and which newer pods the run must stop itself."""

import hashlib
import json
from dataclasses import replace

import pytest

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.parking import unseen_replacements
from orchestrator.core.applications.writes import new_values
from orchestrator.core.hosts.pods import HostPod, belongs_to_any
from orchestrator.core.model.applications import EffectKind
from orchestrator.core.model.copy_edits import ordered_writes
from orchestrator.core.model.parking import ParkedPod, ReplacementPod
from orchestrator.kubernetes.parked_pods import SCHEDULER
from tests.unit.core.applications.moved_pods import (
    CLAIMED,
    DB,
    HOSTS,
    NEW_DB,
    NODES,
    deployment,
    successor_on,
    with_fields,
)
from tests.unit.core.applications.objects import (
    DELETING,
    forecast_input,
    pod,
    running,
    store,
    stored,
    volume,
    workload,
)


def forecast(snapshot, pods_by_node, live=None, **fields):
    terms = {"hosts_by_node": HOSTS, "workers": list(HOSTS), "can_park": True, **fields}
    current = replace(forecast_input(snapshot, live, **terms), pods_by_node=pods_by_node)
    return forecast_applications(current)


def parking(*arguments, **fields):
    return forecast(*arguments, **fields).parking


def test_a_moved_pod_waits_for_its_namesake_and_returns_to_its_node():
    chosen = parking(DB, {"w1": [], "w2": [NEW_DB]})

    replacement = ReplacementPod(host="host-2", uid="new")
    assert chosen.pods == (ParkedPod(name="shop/db-0", uid="shop/db-0", node="w1", rivals=(replacement,)),)
    assert chosen.stopping == {}
    assert chosen.grace_s == 90


def test_each_replica_waits_only_for_its_own_successor():
    snapshot = [*DB, pod("db-1", "StatefulSet db"), pod("db-2", "StatefulSet db")]
    pods = [NEW_DB, running("db-1", "new-1"), running("db-2")]

    chosen = parking(snapshot, {"w1": pods, "w2": []})

    assert {parked.name: [replacement.uid for replacement in parked.rivals] for parked in chosen.pods} == {
        "shop/db-0": ["new"],
        "shop/db-1": ["new-1"],
    }


@pytest.mark.parametrize(
    ("snapshot", "is_parked"),
    [(deployment("app", "Recreate"), True), (deployment("app", volumes=CLAIMED), True), (deployment("app"), False)],
)
def test_a_deployments_pod_is_parked_only_if_it_must_not_run_twice(snapshot, is_parked):
    chosen = parking(snapshot, {"w1": [], "w2": [running("app-cccccc-ccccc")]})

    assert bool(chosen.pods) == is_parked
    assert chosen.stopping == {}


def test_a_pod_waits_for_the_staging_mount_of_another_workload_that_has_its_disk():
    disk = with_fields(volume("disk", "data"), "spec", csi={"driver": "ebs", "volumeHandle": "vol-1"})
    snapshot = [*deployment("app", volumes=CLAIMED), disk]

    (parked,) = parking(snapshot, {"w1": [], "w2": [running("stranger", volumes=("disk",))]}).pods

    handle_hash = hashlib.sha256(b"vol-1").hexdigest()
    assert parked.rivals == (ReplacementPod(host="host-2", uid="shop/stranger", mounts=("disk", handle_hash)),)


@pytest.mark.parametrize("pods", [[running("db-0")], []], ids=["still runs", "has no successor"])
def test_a_pod_without_a_replacement_is_left_alone(pods):
    chosen = parking(DB, {"w1": pods, "w2": []})

    assert chosen.pods == ()
    assert chosen.stopping == {}


def test_a_pod_that_may_run_on_an_unreachable_host_is_not_parked():
    newer = running("app-cccccc-ccccc")

    chosen = parking(deployment("app", "Recreate"), {"w2": [newer]})

    assert chosen.pods == ()
    assert chosen.stopping == {"host-2": (newer.uid,)}


@pytest.mark.parametrize(
    ("mode", "name", "is_stopped"),
    [
        ("ReadWriteMany", "other", False),
        ("ReadOnlyMany", "other", False),
        ("ReadWriteOnce", "other", True),
        ("ReadWriteMany", "app", True),
        ("ReadWriteMany", "renamed", True),
    ],
)
def test_a_pod_on_an_unreachable_host_does_not_stop_an_application_that_may_share_its_volume(mode, name, is_stopped):
    disk = with_fields(volume("disk", "data"), "spec", accessModes=[mode])
    snapshot = [*deployment("app", volumes=CLAIMED), workload("Deployment", "other", replicas=0), disk]

    chosen = parking(snapshot, {"w2": [running(f"{name}-cccccc-ccccc", volumes=("disk",))]})

    assert bool(chosen.stopping) == is_stopped


@pytest.mark.parametrize("names", [("app", "other"), ("other",)])
def test_a_pod_waits_for_another_user_of_its_shared_volume_only_if_it_has_no_successor(names):
    disk = with_fields(volume("disk", "data"), "spec", accessModes=["ReadWriteMany"])
    snapshot = [*deployment("app", volumes=CLAIMED), workload("Deployment", "other", replicas=0), disk]
    newer = [running(f"{name}-cccccc-ccccc", volumes=("disk",)) for name in names]

    (parked,) = parking(snapshot, {"w1": [], "w2": newer}).pods

    assert [replacement.uid for replacement in parked.rivals] == [newer[0].uid]


def test_a_pod_of_the_same_name_is_awaited_even_if_another_workload_owns_it():
    other = workload("StatefulSet", "other", replicas=0)
    adopted = with_fields(pod("db-0", "StatefulSet other"), "metadata", uid="adopted")
    live = [other, with_fields(adopted, "spec", nodeName="w2")]

    (parked,) = parking([*DB, other], {"w1": [HostPod("new", "shop", "db-0")]}, live, may_be_restored=True).pods

    assert {replacement.uid for replacement in parked.rivals} == {"adopted", "new"}


def test_a_successor_between_two_crashes_is_a_replacement_pod():
    (parked,) = parking(DB, {"w1": [], "w2": [HostPod("new", "shop", "db-0")]}).pods

    assert parked.rivals == (ReplacementPod(host="host-2", uid="new"),)


@pytest.mark.parametrize(("live", "uid"), [(successor_on("w2"), "new"), (None, "")])
def test_a_successor_may_be_on_an_unreachable_worker(live, uid):
    (parked,) = parking(DB, {"w1": []}, live).pods

    assert parked.rivals == (ReplacementPod(host="host-2", uid=uid),)


def test_a_successor_without_a_node_is_watched_for():
    chosen = parking(DB, {"w1": [], "w2": []}, successor_on(""))

    assert chosen.pods == ()
    assert chosen.unplaced == ("new",)


def test_a_successor_on_a_node_that_the_inventory_omits_is_reported():
    live = [*successor_on("w3"), stored("Node", "w3")]

    result = forecast(DB, {"w1": [], "w2": []}, live, listed_nodes=list(HOSTS))

    assert result.parking.pods == ()
    effect = result.applications.effects[0]
    assert (effect.kind, effect.subject) == (EffectKind.RUNS_TWICE, "StatefulSet shop/db")
    assert "is on w3" in effect.what


def test_a_pod_whose_node_has_left_is_recreated():
    (parked,) = parking(DB, {"w2": [NEW_DB]}, lost_nodes={"w1"}, workers=["w2"]).pods

    assert parked.node == ""


@pytest.mark.parametrize(("mounted", "node"), [("pv", "w2"), ("other", "")])
def test_a_pod_whose_node_has_left_stays_with_its_disk(mounted, node):
    old = pod("db-0", "StatefulSet db", volumes=[{"persistentVolumeClaim": {"claimName": "data"}}])
    snapshot = [*DB[:-1], old, volume("pv", "data"), stored("Node", "w2")]

    (parked,) = parking(snapshot, {"w2": [running("db-0", "new", volumes=(mounted,))]}, lost_nodes={"w1"}).pods

    assert parked.node == node


def test_a_pod_that_was_placed_after_the_backup_stays_where_it_runs():
    snapshot = [*DB[:-1], pod("db-0", "StatefulSet db", node="")]

    (parked,) = parking(snapshot, {"w1": [], "w2": [running("db-0")]}).pods

    assert parked.node == "w2"
    assert parked.rivals == ()


@pytest.mark.parametrize(
    ("snapshot", "fields"),
    [
        (DB, {"can_park": False}),
        ([*DB[:-1], with_fields(DB[-1], "metadata", **DELETING)], {}),
        (DB[:-1], {}),
        ([*DB[:-1], ("Pod", "shop/db-0", b"k8s:enc:aescbc:v1:key:x")], {}),
    ],
    ids=["no bump", "terminating", "about to be made", "unreadable"],
)
def test_the_replacement_of_a_pod_that_cannot_be_parked_is_stopped(snapshot, fields):
    chosen = parking(snapshot, {"w1": [], "w2": [NEW_DB]}, **fields)

    assert chosen.pods == ()
    assert chosen.stopping["host-2"] == ("new",)


def test_a_daemon_sets_pod_stays_bound():
    snapshot = [*NODES, workload("DaemonSet", "agent"), pod("agent-bbbbb", "DaemonSet agent")]

    chosen = parking(snapshot, {"w1": [running("agent-ccccc")], "w2": []})

    assert chosen.pods == ()
    assert chosen.stopping == {}


def test_a_replica_that_the_snapshot_does_not_want_keeps_serving():
    chosen = parking(DB, {"w1": [running("db-0")], "w2": [running("db-1", has_identity=True)]})

    assert chosen.stopping == {}


def test_a_parked_pod_keeps_its_class_and_is_released_after_a_restore_of_its_own_backup():
    snapshot = [*DB[:-1], with_fields(DB[-1], "status", qosClass="Burstable", podIP="10.0.0.1")]
    chosen = parking(snapshot, {"w1": [NEW_DB], "w2": []})

    (value,) = new_values(ordered_writes(None, (), chosen), store(snapshot), None).values()

    written = json.loads(value)
    assert written["status"] == {"phase": "Pending", "qosClass": "Burstable", "nominatedNodeName": "w1"}
    assert written["spec"] == {"containers": [{"name": "app", "image": "app:1"}], "schedulerName": SCHEDULER}
    again = parking([*DB[:-1], ("Pod", "shop/db-0", value)], {"w1": [], "w2": []})
    assert again.pods == (ParkedPod(name="shop/db-0", uid="shop/db-0", node="w1"),)


def test_only_the_unseen_pods_that_may_be_replacements_are_read():
    snapshot = store([*deployment("app", "Recreate"), *deployment("web")])
    created = ["shop/app-cccccc-ccccc", "shop/app-cccccc-ddddd", "shop/web-cccccc-ccccc", "shop/db-3"]

    assert unseen_replacements(snapshot, created, [running("app-cccccc-ddddd")]) == [
        "shop/app-cccccc-ccccc",
        "shop/db-3",
    ]


@pytest.mark.parametrize("length", [3, 50, 55, 70])
def test_a_deployment_is_recognized_in_a_name_that_was_cut(length):
    name = f"{'a' * length}-bbbbbbbbbb-"[:58] + "ccccc"

    assert belongs_to_any(f"shop/{name}", {f"shop/{'a' * length}"})
    assert not belongs_to_any(f"shop/{name}", {"shop/a"})


def test_sidecars_come_from_the_older_pod_and_from_the_live_template():
    def sidecar(name):
        return {"name": name, "restartPolicy": "Always"}

    snapshot = deployment("app", initContainers=[{"name": "migrate"}, sidecar("injected")])
    template = {"spec": {"initContainers": [sidecar("logs")]}}
    live = [with_fields(workload("Deployment", "app"), "spec", template=template)]

    result = forecast(snapshot, {"w1": [running("app-cccccc-ccccc")], "w2": []}, live)

    assert result.sidecars == {"shop/app": "injected,logs"}


@pytest.mark.parametrize(
    ("pods_by_node", "live", "can_park", "host"),
    [
        ({"w2": []}, None, True, "host-1"),
        ({"w1": []}, None, False, "host-2"),
        ({"w1": []}, successor_on("w2"), False, "host-2"),
        ({"w1": []}, None, True, None),
        ({"w2": []}, DB, True, None),
        ({"w1": [running("db-0")]}, None, True, None),
        ({"w2": [NEW_DB]}, None, True, None),
    ],
    ids=["no evidence", "a suspect", "a rival", "parked", "not replaced", "still running", "successor found"],
)
def test_the_plan_lists_a_pod_that_an_unreachable_worker_leaves_unprotected(pods_by_node, live, can_park, host):
    effects = forecast(DB, pods_by_node, live, can_park=can_park).applications.effects

    warnings = [effect for effect in effects if "(unreachable)" in effect.what]
    assert [effect.kind for effect in warnings] == ([EffectKind.RUNS_TWICE] if host else [])
    assert all(f"on {host} (" in effect.what for effect in warnings)


@pytest.mark.parametrize(("newer", "expected"), [([NEW_DB], ("shop/waiting",)), ([], ())])
def test_unscheduled_pods_matter_only_if_a_pod_is_parked(newer, expected):
    failed = with_fields(pod("failed", node=""), "status", phase="Failed")

    assert parking([*DB, pod("waiting", node=""), failed], {"w1": [], "w2": newer}).unscheduled == expected

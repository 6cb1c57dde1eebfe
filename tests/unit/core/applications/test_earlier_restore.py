"""Parking when the live objects come from an earlier restore."""

from dataclasses import replace

import pytest

from orchestrator.core.applications.earlier_restore import may_be_restored, pods_to_verify, with_earlier_restore
from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.parking import ParkedPod, Parking, ReplacementPod
from orchestrator.kubernetes.parked_pods import SCHEDULER
from tests.support import builders
from tests.unit.core.applications.moved_pods import CLAIMED, DB, HOSTS, NEW_DB, deployment, successor_on, with_fields
from tests.unit.core.applications.objects import forecast_input, running, store

RELEASED = [*DB[:-1], with_fields(DB[-1], "spec", schedulerName=SCHEDULER)]
PARKED = [*DB[:-1], with_fields(with_fields(RELEASED[-1], "spec", nodeName=""), "status", nominatedNodeName="w1")]
OLD_DB = running("db-0", has_identity=True)
OLD_LOGS = HostPod("shop/db-0", "shop", "db-0")
MOVED = {"w1": [], "w2": [NEW_DB]}
REPLACEMENT = ReplacementPod(host="host-2", uid="new")
ANY_POD = ReplacementPod(host="host-2")


def waiting_for(*replacements):
    return (ParkedPod(name="shop/db-0", uid="shop/db-0", node="w1", rivals=replacements),)


def restored(snapshot, live, pods_by_node, open_run=None, **fields):
    fields = {"pods_by_node": pods_by_node, "changed_resources": {"leases"}, "may_be_restored": True, **fields}
    given = forecast_input(
        snapshot, live, **{"hosts_by_node": HOSTS, "workers": list(HOSTS), "can_park": True, **fields}
    )
    return with_earlier_restore(given, Cost(compared_with="master-1"), open_run)


def forecast(*arguments, **fields):
    return forecast_applications(restored(*arguments, **fields))


@pytest.mark.parametrize("live", [PARKED, DB], ids=["a run", "a manual restore"])
@pytest.mark.parametrize("is_noticed", [True, False])
@pytest.mark.parametrize("left", [[], [OLD_LOGS]], ids=["no trace", "logs"])
def test_the_hosts_overrule_the_live_objects(live, is_noticed, left):
    result = forecast(DB, live, {"w1": left, "w2": [NEW_DB]}, may_be_restored=is_noticed)

    assert result.parking.pods == waiting_for(REPLACEMENT)


def test_a_deployments_pod_waits_for_a_replacement_of_another_name():
    snapshot = deployment("app", "Recreate")

    result = forecast(snapshot, snapshot, {"w1": [], "w2": [running("app-cccccc-ccccc", "new")]})

    assert result.parking.pods[0].rivals == (REPLACEMENT,)


def test_a_pod_waits_for_both_the_running_pod_and_that_of_another_snapshot():
    result = forecast(DB, successor_on("w2"), {"w1": [running("db-0", "newest")], "w2": []})

    assert result.parking.pods == waiting_for(REPLACEMENT, ReplacementPod(host="host-1", uid="newest"))


@pytest.mark.parametrize(("snapshot", "live"), [(DB, PARKED), (DB, DB), (PARKED, PARKED), (PARKED, None)])
def test_restored_objects_do_not_clear_an_unreachable_worker(snapshot, live):
    assert forecast(snapshot, live, {"w1": []}).parking.pods == waiting_for(ANY_POD)


def test_a_pod_stays_parked_for_a_worker_that_is_skipped_again():
    result = forecast(DB, PARKED, {"w1": []}, workers=["w1"], lost_nodes={"w2"})

    assert result.parking.pods == waiting_for(ANY_POD)


@pytest.mark.parametrize("live", [PARKED, None])
@pytest.mark.parametrize("replacement", [REPLACEMENT, ANY_POD])
def test_a_take_over_inherits_what_no_host_can_show(live, replacement):
    result = forecast(DB, live, {}, inherited=Parking(pods=waiting_for(replacement), grace_s=90))

    assert result.parking.pods == waiting_for(replacement)
    assert result.parking.grace_s == 90


@pytest.mark.parametrize(
    ("snapshot", "live", "pods"),
    [(DB, RELEASED, {}), (DB, None, {"w1": [OLD_DB]}), (successor_on("w2"), None, {"w1": []})],
    ids=["released", "running", "the snapshot has the replacement"],
)
def test_a_take_over_does_not_park_a_pod_that_may_rightly_run(snapshot, live, pods):
    assert forecast(snapshot, live, pods, inherited=Parking(pods=waiting_for(REPLACEMENT))).parking.pods == ()


@pytest.mark.parametrize(
    ("pods", "warning"), [({"w2": []}, "may run twice"), ({"w1": [OLD_DB], "w2": [NEW_DB]}, "already runs shop/db-0")]
)
def test_the_plan_reports_what_parking_cannot_prevent(pods, warning):
    result = forecast(DB, DB, pods)

    assert result.parking.pods == ()
    assert warning in result.applications.effects[0].what


@pytest.mark.parametrize(
    ("live", "pods", "fields", "note"),
    [
        (DB, {}, {"open_run": "r1"}, "unfinished run r1"),
        (PARKED, {}, {}, "still parked"),
        (DB, MOVED, {}, "still run other pods"),
        (DB, {}, {"changed_resources": ()}, "no kubelet has reported"),
    ],
)
def test_the_objects_are_not_current_until_the_cluster_has_caught_up(live, pods, fields, note):
    assert note in restored(DB, live, pods, **fields).evidence.reason


def test_the_objects_are_current_once_the_hosts_agree():
    assert restored(DB, successor_on("w2"), MOVED).evidence.has_last_writes


def test_the_plan_records_what_its_rollback_needs():
    parking = forecast(DB, PARKED, MOVED).parking

    assert parking.unbound == ("new",)
    assert parking.parked_before == waiting_for()


@pytest.mark.parametrize(
    ("placed_s", "one_history", "expected"), [((90, 90, 0), True, True), ((90, 1, 1), True, False), ((1,), False, True)]
)
def test_a_restore_replaces_the_data_of_every_member(placed_s, one_history, expected):
    snapshot = builders.plan().snapshot.model_copy(update={"newest_renewal_utc": "1970-01-01T00:01:00Z"})
    empty = HostFacts("master")
    masters = [replace(empty, volume=replace(empty.volume, data_placed_s=time_s)) for time_s in placed_s]

    assert may_be_restored(masters, snapshot, Cost(one_history=one_history)) == expected


def test_only_the_pods_that_must_not_run_twice_are_read():
    snapshot = store([*deployment("app", "Recreate"), *deployment("files", volumes=CLAIMED), *deployment("web")])
    wanted = ["shop/app-bbbbbb-bbbbb", "shop/files-bbbbbb-bbbbb", "shop/db-0"]

    assert list(pods_to_verify(snapshot, [*wanted, "shop/web-bbbbbb-bbbbb"], [NEW_DB])) == wanted

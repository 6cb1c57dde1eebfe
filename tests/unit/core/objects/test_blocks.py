"""What blocks a recovery, and which steps are safe. `tests/e2e/loopback/recover/test_blocks.py` runs them."""

import pytest

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.deletions import Deletions, block_doomed
from orchestrator.core.objects.moved_services import is_side_effect, lost_addresses, plan_moved_service
from orchestrator.core.objects.recovery import CRDS, PVCS, VOLUMES, RecoveryAction, RecoveryItem, RecoveryPlan
from orchestrator.core.objects.remarks import volume_snapshots
from orchestrator.core.objects.revert import ObjectToRevert
from orchestrator.core.objects.shortfalls import mark_shortfall
from orchestrator.core.objects.unblock import UnblockSteps
from orchestrator.core.objects.webhooks import backend_objects
from orchestrator.kubernetes.registry import ObjectKey

CLAIM = ObjectKey(PVCS, "shop", "data")
VOLUME = ObjectKey(VOLUMES, "", "disk")
SERVICE = ObjectKey("services", "shop", "dns")
DATABASE = ObjectKey("databases.example.org", "shop", "main")
CRD = ObjectKey(CRDS, "", DATABASE.resource)


def held(*finalizers, **spec):
    return {"metadata": {"deletionTimestamp": "t", "finalizers": finalizers}, "spec": spec}


def commands(deletions):
    return [
        " ".join(step.words) for step in deletions.unblock_steps(UnblockSteps()).before if not isinstance(step, str)
    ]


@pytest.mark.parametrize(
    ("volume", "loss", "is_patched"),
    [
        ({"spec": {"persistentVolumeReclaimPolicy": "Retain"}}, "will not destroy any data", False),
        ({"spec": {"persistentVolumeReclaimPolicy": "Recycle"}}, "destroy the data on PV disk", True),
        ({}, "unreadable reclaim policy", True),
    ],
)
def test_pvc_keeps_its_protection_and_its_volume_is_retained_first(volume, loss, is_patched):
    pvc = held("kubernetes.io/pvc-protection", volumeName="disk")
    deletions = Deletions({CLAIM: pvc}, {CLAIM: {}}, {VOLUME: volume})
    assert loss in deletions.describe(CLAIM)
    assert ("Retain" in commands(deletions)[0]) is is_patched
    assert "finalizers" not in str(commands(deletions))


def test_dependents_that_could_not_be_listed_are_detached():
    deletions = Deletions({DATABASE: held("example.org/drop")})
    assert "could not be listed" in deletions.describe(DATABASE)
    assert "--cascade=orphan" in commands(deletions)[0]


def test_object_that_nothing_would_recover_is_reported_but_not_released():
    deletions = Deletions({CRD: held()}, {CRD: {DATABASE: held("example.org/drop")}})
    assert "shop/main" in deletions.unblock_steps(UnblockSteps()).before[0]
    assert "main" not in str(commands(deletions))


@pytest.mark.parametrize(("key", "is_blocked"), [(DATABASE, True), (SERVICE, False)])
def test_held_crd_blocks_only_its_objects(key, is_blocked):
    item = block_doomed(RecoveryItem(key, RecoveryAction.SAME), {CRD: ApiResponse(200, held())})
    assert item.is_blocked is is_blocked


def service(address, written="f:ports"):
    managers = [{"fieldsV1": {"f:spec": {written: {}}}}]
    return {"metadata": {"uid": "1", "managedFields": managers}, "spec": {"clusterIP": address}}


def moved(written, *, is_undo=False):
    items = (RecoveryItem(SERVICE, RecoveryAction.SAME),)
    responses = {SERVICE: ApiResponse(200, service("new"))}
    return RecoveryPlan(items, {}, is_undo=is_undo, stored={SERVICE: service("old", written)}, responses=responses)


@pytest.mark.parametrize(
    ("written", "taken", "accepts", "action"),
    [
        ("f:clusterIP", {}, False, RecoveryAction.CONFLICT),
        ("f:clusterIP", {}, True, RecoveryAction.DIFFERS),
        ("f:clusterIP", {"address old": "shop/other"}, False, RecoveryAction.DIFFERS),
        ("f:ports", {}, False, RecoveryAction.DIFFERS),
    ],
)
def test_service_on_another_address_is_never_unchanged(written, taken, accepts, action):
    plan = moved(written)
    lost = lost_addresses(plan, {})[SERVICE]
    assert plan_moved_service(plan.items[0], plan, lost, taken, insists=False, accepts=accepts).action is action


@pytest.mark.parametrize(("after", "is_lost"), [("new", True), ("old", False)])
def test_undo_of_an_edit_wants_only_the_address_that_it_changed(after, is_lost):
    target = ObjectToRevert(was_deleted=False, steps=((service("old"), service(after)),))
    assert bool(lost_addresses(moved("f:ports"), {SERVICE: target})) is is_lost


@pytest.mark.parametrize(
    ("written", "edit", "is_accepted"),
    [("f:ports", {"type": "NodePort"}, True), ("f:clusterIP", {"type": "NodePort"}, False), ("f:ports", {}, False)],
)
def test_new_address_is_accepted_only_beside_an_edit_and_if_nobody_chose_the_old(written, edit, is_accepted):
    before = service("old", written) | {"kind": "Service"}
    after = before | {"spec": {"clusterIP": "new", **edit}}
    assert is_side_effect(before, ObjectToRevert(was_deleted=False, steps=((before, after),))) is is_accepted


@pytest.mark.parametrize(("address", "is_waiting"), [("old", False), (None, True)])
def test_undo_fails_if_the_service_is_created_on_a_new_address(address, is_waiting):
    item = RecoveryItem(SERVICE, RecoveryAction.CREATE, value=service(address))
    plan = moved("f:ports", is_undo=True)
    assert mark_shortfall(item, plan, keeps_immutable=False, empty_volumes=False).is_waiting is is_waiting


def test_webhook_needs_the_workload_behind_its_service_and_what_that_mounts():
    values = {SERVICE: {"spec": {"selector": {"app": "hook"}}}}
    for name in ("hook", "other"):
        pod = {"metadata": {"labels": {"app": name}}, "spec": {"volumes": [{"secret": {"secretName": f"{name}-tls"}}]}}
        values[ObjectKey("deployments", "shop", name)] = {"kind": "Deployment", "spec": {"template": pod}}
        values[ObjectKey("secrets", "shop", f"{name}-tls")] = {}
    assert {key.name for key in backend_objects(SERVICE, values)} == {"shop", "dns", "hook", "hook-tls"}


def test_only_a_retained_snapshot_of_the_same_volume_is_named():
    def content(name, handle, policy):
        return {"metadata": {"name": name}, "spec": {"source": {"volumeHandle": handle}, "deletionPolicy": policy}}

    contents = [content("kept", "disk", "Retain"), content("gone", "disk", "Delete"), content("other", "x", "Retain")]
    remark = volume_snapshots({"spec": {"csi": {"volumeHandle": "disk"}}}, contents)
    assert remark == "the VolumeSnapshotContent kept has a copy of its data"
    assert volume_snapshots({}, contents) is None

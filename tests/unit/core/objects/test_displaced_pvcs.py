"""What `recover` says about a PVC that was recreated on another PV."""

import pytest

from harness.next_steps import render_after
from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.objects.displaced_pvcs import plan_displaced_pvc, pvc_steps
from orchestrator.core.objects.pvc_users import PvcUsers
from orchestrator.core.objects.recovery import PVCS, RecoveryAction, RecoveryItem
from orchestrator.core.objects.unblock import KubectlCall
from orchestrator.kubernetes.registry import ObjectKey

CLAIM = ObjectKey(PVCS, "shop", "data")


def volume(policy="Retain", pvc="data", **metadata):
    spec = {"persistentVolumeReclaimPolicy": policy, "claimRef": {"namespace": "shop", "name": pvc}}
    return ApiResponse(200, {"metadata": metadata, "spec": spec})


@pytest.mark.parametrize(
    ("old", "stored_policy", "ending", "to_retain"),
    [
        (volume(), "Retain", "was on old", ("new",)),
        (volume("Delete"), "Delete", "was on old", ("old", "new")),
        (ApiResponse(404), "Retain", "whose storage must still exist", ("new",)),
        (ApiResponse(404), "Delete", "was deleted; to accept that, add --empty-volumes", None),
        (volume(deletionTimestamp="x"), "Retain", "was deleted; to accept that, add --empty-volumes", None),
        (volume(pvc="other"), "Retain", "belongs to shop/other; to accept that, add --empty-volumes", None),
        (ApiResponse(403), "Retain", "cannot be read: HTTP 403", None),
    ],
)
def test_steps_are_offered_only_if_the_old_volume_can_return(old, stored_policy, ending, to_retain):
    volumes = {"old": old, "new": volume("Delete")}
    item = plan_displaced_pvc(CLAIM, volumes, volume(stored_policy).body, allow_empty=False)
    assert (item.action, item.volumes_to_retain) == (RecoveryAction.CONFLICT, to_retain)
    assert item.reason.endswith(ending)


def test_recovery_with_empty_volumes_can_be_repeated():
    item = plan_displaced_pvc(CLAIM, {"old": ApiResponse(404), "new": volume()}, None, allow_empty=True)
    assert item.action is RecoveryAction.DIFFERS


def line_of(step):
    return step.line(IN_RUNBOOK) if isinstance(step, KubectlCall) else render_after("recover")(step)


def test_what_scaling_cannot_stop_is_reported():
    def owned(name, kind, owner, spec):
        references = [{"kind": kind, "name": owner, "controller": True}]
        return {"metadata": {"name": name, "ownerReferences": references}, "spec": spec}

    mounts = {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}
    deployment = owned("web", "Shop", "main", {"replicas": 2, "template": {"spec": mounts}})
    unrelated = owned("db", "Shop", "main", {"replicas": 1, "template": {"spec": {}}})
    pods = [owned("web-5d-x", "ReplicaSet", "web-5d", mounts), owned("report-x", "Job", "report", mounts)]
    steps = pvc_steps([RecoveryItem(CLAIM, RecoveryAction.CONFLICT)], PvcUsers([unrelated], [deployment], pods), {})
    assert tuple(map(line_of, steps.commands)) == (
        "kubectl scale -n shop deployment/web --replicas=0",
        "kubectl delete -n shop pvc/data",
        "orchestrator recover pvc/data -n shop",
        "kubectl scale -n shop deployment/web --replicas=2",
    )
    assert steps.preconditions == (
        "pause the controller of deployment/web: Shop main",
        "delete pod shop/report-x, which uses the PVC, and make sure that it is not recreated",
    )

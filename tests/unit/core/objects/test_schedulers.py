"""The name that parked a pod is never copied to a new pod, and never changed in a live pod."""

import pytest

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.compare import decide_action
from orchestrator.core.objects.recovery import RecoveryAction
from orchestrator.core.objects.revert import EditedObject, ObjectToRevert, plan_revert
from orchestrator.core.objects.sanitize import LAST_APPLIED_ANNOTATION, manifest_for_apply
from orchestrator.core.objects.schedulers import with_own_scheduler
from orchestrator.core.objects.shapes import Shape
from orchestrator.kubernetes.parked_pods import SCHEDULER
from orchestrator.kubernetes.registry import ObjectKey

KEY = ObjectKey("pods", "shop", "db")
one_was_parked = pytest.mark.parametrize(("stored", "live"), [(SCHEDULER, "stork"), ("stork", SCHEDULER)])


def pod(scheduler, **metadata):
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"schedulerName": scheduler}}


def test_pod_that_is_still_parked_keeps_nothing_of_it():
    parked = pod(SCHEDULER) | {"status": {"phase": "Pending", "nominatedNodeName": "w1"}}
    assert manifest_for_apply(parked) == pod("default-scheduler")


def test_other_scheduler_is_kept():
    assert manifest_for_apply(pod("stork")) == pod("stork")


@pytest.mark.parametrize(
    ("applied", "expected"),
    [
        ('{"spec": {"schedulerName": "stork"}}', "stork"),
        ('{"spec": {"schedulerName": "orchestrator-parked"}}', "default-scheduler"),
        ('{"spec": {}}', "default-scheduler"),
        ("[]", "default-scheduler"),
        ("{", "default-scheduler"),
    ],
)
def test_last_apply_names_the_scheduler(applied, expected):
    released = pod(SCHEDULER, annotations={LAST_APPLIED_ANNOTATION: applied})
    assert manifest_for_apply(with_own_scheduler(released, None)) == pod(expected)


@one_was_parked
def test_parking_is_no_difference(stored, live):
    item = decide_action(KEY, pod(stored), ApiResponse(200, pod(live)), replace_existing=True)
    assert item.action is RecoveryAction.SAME


@one_was_parked
def test_replacement_keeps_the_immutable_name(stored, live):
    item = decide_action(KEY, pod(stored, labels={"a": "b"}), ApiResponse(200, pod(live)), replace_existing=True)
    assert item.value == pod(live, labels={"a": "b"})


@one_was_parked
def test_undo_of_a_recreation_keeps_the_immutable_name(stored, live):
    before = pod(stored, uid="1", labels={"a": "b"})
    after = pod(live, uid="2")
    edited = EditedObject(KEY, ObjectToRevert(False, ((before, after),)), after, ())
    assert plan_revert(edited, Shape(is_built_in=True)).value == pod(live, uid="2", labels={"a": "b"})

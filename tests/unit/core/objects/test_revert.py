"""An undo reverts the fields that an action changed, and no others."""

import json

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.recovery import RecoveryAction
from orchestrator.core.objects.revert import (
    EditedObject,
    ObjectToRevert,
    guard_conflict,
    ignored_fields,
    plan_revert,
    rebase,
)
from orchestrator.core.objects.sanitize import LAST_APPLIED_ANNOTATION
from orchestrator.core.objects.shapes import Shape
from orchestrator.core.report.objects.undo import field_lines, reverted_fields
from orchestrator.kubernetes.registry import ObjectKey

SHAPE = Shape(schema={"properties": {"data": {"additionalProperties": {}}}}, is_built_in=True)


def applied(**data):
    metadata = {"uid": "1", "annotations": {LAST_APPLIED_ANNOTATION: json.dumps(data)}}
    return {"apiVersion": "v1", "metadata": metadata, "data": data}


def plan(live, *steps, resource="configmaps", shape=SHAPE):
    edited = EditedObject(ObjectKey(resource, "pay", "conf"), ObjectToRevert(False, steps), live, ())
    return guard_conflict(plan_revert(edited, shape), edited.target)


def test_write_between_two_of_the_actions_own_stays():
    steps = (applied(a=1, b=1), applied(a=2, b=1)), (applied(a=2, b=2), applied(a=3, b=2))
    assert plan(applied(a=3, b=2), *steps).value["data"] == {"a": 1, "b": 2}
    assert plan(applied(a=3, b=2), *steps, shape=Shape()).action is RecoveryAction.CONFLICT


def test_conflict_leaves_the_whole_object():
    item = plan(applied(a=2, b=3), (applied(a=1, b=1), applied(a=2, b=2)))
    assert item.action is RecoveryAction.CONFLICT
    assert item.reason == "changed again: data.b; to overwrite that, add --replace"


def test_new_combination_is_announced():
    step = applied(a=1, b=1), applied(a=2, b=1)
    assert not plan(applied(a=2, b=1), step).reason
    item = plan(applied(a=2, b=3), step)
    assert item.reason == "a new mix of earlier and live values; it keeps later changes to data.b"
    assert json.loads(item.value["metadata"]["annotations"][LAST_APPLIED_ANNOTATION]) == {"a": 1, "b": 3}


def test_plan_moves_onto_a_fresh_read_unless_its_own_field_has_moved():
    item = plan(applied(a=2), (applied(a=1), applied(a=2)))
    assert rebase(item, ApiResponse(200, applied(a=2, b=1)), SHAPE).value["data"] == {"a": 1, "b": 1}
    assert rebase(item, ApiResponse(200, applied(a=3)), SHAPE).reason == "changed since the plan was made: data.a"
    assert rebase(item, ApiResponse(404), SHAPE).action is RecoveryAction.CONFLICT


def test_write_that_a_webhook_turns_back_is_noticed():
    item = plan(applied(a=2), (applied(a=1), applied(a=2)))
    assert [ignored_fields(item, ApiResponse(200, applied(a=value))) for value in (1, 2)] == ["", "data.a"]


def test_reference_to_an_owner_that_is_gone_is_not_restored():
    owned = applied()
    owned["metadata"]["ownerReferences"] = [{"uid": "2", "kind": "Job", "name": "gone"}]
    assert "Kubernetes would delete it" in plan(applied(), (owned, applied())).reason


def test_secrets_values_are_not_shown():
    item = plan(applied(a="password2"), (applied(a="password1"), applied(a="password2")), resource="secrets")
    assert "password" not in str((item, *field_lines(item), reverted_fields(item)))

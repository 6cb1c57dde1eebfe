"""An undo reverts the fields that an action changed, and no others."""

import json

import pytest

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.objects.recovery import RecoveryAction
from orchestrator.core.objects.revert import UndoTarget, ignored_fields, plan_revert, rebase
from orchestrator.core.objects.sanitize import LAST_APPLIED_ANNOTATION
from orchestrator.core.objects.three_way import revert
from orchestrator.core.report.undo import KubectlCommand, field_lines, reverted_fields
from orchestrator.kubernetes.registry import ObjectKey


def env(text):
    return {"env": [{"name": word[0], "value": word[1:]} for word in text.split()]}


@pytest.mark.parametrize(
    ("before", "after", "live", "expected"),
    [
        (env("a1 b1"), env("a2 b1"), env("c1 a2 b2"), env("c1 a1 b2")),
        (env("a1 b1 c1"), env("a1 c1 d1"), env("e1 a1 c1 d1"), env("e1 a1 b1 c1")),
        (env("a1 b1"), env("b1 a1"), env("b2 a1"), env("a1 b2")),
        ({}, env("a1"), env("a1 b1"), env("b1")),
        ({}, {"labels": {"a": "1"}}, {"labels": {"a": "1", "b": "1"}}, {"labels": {"b": "1"}}),
        ({"labels": {"a": "1", "b": "1"}}, {"labels": {"b": "1"}}, {}, {"labels": {"a": "1"}}),
        ({"emptyDir": {}}, {"hostPath": {"path": "/"}}, {"hostPath": {"path": "/"}}, {"emptyDir": {}}),
        ({"replicas": 0}, {"replicas": 1}, {"replicas": 1, "time": None}, {"replicas": 0, "time": None}),
    ],
)
def test_later_changes_of_other_fields_stay(before, after, live, expected):
    merged, fields = revert(before, after, live)
    assert merged == expected
    assert {one.is_conflict for one in fields} == {False}
    assert revert(before, after, merged) == (merged, ())


@pytest.mark.parametrize(
    ("before", "after", "live", "path"),
    [
        (env("a1"), env("a2"), env("a3"), "env[a].value"),
        (env("a1 b1"), env("a1 b2"), env("a1"), "env[b]"),
        (env("a1"), env("a1 b1"), env("a1 b2"), "env[b]"),
        ({"args": ["a"]}, {"args": ["b"]}, {"args": ["b", "c"]}, "args"),
        (*({"ports": [{"port": number}]} for number in (80, 81, 82)), "ports"),
        ({"probe": {"port": 80, "path": "/"}}, {"probe": {"port": 80}}, {}, "probe"),
    ],
)
def test_field_that_was_changed_again_stays_unless_overwritten(before, after, live, path):
    merged, (conflict,) = revert(before, after, live)
    assert (merged, conflict.path, conflict.is_conflict) == (live, path, True)
    assert revert(before, after, live, overwrites=True)[0] == before


def applied(**data):
    metadata = {"uid": "1", "annotations": {LAST_APPLIED_ANNOTATION: json.dumps(data)}}
    return {"apiVersion": "v1", "metadata": metadata, "data": data}


def plan(live, *steps, resource="configmaps"):
    return plan_revert(ObjectKey(resource, "pay", "conf"), UndoTarget(False, steps), live, (), overwrites=False)


def test_write_between_two_of_the_actions_own_stays():
    steps = (applied(a=1, b=1), applied(a=2, b=1)), (applied(a=2, b=2), applied(a=3, b=2))
    assert plan(applied(a=3, b=2), *steps).value["data"] == {"a": 1, "b": 2}


def test_conflict_leaves_only_its_own_field():
    item = plan(applied(a=2, b=3), (applied(a=1, b=1), applied(a=2, b=2)))
    assert (item.action, item.is_blocked, item.value["data"]) == (RecoveryAction.REPLACE, True, {"a": 1, "b": 3})
    assert json.loads(item.value["metadata"]["annotations"][LAST_APPLIED_ANNOTATION]) == {"a": 1, "b": 3}
    assert list(field_lines(item))[1:] == ["~ data.a: 2 -> 1", "~ data.b: 3 -> 1 (conflict: stays)"]


def test_plan_moves_onto_a_fresh_read_unless_its_own_field_has_moved():
    item = plan(applied(a=2), (applied(a=1), applied(a=2)))
    assert rebase(item, ApiResponse(200, applied(a=2, b=1))).value["data"] == {"a": 1, "b": 1}
    assert rebase(item, ApiResponse(200, applied(a=3))).reason == "changed since the plan was made: data.a"
    assert rebase(item, ApiResponse(404)).action is RecoveryAction.CONFLICT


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


def test_kubectl_runs_on_the_master_without_a_local_kubeconfig():
    kubectl = KubectlCommand(("--kubeconfig", "/admin.conf"), SshRoute("m1", "ops", None, None, None, (), None))
    assert kubectl.line("delete", "ns/a") == "ssh -t ops@m1 'sudo kubectl --kubeconfig /admin.conf delete ns/a'"

"""How an undo queries the API server about an edit, and how it evaluates the responses."""

import pytest

from orchestrator.app.objects.recovery_dry_run import DryRun
from orchestrator.app.objects.recovery_reverts import plan_edited
from orchestrator.app.objects.recovery_source import RecoveryRequest
from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.recovery import RecoveryAction
from orchestrator.core.objects.revert import EditedObject, ObjectToRevert
from orchestrator.kubernetes.registry import ObjectKey
from tests.unit.app.objects.scripted_server import server

KEY = ObjectKey("things.example.org", "shop", "one")
THING = {
    "x-kubernetes-group-version-kind": [{"group": "example.org", "version": "v1", "kind": "Thing"}],
    "properties": {"spec": {"properties": {}}},
}
OPENAPI_V2 = ApiResponse(200, {"definitions": {"org.example.v1.Thing": THING}})


def thing(labels=None, **spec):
    return {"apiVersion": "example.org/v1", "kind": "Thing", "metadata": {"labels": labels}, "spec": spec}


def edited(live):
    return EditedObject(KEY, ObjectToRevert(False, ((thing(a=1, b=1), thing(a=2, b=2)),)), live, ())


async def test_later_label_needs_no_schema():
    api = server(pytest.fail)
    item = await plan_edited(api, edited(thing({"seen": "yes"}, a=2, b=2)), overwrites=False)
    assert item.value == thing({"seen": "yes"}, a=1, b=1)


async def test_old_server_is_queried_once_for_its_only_schema():
    api = server(lambda request: OPENAPI_V2 if request.path == "/openapi/v2" else ApiResponse(404))
    for _ in range(3):
        item = await plan_edited(api, edited(thing(a=2, b=2, c=3)), overwrites=False)
        assert item.value["spec"] == {"a": 1, "b": 1, "c": 3}
    assert api.api.send_requests.await_count == 2


async def test_missing_schema_is_reported_as_the_cause_of_a_conflict():
    item = await plan_edited(server(lambda _: ApiResponse(403)), edited(thing(a=2, b=2, c=3)), overwrites=False)
    assert item.action is RecoveryAction.CONFLICT
    assert item.reason.endswith("the API server did not return a schema")


@pytest.mark.parametrize(
    ("message", "schema", "reason"),
    [
        ("field is immutable", OPENAPI_V2, "immutable: spec.a; to restore the other fields, add --keep-immutable"),
        ("failed rule: self == oldSelf", ApiResponse(404), "immutable: spec.a"),  # the rest would be half of `spec`
        ('Not found: "immutable-settings"', OPENAPI_V2, "rejected by the API server: spec.a"),
        ("field can not be less than previous value", OPENAPI_V2, "rejected by the API server: spec.a"),
    ],
)
async def test_only_an_immutable_field_is_called_immutable(message, schema, reason):
    def answer(request):
        if request.method == "GET":
            return schema
        if request.body["spec"]["a"] == 1:
            return ApiResponse(422, {"details": {"causes": [{"field": "spec", "message": message}]}})
        return ApiResponse(200, request.body)

    api = server(answer)
    subject = edited(thing(a=2, b=2))
    dry_run = DryRun(api, RecoveryRequest(), {KEY: ApiResponse(200, subject.live)}, {KEY: subject}, ())
    (item,) = await dry_run.amend([await plan_edited(api, subject, overwrites=False)])
    assert item.action is RecoveryAction.CONFLICT
    assert item.reason == reason

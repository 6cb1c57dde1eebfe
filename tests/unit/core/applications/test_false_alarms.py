"""A PVC that was recreated on an empty volume, and a webhook that has been dead for long."""

import pytest

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.later_work import later_bindings, later_volumes
from orchestrator.core.health.result import ApplicationHealth, FailingWebhook
from orchestrator.core.health.webhooks import read_scopes
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.report.plan.applications import release_lines
from orchestrator.core.report.runs.health import health_lines
from orchestrator.core.report.runs.waiting import required_health_error, waiting_error
from tests.support import builders
from tests.unit.core.applications.objects import (
    DELETING,
    forecast_input,
    plan_of,
    protect,
    store,
    stored,
    volume,
)

OLD = volume("old", "data", "Retain")
BEFORE = [OLD, stored("PersistentVolumeClaim", "shop/data", {"volumeName": "old"})]
RECREATED = [volume("new", "data", uid="2"), stored("PersistentVolumeClaim", "shop/data", uid="2")]


@pytest.mark.parametrize("is_static", [False, True])
@pytest.mark.parametrize(
    ("old", "is_reserved"),
    [
        pytest.param([OLD], False, id="exists"),
        pytest.param([], True, id="gone"),
        pytest.param([stored(*OLD[:2], OLD[2]["spec"], **DELETING)], True, id="terminating"),
    ],
)
def test_a_newer_pv_is_reserved_only_if_the_older_one_is_gone(old, is_reserved, is_static):
    snapshot = [*BEFORE, volume("new")] if is_static else BEFORE

    forecast, copy = protect(forecast_input(snapshot, [*old, *RECREATED]))

    spec = copy.get("PersistentVolume", "new").spec
    assert spec.persistentVolumeReclaimPolicy == "Retain"
    assert spec.claimRef.uid == ("" if is_reserved else "2")
    ((sentence, command),) = release_lines(plan_of(forecast), IN_RUNBOOK)
    assert ("Recreate the PVC" in sentence) is is_reserved
    assert "pv/new" in command


@pytest.mark.parametrize(("old", "kind"), [([OLD], "retain-volume"), ([], "reserve-volume")])
def test_the_same_holds_after_the_plan(old, kind):
    recorded = store([*old, *RECREATED])

    (created,) = later_volumes(builders.plan(), store(BEFORE), recorded).writes
    (bound,) = later_bindings(store([*BEFORE, volume("new")]), recorded).writes

    assert created.kind == bound.kind == kind


def webhook(client=None, **fields):
    client = client or {"service": {"namespace": "shop", "name": "guard"}}
    return "ValidatingWebhookConfiguration", "guard", {"webhooks": [{"name": "a.io", "clientConfig": client, **fields}]}


def service(*subsets):
    return [stored("Service", "shop/guard"), ("Endpoints", "shop/guard", {"subsets": list(subsets)})]


READY = {"addresses": [{}]}
UNREADY = {"notReadyAddresses": [{}]}


@pytest.mark.parametrize(
    ("snapshot", "live", "was_dead"),
    [
        pytest.param([webhook()], [webhook()], True, id="no Service"),
        pytest.param([webhook(), *service()], [webhook(), *service()], True, id="no pod"),
        pytest.param([webhook(), *service(UNREADY)], [webhook(), *service(READY)], False, id="it was starting"),
        pytest.param([webhook(), *service(READY)], [webhook()], False, id="removed since"),
        pytest.param([webhook()], [], False, id="mended by deleting it"),
        pytest.param([webhook()], [webhook(failurePolicy="Ignore")], False, id="mended by ignoring it"),
        pytest.param([webhook({"url": "a"})], [webhook({"url": "a"})], False, id="a URL"),
        pytest.param([webhook()], None, False, id="nothing is known"),
    ],
)
def test_a_webhook_must_be_dead_in_the_snapshot_and_before_the_restore(snapshot, live, was_dead):
    applications = forecast_applications(forecast_input(snapshot, live, [])).applications

    assert bool(applications.dead_webhooks) is was_dead
    assert applications.after_rollback().dead_webhooks == applications.dead_webhooks


@pytest.mark.parametrize("was_dead", [True, False])
def test_a_dead_webhook_is_listed_but_does_not_count(was_dead):
    failing = FailingWebhook(name="a.io", configuration="a/b", resources=("pods",), reason="gone", was_dead=was_dead)
    health = ApplicationHealth(failing_webhooks=(failing,))

    assert (waiting_error(builders.plan(), health, IN_RUNBOOK) is None) is was_dead
    assert health.is_healthy is was_dead
    assert any("a.io blocks writes to pods" in text for _, text in health_lines(health, IN_RUNBOOK))


@pytest.mark.parametrize(
    ("group", "resource", "counts"),
    [
        ("", "pods", True),
        ("*", "*", True),
        ("networking.k8s.io", "ingresses", True),
        ("cert-manager.io", "*/*", False),
        ("gateway.networking.k8s.io", "gateways", False),
        ("example.com", "pods", False),
    ],
)
def test_require_healthy_counts_a_dead_webhook_of_a_built_in_resource(group, resource, counts):
    rule = {"operations": ["CREATE"], "apiGroups": [group], "apiVersions": ["v1"], "resources": [resource]}
    _, name, body = webhook(rules=[rule])
    (scope,) = read_scopes("validatingwebhookconfigurations", {"metadata": {"name": name}, **body})
    health = ApplicationHealth(failing_webhooks=(scope.failing("gone").model_copy(update={"was_dead": True}),))

    error = required_health_error(builders.plan(), health, IN_RUNBOOK)

    assert waiting_error(builders.plan(), health, IN_RUNBOOK) is None
    assert health.is_healthy is not counts
    assert (error is not None) is counts
    if counts:
        assert error.exit_code == 20
        assert "a.io blocks writes" in error.tasks[0].text

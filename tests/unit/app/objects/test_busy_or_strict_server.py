"""A recovery against an API server that turns requests away."""

from unittest.mock import AsyncMock, Mock

from orchestrator.app.objects.recovery_apply import apply_recovery
from orchestrator.app.objects.recovery_plan import plan_recovery
from orchestrator.app.objects.recovery_source import RecoveryRequest, Selection
from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem, RecoveryPlan
from orchestrator.core.timeouts import THROTTLED_S
from orchestrator.kubernetes.registry import ObjectKey
from tests.unit.app.objects.scripted_server import server

SHOP, CLAIM, POD = (
    ObjectKey("namespaces", "", "shop"),
    ObjectKey("persistentvolumeclaims", "shop", "data"),
    ObjectKey("pods", "shop", "web"),
)
STORED = {
    key: {"apiVersion": "v1", "kind": kind, "metadata": {"name": key.name}}
    for key, kind in ((SHOP, "Namespace"), (CLAIM, "PersistentVolumeClaim"), (POD, "Pod"))
}


async def test_refusal_in_another_namespace_counts_as_not_checked():
    def answer(request: ApiRequest) -> ApiResponse:
        if "/namespaces/default/" in request.path:
            return ApiResponse(403, {"message": "violates PodSecurity"})
        return ApiResponse(404 if request.method == "GET" else 201)

    source = AsyncMock(unknown_fields={}, encrypted=set(), store=Mock(counts={}), restore_schedulers=dict)
    source.select.return_value = Selection({POD: STORED[POD]}, frozenset({POD}), ())
    source.read_supporting.side_effect = lambda keys: {key: STORED[key] for key in keys if key in STORED}
    source.read_all_supporting.return_value = {}
    plan = await plan_recovery(server(answer), source, RecoveryRequest(("pods/web",)))
    assert ([item.key for item in plan.items_to_write], plan.rejections) == ([SHOP, POD], {})
    assert plan.items[1].reason.startswith("not checked")
    assert plan.items[1].reason.endswith("`default` failed: violates PodSecurity")


async def test_lasting_throttling_stops_before_the_workloads():
    live = server(lambda request: ApiResponse(429, retry_after_s=30) if "claims" in request.path else ApiResponse(201))
    items = tuple(RecoveryItem(key, RecoveryAction.CREATE, value=value) for key, value in STORED.items())
    outcome = await apply_recovery(live, RecoveryPlan(items, {}))
    assert (outcome.written, outcome.failed) == (1, {CLAIM: "HTTP 429", POD: "not tried: the API server is too busy"})
    assert sum(call.args[0] for call in live.clock.sleep.await_args_list) == THROTTLED_S

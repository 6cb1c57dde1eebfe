"""An undo fails for a deleted object that is not recreated."""

from unittest.mock import AsyncMock, Mock

import pytest

from orchestrator.app.objects.recovery_plan import plan_recovery
from orchestrator.app.objects.recovery_source import RecoveryRequest, Selection
from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem
from orchestrator.core.objects.revert import ObjectToRevert
from orchestrator.kubernetes.registry import ObjectKey
from tests.unit.app.objects.scripted_server import server


async def plan_deleted(key, selection, live_specs):
    def answer(request):
        if spec := live_specs.get(request.path.partition("/shop/")[2]):
            return ApiResponse(200, {"metadata": {"uid": "1"}, "spec": spec})
        return ApiResponse(404 if request.method == "GET" else 201)

    source = AsyncMock(unknown_fields={}, encrypted=set(), store=Mock(counts={}), restore_schedulers=dict)
    source.select.return_value = selection
    source.read_supporting.return_value = {}
    source.read_all_supporting.return_value = {}
    request = RecoveryRequest(undo={key: ObjectToRevert(was_deleted=True, is_direct=True)})
    (item,) = (await plan_recovery(server(answer), source, request)).items
    return item


@pytest.mark.parametrize(("is_named", "action"), [(False, RecoveryAction.CONFLICT), (True, RecoveryAction.CREATE)])
async def test_node_is_a_conflict_until_it_is_specified(is_named, action):
    key = ObjectKey("nodes", "", "w1")
    values = {key: {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "w1"}}}
    item = await plan_deleted(key, Selection(values, frozenset(values if is_named else ()), ()), {})
    assert item.action is action


async def test_pod_that_was_parked_is_recreated_for_a_scheduler_that_exists():
    key = ObjectKey("pods", "shop", "db")
    spec = {"schedulerName": "orchestrator-parked", "nodeName": "w1"}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db"}, "spec": spec}
    item = await plan_deleted(key, Selection({key: pod}, frozenset(), ()), {})
    assert item.value["spec"] == {"schedulerName": "default-scheduler"}


@pytest.mark.parametrize(
    ("resource", "name", "live_specs", "is_blocked"),
    [
        ("endpoints", "db", {"services/db": {"selector": {"app": "db"}}}, False),
        ("endpoints", "db", {"services/db": {"type": "ClusterIP"}}, True),
        ("replicasets", "web-59bfcb765f", {"deployments/web": {"replicas": 1}}, False),
        ("replicasets", "web-59bfcb765f", {}, True),
        ("replicasets", "web-canary", {"deployments/web": {"replicas": 1}}, True),
    ],
)
async def test_unknown_value_is_a_loss_unless_its_source_lives(resource, name, live_specs, is_blocked):
    key = ObjectKey(resource, "shop", name)
    selection = Selection({}, frozenset(), (RecoveryItem(key, RecoveryAction.UNREADABLE),))
    assert (await plan_deleted(key, selection, live_specs)).is_blocked is is_blocked

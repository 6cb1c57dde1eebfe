import pytest

from tests.unit.core.applications.objects import effects, pod, running, workload


def cluster(place, resources):
    spec = {place: resources if place == "resources" else [{"name": "sized", "resources": resources}]}
    return [workload("DaemonSet", "agent"), pod("agent-x", "DaemonSet agent", **spec)]


@pytest.mark.parametrize(
    ("place", "owner"), [("containers", "sized"), ("initContainers", "sized"), ("resources", "the pod")]
)
def test_reverted_resize_is_an_effect(place, owner):
    snapshot = cluster(place, {"limits": {"memory": "20Mi", "cpu": "1"}})
    live = cluster(place, {"limits": {"memory": "200Mi", "cpu": "1"}})
    assert effects(snapshot, live, [running("agent-x")]) == [
        f"DaemonSet shop/agent will have the resize of 1 pod reverted: {owner}'s memory limit from 200Mi to 20Mi"
    ]


def test_order_of_resources_is_no_change():
    snapshot = cluster("containers", {"requests": {"memory": "20Mi", "cpu": "1"}})
    live = cluster("containers", {"requests": {"cpu": "1", "memory": "20Mi"}})
    assert effects(snapshot, live, [running("agent-x")]) == []

import pytest

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.model.applications import EffectKind
from tests.unit.core.applications.objects import (
    effects,
    forecast_effects,
    forecast_input,
    pod,
    running,
    stored,
    workload,
)

NODES = [stored("Node", "w1"), stored("Node", "w2")]


def database(node):
    return [*NODES, workload("StatefulSet", "db"), pod("db-0", "StatefulSet db", node=node)]


@pytest.mark.parametrize(
    ("live", "pods", "lost", "has_left"),
    [([], None, [], True), (None, None, ["w1"], True), ([], [], [], False), (NODES, None, [], False)],
)
def test_a_node_that_has_left_is_reported_with_its_pods(live, pods, lost, has_left):
    found = forecast_effects([*database("w1"), pod("agent-bbbbb", "DaemonSet agent")], live, pods, lost_nodes=lost)

    left = [effect for effect in found if effect.kind is EffectKind.NODE_LEFT and effect.subject == "Node w1"]
    assert bool(left) == has_left
    for effect in left:
        assert "shop/db-0" in effect.what
        assert "agent" not in effect.what


def test_a_cordon_or_taint_is_reported_unless_a_controller_keeps_it():
    taints = [{"key": "gpu", "value": "a", "effect": "NoSchedule"}, {"key": "node.kubernetes.io/unschedulable"}]
    restricted = [stored("Node", "w1", {"unschedulable": True, "taints": taints})]

    assert effects(NODES[:1], restricted) == ["Node w1 will lose its cordon, its taint gpu=a:NoSchedule"]
    assert effects(restricted, NODES[:1]) == ["Node w1 will regain its cordon, its taint gpu=a:NoSchedule"]


@pytest.mark.parametrize(
    ("node", "pods", "may_run_twice"),
    [("w2", [], True), ("w1", [], True), ("w1", [running("db-0")], False), ("w2", [running("db-0", "newer")], False)],
)
def test_without_the_live_objects_a_namesake_may_be_on_an_omitted_node(node, pods, may_run_twice):
    found = forecast_effects(database(node), None, pods, listed_nodes=["w1"])

    twice = [effect for effect in found if effect.kind is EffectKind.RUNS_TWICE]
    assert bool(twice) == may_run_twice
    for effect in twice:
        assert "shop/db-0" in effect.what
        assert "on w2" in effect.what


def test_an_unchanged_stateful_set_on_an_omitted_node_is_reported_as_unknown():
    given = forecast_input(database("w2"), database("w2"), [], listed_nodes=["w1"])

    applications = forecast_applications(given).applications

    assert applications.effects == ()
    assert "StatefulSet shop/db" in applications.unknown[1]

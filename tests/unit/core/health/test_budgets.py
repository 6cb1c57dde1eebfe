"""Which PodDisruptionBudgets a restart of the workers breaks."""

import pytest

from orchestrator.core.health.budgets import Budget, BudgetedPod, batch_by_node, check_budgets
from tests.support import builders

WEB = {"matchLabels": {"app": "web"}}
BATCHES = batch_by_node(builders.plan(builders.inventory(workers=3, batch=2)))


def pod(node, namespace="shop", app="web", *, is_ready=True):
    return BudgetedPod(namespace, {"app": app}, node, is_ready)


@pytest.mark.parametrize(
    ("selector", "allowed", "pods", "is_broken"),
    [
        (WEB, 1, [pod("worker-1"), pod("worker-1")], True),
        (WEB, 1, [pod("worker-1"), pod("worker-2")], True),
        (WEB, 1, [pod("worker-1"), pod("worker-3")], False),
        (WEB, 0, [pod("worker-3")], True),
        (WEB, 0, [pod("unlisted"), pod("worker-1", "other"), pod("worker-1", app="db")], False),
        (WEB, 0, [pod("worker-1", is_ready=False)], False),
        ({}, 0, [pod("worker-1")], True),
        (None, 0, [pod("worker-1")], False),
    ],
)
def test_budget_is_broken_if_one_batch_stops_too_many_of_its_ready_pods(selector, allowed, pods, is_broken):
    findings = list(check_budgets([Budget("shop", "web", selector, allowed)], pods, BATCHES))
    assert bool(findings) == is_broken

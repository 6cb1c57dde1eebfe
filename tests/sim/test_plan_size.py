"""The size of a very large cluster's plan. Building it takes seconds, which is too long for a unit test."""

from orchestrator.app.restore.saved_plan import MAX_SAVED_PLAN_BYTES
from orchestrator.core.model.plan import parse_plan
from tests.support.wide_plans import wide_plan


def test_plan_for_2000_workers_and_500_volumes_is_under_2_mb():
    plan = wide_plan(2000, 500)
    assert len(plan.text) < 2_000_000
    assert parse_plan(plan.text) == plan
    assert len(plan.saved_text) / 2000 * 5000 < MAX_SAVED_PLAN_BYTES  # Kubernetes supports 5,000 nodes

"""The exit code of `recover` tells a script whether the cluster was changed."""

import pytest

from orchestrator.app.objects.recovery_apply import recovery_error
from orchestrator.core.objects.recovery import RecoveryOutcome, RecoveryPlan
from orchestrator.errors import HaltedError, RefusedError
from orchestrator.kubernetes.registry import ObjectKey


@pytest.mark.parametrize(("written", "expected"), [(0, RefusedError), (1, HaltedError)])
def test_object_that_was_created_without_its_owner_counts_as_a_change(written, expected):
    outcome = RecoveryOutcome({ObjectKey("pods", "shop", "web"): "rejected"}, written=written)
    assert type(recovery_error(RecoveryPlan((), {}), outcome, None)) is expected

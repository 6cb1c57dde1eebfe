"""A reachable master can be left out of an open run only if it has lost its data."""

import pytest

from orchestrator.core.plans.leave_out import leave_out
from orchestrator.errors import RefusedError
from tests.support.builders import plan
from tests.unit.app.recorded_hosts import EMPTY, load_recorded_run


def test_reachable_master_with_data_is_not_left_out() -> None:
    with pytest.raises(RefusedError, match="left-out: master-2: its member responds") as raised:
        load_recorded_run(run_plan=plan(), changed={})
    assert raised.value.exit_code == 3


@pytest.mark.parametrize("changed", [None, EMPTY], ids=["unreachable", "empty disk"])
def test_lost_master_is_left_out(changed: dict[str, str] | None) -> None:
    loaded = load_recorded_run(run_plan=plan(), changed=changed)
    assert loaded.plan.masters == ("master-1", "master-3")
    assert [host.name for host in loaded.cluster.inventory.left_out] == ["master-2"]


def test_master_left_out_earlier_may_have_rejoined() -> None:
    assert load_recorded_run(run_plan=leave_out(plan(), ["master-2"]), changed={}).plan.masters == (
        "master-1",
        "master-3",
    )

"""Whether a master that is to be left out in the middle of a run is lost, is asked of itself where it answers."""

from __future__ import annotations

import pytest

from orchestrator.core.plans.leave_out import leave_out
from orchestrator.errors import RefusedError
from tests.support.builders import plan
from tests.unit.app.recorded_hosts import EMPTY, known


def test_one_that_answers_and_has_data_is_not_left_out() -> None:
    with pytest.raises(RefusedError, match="left-out: master-2: its member answers") as raised:
        known(made=plan(), changed={})
    assert raised.value.exit_code == 3


@pytest.mark.parametrize("changed", [None, EMPTY], ids=["silent", "empty disk"])
def test_one_that_is_lost_is_left_out(changed: dict[str, str] | None) -> None:
    found = known(made=plan(), changed=changed)
    assert found.plan.masters == ("master-1", "master-3")
    assert [host.name for host in found.cluster.inventory.left_out] == ["master-2"]


def test_one_that_was_left_out_before_may_have_rejoined() -> None:
    assert known(made=leave_out(plan(), ["master-2"]), changed={}).plan.masters == ("master-1", "master-3")

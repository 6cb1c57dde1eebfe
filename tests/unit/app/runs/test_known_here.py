"""A plan that only its hosts know must be ours in all parts; one that this laptop has carried out is taken as it is."""

from __future__ import annotations

from pathlib import Path

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.app.runs.resumable import refuse_unrunnable
from orchestrator.app.session.ids import open_journal
from orchestrator.core.inventory.declared import HookPlace, VolumesHook
from orchestrator.core.model.plan import Plan
from orchestrator.errors import HaltedError
from tests.support.builders import inventory, plan
from tests.unit.app.recorded_hosts import EMPTY, known


@pytest.fixture(autouse=True)
def laptop(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


def carried_out(made: Plan) -> None:
    journal = open_journal(made.inventory.cluster, made.run, SystemClock())
    journal.write("attempt", attempt="1-aa", plan_sha256=made.sha256)
    journal.close()


def test_a_laptop_knows_the_plans_of_its_journal() -> None:
    made = plan()
    assert not known(made=made, changed=EMPTY).is_ours
    carried_out(made)
    assert known(made=made, changed=EMPTY).is_ours
    assert not known(made=made.model_copy(update={"lost": ()}), changed=EMPTY).is_ours


def test_a_plan_with_a_foreign_script_is_refused_unless_this_laptop_knows_it() -> None:
    made = plan().model_copy(update={"files": {**plan().files, "keep/copy.sh": "id"}})
    with pytest.raises(HaltedError, match=r"not from this program or from your inventory: the script keep/copy\.sh"):
        refuse_unrunnable(known(made=made, changed=EMPTY))
    with pytest.raises(HaltedError, match=r"orchestrator 9\.9: written by a newer release; upgrade"):
        refuse_unrunnable(known(made=made.model_copy(update={"tool_version": "9.9"}), changed=EMPTY))
    carried_out(made)
    refuse_unrunnable(known(made=made, changed=EMPTY))


def test_an_undo_ignores_foreign_scripts_but_not_a_foreign_hook() -> None:
    forged = plan().model_copy(update={"files": {**plan().files, "keep/copy.sh": "id"}})
    assert known(made=forged, changed=EMPTY).plan.run == forged.run
    with pytest.raises(HaltedError, match="the inventory's volumes policy"):
        known(made=plan(inventory(volumes=VolumesHook(hook=("id",), on=HookPlace.LAPTOP))), changed=EMPTY)

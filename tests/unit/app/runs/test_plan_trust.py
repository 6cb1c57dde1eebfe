"""A plan read from hosts is validated in full, unless this laptop's journal shows that it has run the plan."""

from pathlib import Path

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.app.session.ids import open_journal
from orchestrator.app.stored_runs.resumable import refuse_unrunnable
from orchestrator.core.inventory.declared import HookPlace, VolumesHook
from orchestrator.core.model.plan import Plan
from orchestrator.errors import HaltedError
from tests.support.builders import inventory, plan
from tests.unit.app.recorded_hosts import EMPTY, load_recorded_run


@pytest.fixture(autouse=True)
def laptop(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


def record_in_journal(run_plan: Plan) -> None:
    journal = open_journal(run_plan.inventory.cluster, run_plan.run, SystemClock())
    journal.write("attempt", attempt="1-aa", plan_sha256=run_plan.sha256)
    journal.close()


def test_plan_in_local_journal_is_trusted() -> None:
    run_plan = plan()
    assert not load_recorded_run(run_plan=run_plan, changed=EMPTY).is_ours
    record_in_journal(run_plan)
    assert load_recorded_run(run_plan=run_plan, changed=EMPTY).is_ours
    assert not load_recorded_run(run_plan=run_plan.model_copy(update={"losses": ()}), changed=EMPTY).is_ours


def test_foreign_script_is_refused_unless_plan_is_in_journal() -> None:
    run_plan = plan().model_copy(update={"files": {**plan().files, "keep/copy.sh": "id"}})
    with pytest.raises(HaltedError, match=r"not from this program or from your inventory: the script keep/copy\.sh"):
        refuse_unrunnable(load_recorded_run(run_plan=run_plan, changed=EMPTY))
    with pytest.raises(HaltedError, match=r"orchestrator 9\.9: written by a newer release; upgrade"):
        refuse_unrunnable(
            load_recorded_run(run_plan=run_plan.model_copy(update={"tool_version": "9.9"}), changed=EMPTY)
        )
    record_in_journal(run_plan)
    refuse_unrunnable(load_recorded_run(run_plan=run_plan, changed=EMPTY))


def test_an_undo_ignores_foreign_scripts_but_not_a_foreign_hook() -> None:
    forged = plan().model_copy(update={"files": {**plan().files, "keep/copy.sh": "id"}})
    assert load_recorded_run(run_plan=forged, changed=EMPTY).plan.run == forged.run
    with pytest.raises(HaltedError, match="the inventory's volumes policy"):
        load_recorded_run(
            run_plan=plan(inventory(volumes=VolumesHook(hook=("id",), on=HookPlace.LAPTOP))), changed=EMPTY
        )

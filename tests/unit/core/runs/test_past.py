"""The history of runs, which offers only the commands that are still possible."""

from typing import Any

import pytest

from harness.next_steps import render_after
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.plans.undo.rollback import check_rollback
from orchestrator.core.report.runs.history import (
    RunList,
    describe_outcome,
    kept_data_heading,
    kept_data_lines,
    run_rows,
)
from orchestrator.core.runs.markers import had_plan, parse_action_records
from orchestrator.core.runs.past import ObservedRun, RunHistory, describe_kept_runs, past_runs, runs_finished_with
from orchestrator.core.times import to_unix_time
from tests.support import builders

PLAN = builders.plan(views=builders.masters(quorum=True))
DONE = tuple(ActionRecord(step, 1, ActionState.ENDED, 0) for step in ("claim.take", "start.lift", "release.claim"))
RELEASED = dict.fromkeys(PLAN.masters, DONE)


def observed_run(run: str, records: Any = RELEASED, undone_by: str = "", **changed: Any) -> ObservedRun:
    return ObservedRun(PLAN.model_copy(update={"run": run, **changed}), records, undone_by)


def test_only_newest_restore_can_be_rolled_back() -> None:
    new, old = past_runs((observed_run("r2"), observed_run("r1")))
    assert (new.commands, old.commands) == (("rollback", "finish"), ("finish",))


def test_rollback_of_superseded_restore_names_later_runs() -> None:
    *_, old = past_runs((observed_run("r3"), observed_run("r2"), observed_run("r1")))
    (finding,) = check_rollback(old.plan, old.superseded_by)
    assert (finding.name, finding.can_override) == ("superseded", True)
    assert "r2, r3" in finding.what
    assert "roll back run r3 first" in finding.remedy


def test_rolled_back_restore_supersedes_nothing() -> None:
    *_, old = past_runs(
        (
            observed_run("r3", kind=PlanKind.ROLLBACK, undoes="r2"),
            observed_run("r2", undone_by="r3"),
            observed_run("r1"),
        )
    )
    assert (old.superseded_by, old.commands) == ((), ("rollback", "finish"))


def test_rollback_is_not_offered_if_old_data_had_no_quorum() -> None:
    (run,) = past_runs((ObservedRun(builders.plan(), RELEASED),))
    assert run.commands == ("finish",)
    assert [finding.name for finding in check_rollback(run.plan, ())] == ["old-quorum"]


def test_run_stays_complete_after_masters_are_replaced() -> None:
    (run,) = past_runs((observed_run("r1", {"master-1": DONE, "master-2": (), "master-3": ()}),))
    assert (describe_outcome(run), run.commands) == ("complete", ("finish",))


def test_finished_run_offers_no_commands() -> None:
    _, restore = past_runs((observed_run("r2", kind=PlanKind.FINISH, undoes="r1"), observed_run("r1")))
    assert (restore.commands, describe_outcome(restore)) == ((), "complete, finished by r2")


def test_undone_run_offers_no_commands() -> None:
    rollback, restore = past_runs(
        (observed_run("r2", kind=PlanKind.ROLLBACK, undoes="r1"), observed_run("r1", undone_by="r2"))
    )
    assert (restore.commands, describe_outcome(restore)) == ((), "undone by r2")
    assert rollback.commands == ("finish",)


def test_finish_includes_earlier_undos_but_not_restores_that_can_be_rolled_back() -> None:
    runs = past_runs(
        (
            observed_run("r4"),
            observed_run("r3", kind=PlanKind.ROLLBACK, undoes="r2"),
            observed_run("r2", undone_by="r3"),
            observed_run("r1"),
        )
    )
    assert runs_finished_with(runs[0], runs, include_earlier_undos=True) == ("r3", "r2")
    assert runs_finished_with(runs[0], runs, include_earlier_undos=False) == ()
    assert runs_finished_with(runs[1], runs, include_earlier_undos=False) == ("r2",)


def test_incomplete_run_shows_where_it_stopped() -> None:
    started = {"master-1": (ActionRecord("stop.hold", 1, ActionState.ENDED, 0),), "master-2": ()}
    (run,) = past_runs((observed_run("r1", started),))
    assert (describe_outcome(run), run.commands) == ("stopped in stop", ())


def test_rows_and_json() -> None:
    history = RunHistory(past_runs((observed_run("r1"),)), {"r0": "it is damaged"}, ("r1", "r0"))
    now_s = to_unix_time(builders.MADE_AT_UTC) + 120
    assert list(run_rows(history, now_s))[1] == ("r1", "restore", "2m ago", "complete")
    assert list(run_rows(history, now_s))[2] == ("r0", "?", "?", "unreadable")
    assert kept_data_lines(history.runs[0], render_after("runs -i prod.yml"))[1:] == (
        ("rollback", "orchestrator rollback -i prod.yml r1"),
        ("finish", "orchestrator finish -i prod.yml r1"),
    )
    document = RunList("prod-1", history, ["master-2"]).document()
    assert (document.kind, document.silent, document.runs[0].can) == ("runs", ("master-2",), ("rollback", "finish"))


@pytest.mark.parametrize(
    ("step", "expected"),
    [("commit.swap", True), ("rehearse.serve", False), ("backup.remove", False), ("stage.etcd", False)],
)
def test_backup_and_rehearsal_markers_do_not_imply_a_plan(step, expected):
    records = parse_action_records(f"act {step} 1-abcdef done 0")
    assert len(records) == 1
    assert had_plan({"master-1": records}) is expected


def test_replaced_restore_keeps_its_data_until_it_is_finished() -> None:
    runs = past_runs((observed_run("r3"), observed_run("r1")), unreadable=("r2",))
    assert kept_data_heading(runs[1]) == "r1 can still be cleaned up"
    assert "not deleted: the data set aside by r1;" in describe_kept_runs(runs, ("r3",))[0]
    assert describe_kept_runs(runs, ("r3", "r1")) == ()

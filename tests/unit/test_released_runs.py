"""The undo of every release's recorded run can be planned. The lab undoes those of only a few releases."""

import json
from dataclasses import replace

import pytest

from orchestrator.app.stored_runs.apply import refuse_stale_plan
from orchestrator.app.stored_runs.resumable import refuse_unrunnable
from orchestrator.core.applications.rollback import restored_by
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import parse_plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.take_over import with_take_over
from orchestrator.core.plans.undo.abort import plan_abort
from orchestrator.core.plans.undo.rollback import plan_rollback
from orchestrator.core.report.plan.applications import write_lines
from orchestrator.core.report.plan.overview import old_data_paths
from orchestrator.core.report.runs.status import summarize_status
from orchestrator.errors import HaltedError, NotConfirmedError, RefusedError
from orchestrator.frozen import canonical_text
from tests.support import builders
from tests.support.releases import RELEASES, written_by
from tests.support.undo import MASTERS, phase_of, step_values, undo_target
from tests.unit.app.recorded_hosts import EMPTY, load_recorded_run

FIRST_BUILD = "e244001"
"""Later releases cannot run its steps."""


def plan_of(release):
    return parse_plan(written_by(release, "plan.json"))


def records_through(plan, last_phase):
    """Return the records that the hosts would have after this phase."""
    records = {}
    for phase in plan.phases:
        for step in phase.steps:
            records.setdefault(step.host, []).append(ActionRecord(step.name, 1, ActionState.ENDED, 0))
        if phase.name is last_phase:
            break
    return records


def interrupted_after(plan, phase):
    return replace(undo_target(), plan=plan, records=records_through(plan, phase))


@pytest.mark.parametrize("release", RELEASES)
def test_run_is_aborted_before_its_start(release):
    plan = plan_of(release)
    phases = plan_abort(interrupted_after(plan, PhaseName.COMMIT))
    lifts = step_values(phase_of(phases, PhaseName.START), "start.lift")
    assert {host: values["undone"] for host, values in lifts.items()} == dict.fromkeys(MASTERS, plan.run)


@pytest.mark.parametrize("release", RELEASES)
def test_run_is_rolled_back_after_its_start(release):
    plan = plan_of(release)
    started = interrupted_after(plan, PhaseName.START)
    with pytest.raises(RefusedError, match="point of no return"):
        plan_abort(started)
    swaps = step_values(phase_of(plan_rollback(started), PhaseName.COMMIT), "commit.swap")
    assert {host: values["kept"] for host, values in swaps.items()} == old_data_paths(plan)


def test_protective_writes_of_format_11_are_shown_and_known_to_a_rollback():
    """The lab has no disks, so the writes are added to a recorded plan."""
    document = json.loads(written_by("0.9.0", "plan.json"))
    writes = [
        {"kind": "keep-attachment", "name": "csi-1", "argument": "pv-1", "is_from_live": True},
        {"kind": "retain-volume", "name": "pv-2", "old_policy": "Delete"},
    ]
    document["protection"] = {"base_sha256": document["snapshot"]["sha256"], "writes": writes}
    plan = parse_plan(canonical_text(document).encode())
    assert plan.format == 11
    assert "PV pv-1 will keep its current VolumeAttachment" in write_lines(plan)
    assert restored_by(plan).retained_volumes == ("pv-2",)


def test_manual_plan_of_the_first_build_names_its_old_data():
    """The recorded plan is aided. The manual strategy passed the same first arguments to another script."""
    manual = written_by(FIRST_BUILD, "plan.json").replace(b'"keep.sh"', b'"aside.sh"')
    plan = parse_plan(manual)
    assert old_data_paths(plan) == dict.fromkeys(MASTERS, f"{builders.DATA}.kr-{plan.run}")


def test_status_offers_only_abort_before_the_start_of_the_first_builds_run():
    plan = plan_of(FIRST_BUILD)
    (choice,) = summarize_status(plan, records_through(plan, PhaseName.KEEP), {}).choices
    assert choice.step.command == "abort"


def test_status_offers_a_take_over_after_the_start_of_the_first_builds_run():
    plan = plan_of(FIRST_BUILD)
    take_over, rollback = summarize_status(plan, records_through(plan, PhaseName.START), {}).choices
    assert take_over.step.options["take_over"] == plan.run
    assert rollback.step.command == "rollback"


def test_take_over_removes_the_hosts_lines_of_the_first_builds_run():
    plan = plan_of(FIRST_BUILD)
    phases = with_take_over(builders.plan().phases, undo_target().masters, plan.run, plan)
    removals = step_values(phase_of(phases, PhaseName.RELEASE), f"release.hosts.{plan.run}")
    assert removals == {host: {"hosts": "/etc/hosts", "undone": plan.run} for host in ("master-1", "master-2")}


def test_resume_of_the_first_builds_run_suggests_abort(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    loaded = load_recorded_run(run_plan=builders.plan(), changed=EMPTY)
    with pytest.raises(HaltedError, match="whose steps this release cannot continue") as halted:
        refuse_unrunnable(replace(loaded, plan=plan_of(FIRST_BUILD)))
    assert halted.value.next_step.command == "abort"


async def test_saved_plan_of_the_first_build_is_stale():
    with pytest.raises(NotConfirmedError, match="its steps are from the first release") as stale:
        await refuse_stale_plan(None, plan_of(FIRST_BUILD))
    assert stale.value.next_step.command == "plan"

"""The plan that writes the masters' files, and what is said after it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from orchestrator.core.backups.catalog import FileFingerprint
from orchestrator.core.model.plan import Estimate, Plan, Push
from orchestrator.core.model.step_name import PhaseName, StepName, step_name
from orchestrator.core.plans.put_back import HostFileSet, PutBackPlanner, PutBackUndoPlanner
from orchestrator.core.plans.summary import binding_facts
from orchestrator.core.report.result import result_lines
from orchestrator.core.report.run_status import summarize_status
from orchestrator.core.runs.result import RunResult
from orchestrator.core.scripts import scripts_used_by
from tests.support import builders
from tests.support.builders import LAPTOP, MADE_AT_UTC, RUN, altered, scripts

CHANGE = HostFileSet(
    FileFingerprint(size_bytes=9, sha256="ab"), ("/etc/kubernetes", "/etc/kubernetes/x"), ("kubelet.service",)
)


def plan(*hosts: str, quorum: bool = False) -> Plan:
    """A plan that writes files on these masters."""
    inventory, views = builders.inventory(), builders.masters(quorum=quorum)
    views = {name: altered(view, live=None) if name in hosts else view for name, view in views.items()}
    phases = PutBackPlanner(inventory, dict.fromkeys(hosts, CHANGE), RUN, LAPTOP).phases()
    return Plan(
        kind="put-back",
        run=RUN,
        made_at_utc=MADE_AT_UTC,
        tool_version="0.1.0",
        inventory=inventory,
        snapshot_path="/backups/prod-1.secrets.tar.age",
        facts=binding_facts(inventory, views),
        estimate=Estimate(upload_bytes=0, kept_bytes=0, outage_s=0, total_s=1),
        files=scripts_used_by(phases, scripts()),
        phases=phases,
    )


def test_all_masters_are_claimed_and_have_their_files_before_any_is_written() -> None:
    made = plan("master-1", "master-3")
    claim, stage, commit, release = made.phases
    assert [step.host for step in claim.steps] == ["master-1", "master-2", "master-3"]
    assert {step.host for step in (*stage.steps, *commit.steps)} == {"master-1", "master-3"}
    assert stage.barrier is not None
    assert commit.barrier is not None
    assert {look.host for look in commit.barrier.looks} == {"master-1", "master-3"}
    assert [step.act.sha256 for step in stage.steps if isinstance(step.act, Push)] == ["ab", "ab"]
    assert {step.host for step in release.steps if step.name == StepName.RELEASE_CLAIM} == set(made.masters)


def test_no_step_starts_or_stops_a_service() -> None:
    undo = PutBackUndoPlanner(
        builders.inventory(), dict.fromkeys(plan().masters, ("kubelet.service",)), RUN, "other", LAPTOP
    )
    phases = (*plan("master-1").phases, *undo.undo_phases(), *undo.finish_phases())
    assert {phase.name for phase in phases} == {PhaseName.CLAIM, PhaseName.STAGE, PhaseName.COMMIT, PhaseName.RELEASE}
    assert all(step_name(step.name) for phase in phases for step in phase.steps)


@pytest.mark.parametrize(
    ("made", "following"),
    [
        (plan("master-1", "master-2", "master-3"), "restore -i prod-1.yml --snapshot /backups/ --identity key.txt"),
        (plan("master-2", quorum=True), "join -i prod-1.yml master-2"),
    ],
)
def test_next_is_a_restore_unless_the_others_have_a_quorum(made: Plan, following: str) -> None:
    lines = dict(result_lines(made, RunResult(), 5.0, "prod-1.yml", identity="key.txt"))
    assert lines["next"] == f"orchestrator {following}"
    assert lines["result"] == "written: every path is as in the archive; no service was started"


def test_next_leaves_out_the_same_masters() -> None:
    made = plan("master-1", "master-2")
    made = made.model_copy(update={"inventory": made.inventory.leave_out(["master-3"])})
    lines = dict(result_lines(made, RunResult(), 5.0, "prod-1.yml"))
    assert lines["next"] == "orchestrator restore -i prod-1.yml --snapshot /backups/ --without master-3"


def test_open_run_can_be_resumed_or_aborted() -> None:
    found = summarize_status(plan("master-1"), {}, {})
    assert [way.command.words[0] for way in found.choices] == ["resume", "abort"]
    assert "nothing was stopped" in found.sentence


def test_change_keeps_its_labels() -> None:
    change = replace(CHANGE, has_labels=True)
    (step,) = PutBackPlanner(builders.inventory(), {"master-1": change}, RUN, LAPTOP).phases()[2].steps
    assert step.act.values["relabel"] == ""  # type: ignore[union-attr]

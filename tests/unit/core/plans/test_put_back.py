"""The `put-back` plan, which restores the masters' files, and its result."""

from dataclasses import replace

from harness.next_steps import render_after
from orchestrator.core.backups.catalog import FileFingerprint
from orchestrator.core.model.plan import Estimate, Plan, PlanKind, Push
from orchestrator.core.model.step_name import PhaseName, StepName, step_name
from orchestrator.core.plans.put_back import HostFileSet, PutBackPlanner, PutBackUndoPlanner
from orchestrator.core.plans.summary import binding_facts
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.report.runs.status import summarize_status
from orchestrator.core.runs.result import RunResult
from orchestrator.core.scripts import scripts_used_by
from tests.support import builders
from tests.support.builders import LAPTOP, MADE_AT_UTC, RUN, altered, scripts

FILE_SET = HostFileSet(
    FileFingerprint(size_bytes=9, sha256="ab"), ("/etc/kubernetes", "/etc/kubernetes/x"), ("kubelet.service",)
)


def plan(*hosts: str, quorum: bool = False) -> Plan:
    """Return a plan that writes files on these masters."""
    inventory, facts_by_host = builders.inventory(), builders.masters(quorum=quorum)
    facts_by_host = {
        name: altered(facts, live=None) if name in hosts else facts for name, facts in facts_by_host.items()
    }
    phases = PutBackPlanner(inventory, dict.fromkeys(hosts, FILE_SET), RUN, LAPTOP).phases()
    return Plan(
        kind=PlanKind.PUT_BACK,
        run=RUN,
        made_at_utc=MADE_AT_UTC,
        tool_version="0.1.0",
        inventory=inventory,
        snapshot_path="/backups/prod-1.secrets.tar.age",
        facts=binding_facts(inventory, facts_by_host),
        estimate=Estimate(upload_bytes=0, kept_bytes=0, outage_s=0, total_s=1),
        files=scripts_used_by(phases, scripts()),
        phases=phases,
    )


def test_locking_and_staging_finish_before_any_file_is_written() -> None:
    put_back = plan("master-1", "master-3")
    run_lock, stage, commit, release = put_back.phases
    assert [step.host for step in run_lock.steps] == ["master-1", "master-2", "master-3"]
    assert {step.host for step in (*stage.steps, *commit.steps)} == {"master-1", "master-3"}
    assert stage.barrier is not None
    assert commit.barrier is not None
    assert {query.host for query in commit.barrier.looks} == {"master-1", "master-3"}
    assert [step.act.sha256 for step in stage.steps if isinstance(step.act, Push)] == ["ab", "ab"]
    assert {step.host for step in release.steps if step.name == StepName.RELEASE_CLAIM} == set(put_back.masters)


def test_no_step_starts_or_stops_a_service() -> None:
    undo = PutBackUndoPlanner(
        builders.inventory(), dict.fromkeys(plan().masters, ("kubelet.service",)), RUN, "other", LAPTOP
    )
    phases = (*plan("master-1").phases, *undo.undo_phases(), *undo.finish_phases())
    assert {phase.name for phase in phases} == {PhaseName.CLAIM, PhaseName.STAGE, PhaseName.COMMIT, PhaseName.RELEASE}
    assert all(step_name(step.name) for phase in phases for step in phase.steps)


def test_result_leads_to_check_which_takes_no_master_for_lost() -> None:
    render = render_after("put-back -i prod-1.yml --from a --without master-3")
    lines = dict(CompletedRun(plan("master-2"), RunResult(), 5.0, render=render).lines())
    assert lines["next"] == "orchestrator check -i prod-1.yml"
    assert lines["result"] == "written: the files of master-2; no service was started or stopped"


def test_open_run_can_be_resumed_or_aborted() -> None:
    summary = summarize_status(plan("master-1"), {}, {})
    assert [choice.step.command for choice in summary.choices] == ["resume", "abort"]
    assert "nothing was stopped" in summary.sentence


def test_files_with_archived_labels_are_not_relabelled() -> None:
    file_set = replace(FILE_SET, has_labels=True)
    (step,) = PutBackPlanner(builders.inventory(), {"master-1": file_set}, RUN, LAPTOP).phases()[2].steps
    assert step.act.values["relabel"] == ""  # type: ignore[union-attr]

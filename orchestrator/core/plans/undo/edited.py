"""The plan of a rollback through an edited copy: a restore of the set-aside data, under the name of a rollback."""

from collections.abc import Mapping, Sequence
from copy import replace

from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.losses import LossReason, losses_of
from orchestrator.core.model.plan import Phase, Plan, PlanKind
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.pods import releases_after, with_kubelet_releases
from orchestrator.core.plans.steps import make_phase
from orchestrator.core.plans.summary import left_out_warnings
from orchestrator.core.plans.take_over import with_take_over
from orchestrator.core.plans.undo.target import NOT_UNDONE, RollbackLoss, UndoTarget
from orchestrator.core.runs.markers import RecordsByHost, has_phase_started
from orchestrator.core.runs.progress import PriorResult, evaluate_past, records_for_step
from orchestrator.core.scripts import scripts_used_by


def may_have_served(restore: Plan, records: RecordsByHost) -> bool:
    """Return False if no API server has started on the restored data, so that nothing can have moved."""
    return has_phase_started(records, PhaseName.API) or not restore.steps_named(StepName.API_START)


def copy_obstacle(restore: Plan, failed: RecordsByHost | None) -> str | None:
    """``failed`` has the steps of an unfinished rollback through a copy. One that a failover halts ends in `stop`."""
    if failed is not None:
        may_be_stale = has_phase_started(failed, PhaseName.STOP) and not has_phase_started(failed, PhaseName.DOWN)
        if not may_be_stale:
            return "this replaces an unfinished rollback through an edited copy, which `resume` would continue"
    if restore.manifests or restore.rebuilt_hosts:
        return "the restore has also replaced the masters' files"
    return None


def as_rollback(copy: Plan, plain: Plan, loss: RollbackLoss, scripts: Mapping[str, str]) -> Plan:
    """Return the restore of the copy with the plain rollback's identity, checks and `undo` hook."""
    assert copy.applications is not None
    volumes = plain.phase(PhaseName.VOLUMES) or make_phase(
        PhaseName.VOLUMES, (), note="no persistent volume will be reverted"
    )
    phases = tuple(volumes if phase.name is PhaseName.VOLUMES else phase for phase in copy.phases)
    lost = [loss.writes]
    if not copy.bump:
        lost.append(loss.lower_revision)
    exclusions = left_out_warnings(copy.inventory, copy.strategy, copy.members)
    accepted = [finding for finding in copy.findings if finding.name == Check.LEADER_CHANGED]
    v2_store = [finding for finding in copy.findings if finding.name == Check.V2_STORE]
    findings = (*map(_for_copy, plain.findings), *accepted, *v2_store)
    if copy.bump:  # every kubelet relists, even an unlisted one
        findings = tuple(finding for finding in findings if finding.name != Check.OTHER_NODES)
    overrides = [name for name in plain.overrides if name != Check.LEADER_CHANGED]  # that one was the restore's
    if accepted:
        overrides.append(Check.LEADER_CHANGED)
    return replace(
        copy,
        kind=PlanKind.ROLLBACK,
        undoes=plain.undoes,
        baseline=plain.baseline,  # from before the old data was read, which may have taken minutes
        phases=phases,
        files=scripts_used_by(phases, scripts),
        findings=findings,
        overrides=tuple(overrides),
        settings=plain.settings,
        rebuild=plain.rebuild,
        applications=replace(copy.applications, ready_before=copy.applications.ready),
        losses=(*losses_of(LossReason.UNDO, (*lost, NOT_UNDONE)), *exclusions),
    )


def _for_copy(finding: Finding) -> Finding:
    """Correct a warning about the old data: the copy gets a new member list, and with it a quorum."""
    if finding.name != Check.OLD_QUORUM:
        return finding
    what = "the old data had no quorum: the copy gets one, but if that data must be moved back, etcd will stay down"
    return replace(finding, what=what)


def replacing(phases: Sequence[Phase], failed: Plan, records: RecordsByHost, target: UndoTarget) -> tuple[Phase, ...]:
    """Adapt a plain rollback, so that it takes over from an edited one that has failed."""
    if has_phase_started(records, PhaseName.START):  # the volumes are reverted already
        phases = [phase for phase in phases if phase.name is not PhaseName.VOLUMES]
    phases = [_without_done_steps(phase, records) if phase.name is PhaseName.VOLUMES else phase for phase in phases]
    phases = with_take_over(phases, target.masters, failed.run, failed)
    return with_kubelet_releases(phases, releases_after(failed, target.inventory, stops_pods=target.may_stop_pods))


def _without_done_steps(phase: Phase, records: RecordsByHost) -> Phase:
    due = [step for step in phase.steps if evaluate_past(step, records_for_step(step, records)) is not PriorResult.DONE]
    return replace(phase, steps=tuple(due))

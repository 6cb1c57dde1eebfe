"""The summary's lines about the edits that protect the applications. Those that outlast the run are never cut."""

from collections.abc import Iterator, Sequence

from orchestrator.core.inventory.kubectl import choose_kubectl
from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.model.leaders import LeaderAction
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.output import Lines, labelled, with_placeholder_note
from orchestrator.core.report.plan.jobs import is_lasting_suspension, skipped_run, skipped_run_lines
from orchestrator.core.text import MAX_LISTED, agree, join_names, pluralize


def protection_lines(plan: Plan) -> Lines:
    if not plan.restores_snapshot:
        return ()
    texts = [*_fences(plan), *_suspensions(plan)]
    if edits := _other_edits(plan):
        texts.append(edits)
    lines = labelled("protection", (*texts, *gap_lines(plan)))
    kubectl = choose_kubectl(plan.inventory)
    lines += skipped_run_lines("not repeated", plan.protective_writes, kubectl, is_planned=True)
    return with_placeholder_note(lines)


def long_suspension_lines(plan: Plan) -> Lines:
    """Return the names for which `protection_lines` has no room. They go first, so that the loss stays in sight."""
    lasting = _lasting_suspensions(plan)
    if len(lasting) <= MAX_LISTED or not plan.restores_snapshot:
        return ()
    return labelled("suspended", [", ".join(map(suspended_subject, lasting))])


def gap_lines(plan: Plan) -> list[str]:
    if plan.protection is None:
        return []
    lines = [f"cannot protect {gap}" for gap in plan.protection.gaps]
    if plan.protection.is_reduced:
        lines.append("--no-protect leaves Jobs, CronJobs and fences out of this plan; add it to any suggested command")
    return lines


def _fences(plan: Plan) -> Iterator[str]:
    """Name every fenced database. Their effect may name only the first few."""
    fenced = [leader.subject for leader in plan.leaders if leader.action is LeaderAction.FENCED]
    if fenced:
        yield f"fences {', '.join(fenced)}: no writes until you choose the primary"


def _lasting_suspensions(plan: Plan) -> list[ProtectiveWrite]:
    by_subject = {suspended_subject(write): write for write in plan.protective_writes if is_lasting_suspension(write)}
    return list(by_subject.values())


def suspended_subject(write: ProtectiveWrite) -> str:
    kind = "CronJob" if write.kind is WriteKind.SUSPEND_CRON_JOB else "Job"
    return f"{kind} {write.name}"


def _suspensions(plan: Plan) -> Iterator[str]:
    lasting = _lasting_suspensions(plan)

    def name(writes: Sequence[ProtectiveWrite]) -> str:
        if len(lasting) > MAX_LISTED:
            return f"{len(writes):,} of those listed above"
        return ", ".join(map(suspended_subject, writes))

    if awaiting := [write for write in lasting if write.awaits_operator]:
        yield f"suspends {name(awaiting)}, which you must then delete or resume"
    if staying := [write for write in lasting if not write.awaits_operator]:
        yield f"leaves {name(staying)} suspended until you resume {agree(len(staying), 'it', 'them')}"


def _other_edits(plan: Plan) -> str | None:
    writes = (*plan.writes, *(plan.protection.deferred if plan.protection else ()))
    others = [write for write in writes if not (is_lasting_suspension(write) or skipped_run(write))]
    if not others:
        return None
    pvcs = [f"PVC {write.argument}" for write in others if write.kind is WriteKind.RESERVE_VOLUME]
    if not pvcs:
        return f"{pluralize(len(others), 'edit')} of the restored data"
    text = f"reserves a PV until you recreate {join_names(pvcs, 1)}"
    if count := len(others) - len(pvcs):
        text += f"; {pluralize(count, 'more edit')}"
    return text

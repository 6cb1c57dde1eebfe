"""Which snapshot a run restores. An operator who comes back to an interrupted restore may expect another."""

from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.runs.late import next_phase
from orchestrator.core.runs.markers import RecordsByHost
from orchestrator.core.runs.unresumable import fallback_command
from orchestrator.core.text import printable
from orchestrator.errors import NextStep


def describe_run_snapshot(plan: Plan) -> str | None:
    """Return the location and the date of the snapshot, or None if the run is no restore."""
    snapshot = plan.original_snapshot
    if plan.kind is not PlanKind.RESTORE or snapshot is None:
        return None
    name = plan.snapshot_address or f"the snapshot with sha256 {snapshot.sha256[:12]}"
    if plan.replay:
        name += f", rolled forward to revision {snapshot.revision}"
    if snapshot.newest_renewal_utc:  # a file's own date changes when it is copied
        return printable(f"{name}, with the data of about {snapshot.newest_renewal_utc[:19]}Z")
    return printable(f"{name}, of an unknown date")


def restores_other_data(plan: Plan, sha256: str) -> bool:
    """Return whether the run is a restore whose result differs from that of the file with this hash."""
    if plan.kind is not PlanKind.RESTORE or plan.snapshot is None or plan.original_snapshot is None:
        return False
    return sha256 not in (plan.snapshot.sha256, plan.original_snapshot.sha256)


def advise_other_snapshot(plan: Plan, records: RecordsByHost, take_over: NextStep) -> tuple[str, NextStep]:
    """Say how to restore another snapshot than that of an interrupted run, and return the first command."""
    phase = plan.phases[min(next_phase(plan, records), len(plan.phases) - 1)]
    undo = fallback_command(plan, phase.name)
    if undo.command == "abort":  # unlike a takeover, it keeps every way back
        return f"to restore your snapshot, first abort that run, or use --take-over {plan.run}", undo
    return f"that run can no longer be aborted; to restore your snapshot, use --take-over {plan.run}", take_over

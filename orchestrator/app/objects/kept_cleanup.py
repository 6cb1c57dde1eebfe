"""After each `recover`, note what its kept snapshot is still needed for, and delete the file if that is nothing."""

from dataclasses import replace

from orchestrator.adapters.file_status import exists
from orchestrator.app.objects.loading import LoadedObjects
from orchestrator.app.objects.recovery_source import RecoveryRequest
from orchestrator.app.session.session import Session
from orchestrator.core.objects.unrecovered import Unrecovered
from orchestrator.core.report.objects.recovery import RecoveryResult, SnapshotCleanup
from orchestrator.errors import NextStep


def note_unrecovered(source: LoadedObjects, result: RecoveryResult | None, session: Session) -> Unrecovered | None:
    """Update the record of the kept snapshot. Return None if there is no such file, or it is not ours to delete.

    ``result`` is None if the command has failed before it had a plan.
    """
    kept = source.kept
    if kept is None or not exists(kept.path):
        return None
    unrecovered = kept.read_record()
    if unrecovered is None and source.perishable:
        namespaces = {item.key.namespace for item in result.plan.items} if result else set(source.selection.namespaces)
        unrecovered = Unrecovered(frozenset(source.perishable.find_affected(namespaces or None)))
    if unrecovered is None:
        return None
    # After a trial in another cluster, the file is still the only copy for the cluster that has lost the objects.
    if result and not result.plan.cluster_check:
        command = _identify(source.selection)
        unrecovered = unrecovered.after(result.plan, result.outcome, command, has_steps=bool(result.steps))
    try:
        kept.write_record(unrecovered)
    except OSError as error:
        session.warn(f"cannot record what {kept.path} is needed for, so delete it yourself: {error.strerror}")
        return None
    return unrecovered


def clean_up(source: LoadedObjects, result: RecoveryResult, session: Session, *, dry_run: bool) -> RecoveryResult:
    unrecovered = note_unrecovered(source, result, session)
    kept = source.kept
    if kept is None or unrecovered is None:
        return result
    if dry_run or result.error or result.kept:
        return result
    is_needed = bool(unrecovered.objects or unrecovered.commands or result.suggests_more)
    if is_needed or result.plan.cluster_check:
        return replace(result, cleanup=SnapshotCleanup(str(kept.path), False, sorted(unrecovered.objects)))
    try:
        kept.delete()
    except OSError as error:
        session.warn(f"cannot delete {kept.path}, which has every Secret and is no longer needed: {error.strerror}")
        return result

    def render(step: NextStep) -> str:
        """Keep the deleted file out of the undo of a related action."""
        return result.render(step.with_options(snapshot=None))

    return replace(result, cleanup=SnapshotCleanup(str(kept.path), True), render=render)


def _identify(selection: RecoveryRequest) -> str:
    return " ".join((*selection.resources, "-n", *selection.namespaces, "-l", selection.labels))

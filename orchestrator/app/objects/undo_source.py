"""The objects for `recover --undo`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.objects.change_log import ChangeLog, LogRequest
from orchestrator.app.objects.kept_snapshot import Perishable, kept_path
from orchestrator.app.objects.recovery_source import SUPPORTING_DIRECTORIES
from orchestrator.app.replay.without_backup import take_present_snapshot, write_objects
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.session.terminal import interruptible
from orchestrator.core.changes.changes import ChangeFilter, ChangeVerb
from orchestrator.core.changes.earlier import UNVERIFIED_OVERRIDE, describe_unverified
from orchestrator.core.changes.neighbours import context_start
from orchestrator.core.changes.revisions import RevisionRange
from orchestrator.core.changes.undo import Undo, plan_undo
from orchestrator.core.changes.undo_scope import LeftBecause
from orchestrator.core.changes.window import AroundRevisions
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryPlan
from orchestrator.errors import RefusedError, UsageError, suggest_retry
from orchestrator.kubernetes.registry import ObjectKey, parse_key

_SKIPPED = (RecoveryAction.RECREATED_BY_CONTROLLER, RecoveryAction.FINISHED, RecoveryAction.EXCLUDED)


@dataclass(frozen=True, slots=True)
class ActionRequest(LogRequest):
    revisions: RevisionRange = field(kw_only=True)


async def load_undo(
    request: ActionRequest, names: Sequence[str], namespaces: Sequence[str], keys: KeySource, session: Session
) -> tuple[ReadableSnapshot, Undo, dict[ObjectKey, str], Perishable | None]:
    """Return a snapshot from before an action, the selected objects, and the origins of unverified values."""
    path = None
    if session.has_inventory or not request.wal_directories:  # first, because a compaction may discard the values
        path = await take_present_snapshot(await session.cluster(needs=()), session.new_spool())
    present = open_snapshot(path) if path else None
    revisions = request.revisions
    window = AroundRevisions(revisions.first, revisions.last, () if present else SUPPORTING_DIRECTORIES)
    log = await ChangeLog.read(request, "", keys, session, present, window)
    filters = await _filters(log, names, namespaces)
    undo = await _plan(log, revisions, filters)
    if await log.look_for_earlier((*undo.edits, *undo.pruning.unknown)):
        undo = await _plan(log, revisions, filters)
    is_narrowed = bool(names or namespaces)
    if is_narrowed and not (undo.targets or undo.created):
        raise UsageError(f"revisions {revisions} did not change any matching object")
    # The plan also reads what the objects need, such as their namespaces, CRDs and volumes.
    revision = revisions.first - 1
    values = await log.values_at(revision)
    for note in log.notes:
        session.warn(note)
    description = f"the state before revisions {revisions}"
    unverified = log.earlier.unverified_origins(undo.edits)
    perishable = None
    if path and present and present.facts.compacted_revision < revisions.first and not request.backup:
        kube_system = bytes(values.get(log.writes.prefix + b"namespaces/kube-system", b""))
        target = kept_path(session.inventory.cluster, f"undo {revisions}", kube_system)
        written = {*undo.targets, *undo.left.get(LeftBecause.NOT_SELECTED, ())}
        # A label selector narrows only the plan, and an object that the action has created has no earlier value.
        written &= {parse_key(log.writes.prefix, key) for key in (*values, *undo.earlier)}
        perishable = Perishable(path, target, lambda _: written, is_of_moment=False)
    snapshot = write_objects({**values, **undo.earlier}, revision, description, session.new_spool())
    return snapshot, undo, unverified, perishable


def check_unverified(
    origins: Mapping[ObjectKey, str], plan: RecoveryPlan, overrides: Sequence[str], session: Session, *, dry_run: bool
) -> None:
    """Raise RefusedError if the plan relies on unverified values that the operator has not accepted."""
    used = [item.key for item in plan.items if item.action not in _SKIPPED]
    doubts = describe_unverified({key: origins[key] for key in used if key in origins})
    if doubts and not dry_run and UNVERIFIED_OVERRIDE not in overrides:
        message = f"{'; '.join(doubts)}. Review the plan with --dry-run, or accept the value"
        raise RefusedError(message, suggest_retry(override=(*overrides, UNVERIFIED_OVERRIDE)))
    for doubt in doubts:
        session.warn(doubt)


async def _filters(log: ChangeLog, names: Sequence[str], namespaces: Sequence[str]) -> list[ChangeFilter]:
    filters = []
    for word in names or ("",):
        kinds, _, name = word.partition("/")
        resources = await log.resolve_kinds(kinds) if kinds else ()
        filters += [ChangeFilter(resources, name, namespace) for namespace in namespaces or ("",)]
    return filters


async def _plan(log: ChangeLog, revisions: RevisionRange, filters: Sequence[ChangeFilter]) -> Undo:
    edits = await log.edits_from(context_start(log.writes.log, revisions))
    with interruptible():
        return plan_undo(list(edits), revisions, log.writes.log, log.reader, lambda key: _is_selected(key, filters))


def _is_selected(key: ObjectKey, filters: Sequence[ChangeFilter]) -> bool:
    return any(wanted.selects(key, ChangeVerb.UPDATED) for wanted in filters)

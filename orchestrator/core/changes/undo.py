"""Decide which objects `recover --undo` reverts, and to which state."""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from orchestrator.core.changes.actions import Action, ActionFinder
from orchestrator.core.changes.changes import ChangeVerb
from orchestrator.core.changes.edits import Edit, ObjectReader, by_object
from orchestrator.core.changes.inference import InferredLog
from orchestrator.core.changes.neighbours import Neighbour, find_neighbours, is_near
from orchestrator.core.changes.origin import AuthorKind
from orchestrator.core.changes.other_parts import OtherPart, find_other_parts
from orchestrator.core.changes.pruning import Pruning, find_pruning
from orchestrator.core.changes.reconstruction import LOST_VALUE
from orchestrator.core.changes.revisions import RevisionRange
from orchestrator.core.changes.undo_scope import LeftBecause, sort_writes
from orchestrator.core.objects.compare import has_same_content
from orchestrator.core.objects.created import CreatedObject
from orchestrator.core.objects.derived import USUALLY_DERIVED
from orchestrator.core.objects.resource_names import LabelSelector
from orchestrator.core.objects.revert import ObjectToRevert, Step
from orchestrator.errors import RefusedError, suggest_variant
from orchestrator.kubernetes.registry import ObjectKey

_LIST_ACTIONS = suggest_variant("changes", namespace=None)
"""The suggested command keeps `--snapshot`, which supplies the earlier values."""


@dataclass(frozen=True, slots=True)
class Undo:
    """What an undo does with each write in a range.

    Attributes:
        earlier: By etcd key, the value before the action, or ``LOST_VALUE``.
        targets: The objects that the action deleted or changed.
        left: The number of each object's writes that are not reverted, by reason.
        doubtful: For each target that may not belong to the action, the revisions that undo it.
        edits: The writes of the targets and of the created objects.
        unclassified: The targets that a controller may have written.
    """

    earlier: Mapping[bytes, bytes]
    targets: Mapping[ObjectKey, ObjectToRevert]
    created: tuple[CreatedObject, ...]
    left: Mapping[LeftBecause, Counter[ObjectKey]]
    doubtful: Mapping[ObjectKey, RevisionRange]
    neighbours: tuple[Neighbour, ...]
    edits: tuple[Edit, ...]
    other_parts: tuple[OtherPart, ...]
    pruning: Pruning
    unclassified: tuple[ObjectKey, ...]


def plan_undo(
    edits: Sequence[Edit],
    revisions: RevisionRange,
    log: InferredLog,
    reader: ObjectReader,
    selects: Callable[[ObjectKey], bool] = lambda _: True,
) -> Undo:
    """Plan the undo from the edits in and around the range. Raises RefusedError if no person or tool wrote in it."""
    if not log.first_revision <= revisions.first <= revisions.last <= log.last_revision:
        raise RefusedError(
            f"revisions {revisions} are outside the WAL, which covers {log.first_revision} to {log.last_revision}",
            _LIST_ACTIONS,
        )
    actions = [action for action in ActionFinder().add_all(edits).actions if action.edits]
    scope = sort_writes(edits, actions, revisions, reader, selects)
    if not scope.own and LeftBecause.NOT_SELECTED not in scope.left:
        raise RefusedError(f"revisions {revisions} contain only writes by controllers", _LIST_ACTIONS)
    latest = {edit.key: edit for edit in edits if not edit.is_by_controller}
    previous = {edit.key: edit for edit in edits if edit.revision < revisions.first}
    others = by_object(scope.doubtful)
    doubtful = {key: RevisionRange(writes[0].revision, writes[-1].revision) for key, writes in others.items()}
    earlier: dict[bytes, bytes] = {}
    targets: dict[ObjectKey, ObjectToRevert] = {}
    created: list[CreatedObject] = []
    own = by_object(scope.own)
    direct = {id(edit) for action in actions for edit in action.edits}
    for key, writes in (own | others).items():
        first = writes[0]
        last = writes[-1]
        later = _describe_later_edit(last, latest.get(key), reader)
        if reason := _reason_to_leave(writes):
            scope.leave(reason, *writes)
        elif first.verb is not ChangeVerb.CREATED:
            steps = () if last.verb.is_deletion else _steps(writes, reader)
            is_known = steps is not None or reader.read(first.old, first.write.key) is None  # then the plan says why
            earlier[first.write.key] = first.old if first.old and is_known else LOST_VALUE
            verb = "deleted" if last.verb.is_deletion else "changed"
            doubt = f"{verb} at revision {first.revision}, perhaps by someone else" if key in doubtful else ""
            targets[key] = ObjectToRevert(last.verb.is_deletion, steps or (), later, doubt, id(last) in direct)
        else:
            objection = later or _describe_predecessor(first, previous.get(key))
            created.append(CreatedObject(key, reader.read(last.write.value, last.write.key), objection))
    return Undo(
        earlier,
        targets,
        tuple(created),
        scope.left,
        doubtful,
        neighbours=tuple(find_neighbours(scope.own, actions, revisions, selects)),
        edits=(*scope.own, *scope.doubtful),
        other_parts=find_other_parts(scope.own, edits, actions, revisions, reader, selects),
        pruning=find_pruning(scope.own, edits, actions, reader),
        unclassified=tuple(key for key in _unclassified(scope.own, actions) if key in targets),
    )


def _unclassified(own: Sequence[Edit], actions: Sequence[Action]) -> Collection[ObjectKey]:
    unclassified = [action for action in actions if action.is_unclassified]
    ids = {id(edit) for action in unclassified for edit in action.edits}
    listed = (edit for edit in own if id(edit) in ids)
    return dict.fromkeys(edit.key for edit in listed if edit.origin is AuthorKind.UNCLASSIFIED)


def narrow_by_labels(undo: Undo, planned: Collection[ObjectKey], matches: LabelSelector) -> Undo:
    """Count the writes that a label selector has left out. ``planned`` has the targets that it selects."""
    created = tuple(one for one in undo.created if _may_match(one, matches))
    dropped = {*undo.targets, *(one.key for one in undo.created)} - {*planned, *(one.key for one in created)}
    counts = Counter(edit.key for edit in undo.edits if edit.key in dropped)
    counts.update(undo.left.get(LeftBecause.NOT_SELECTED))
    return replace(undo, created=created, left={**undo.left, LeftBecause.NOT_SELECTED: counts})


def _may_match(created: CreatedObject, matches: LabelSelector) -> bool:
    return not created.value or matches(created.value["metadata"].get("labels") or {})


def _reason_to_leave(writes: Sequence[Edit]) -> LeftBecause | None:
    """Return why the action's own writes of an object need no undo."""
    first = writes[0]
    key = first.key
    if first.verb is ChangeVerb.CREATED:
        return LeftBecause.TEMPORARY if writes[-1].verb.is_deletion else None
    creates_hook = any(edit.is_hook and edit.verb is ChangeVerb.CREATED for edit in writes)
    if creates_hook and key.resource in ("jobs", "pods"):
        return LeftBecause.HOOK
    is_lost = first.lacks_old and first.verb.is_deletion
    # Only the live cluster can tell whether a controller will recreate the other objects.
    is_clusters_own = first.is_by_controller and key.resource not in USUALLY_DERIVED
    return LeftBecause.CONTROLLER if is_lost and is_clusters_own else None


def _steps(writes: Sequence[Edit], reader: ObjectReader) -> tuple[Step, ...] | None:
    """Return None if a value is unknown. A deletion and the creation after it are one step."""
    steps = []
    old = None
    for edit in writes:
        if edit.verb is not ChangeVerb.CREATED:
            old = reader.read(edit.old, edit.write.key)
        if not edit.verb.is_deletion:
            new = reader.read(edit.write.value, edit.write.key)
            if old is None or new is None:
                return None
            steps.append((old, new))
    return tuple(steps)


def _describe_predecessor(creation: Edit, deletion: Edit | None) -> str:
    if deletion is None or creation.is_hook or not is_near(deletion, creation):
        return ""
    return f"it replaces the object that was deleted at revision {deletion.revision}"


def _describe_later_edit(last: Edit, latest: Edit | None, reader: ObjectReader) -> str:
    """Say who changed the object after the action, unless the later changes cancel out."""
    if latest is None or latest.revision <= last.revision:
        return ""
    if last.verb.is_deletion or latest.verb.is_deletion:
        is_same = last.verb.is_deletion and latest.verb.is_deletion
    else:
        values = reader.read(last.write.value, last.write.key), reader.read(latest.write.value, last.write.key)
        is_same = has_same_content(*values)
    author = f" by {latest.author.name}" if latest.author.name else ""
    verb = "deleted" if latest.verb.is_deletion else latest.verb
    return "" if is_same else f"{verb} later, at revision {latest.revision}{author}"

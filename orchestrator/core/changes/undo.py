"""Decide what `recover --undo` returns to which state."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from orchestrator.core.changes.actions import HELM_WAIT_S, Action, ActionFinder
from orchestrator.core.changes.changes import ChangeVerb
from orchestrator.core.changes.edits import Edit, ObjectReader
from orchestrator.core.changes.helm import VERB_BY_STATUS
from orchestrator.core.changes.inference import InferredLog
from orchestrator.core.changes.reconstruction import LOST_VALUE
from orchestrator.core.changes.undo_scope import LeftBecause, sort_writes
from orchestrator.core.objects.compare import has_same_content
from orchestrator.core.objects.created import CreatedObject
from orchestrator.core.objects.derived import USUALLY_DERIVED
from orchestrator.core.objects.resource_names import LabelSelector, kubectl_name
from orchestrator.core.objects.revert import Step, UndoTarget
from orchestrator.errors import RefusedError, UsageError, suggest_command
from orchestrator.kubernetes.registry import ObjectKey

_NEAR_S = 60.0
"""An action on the same objects within this time may be a part of the same command."""
_NEAR_REVISIONS = 200
"""The same, for a WAL without times."""


class RevisionRange(NamedTuple):
    first: int
    last: int

    def __str__(self) -> str:
        return f"{self.first}-{self.last}"


def parse_range(text: str) -> RevisionRange:
    """Parse `FIRST-LAST`, or one revision. Raises UsageError."""
    match = re.fullmatch(r"([0-9]{1,18})(?:\s*[-\u2013]\s*([0-9]{1,18}))?", text.strip())
    if not match or not 0 < int(match[1]) <= int(match[2] or match[1]):
        raise UsageError(f"invalid revisions {text!r} (expected FIRST-LAST as `changes` prints them: 48213-48220)")
    return RevisionRange(int(match[1]), int(match[2] or match[1]))


class Neighbour(NamedTuple):
    """An adjacent action on the same ``subject``.

    Attributes:
        is_needed: Whether the undo alone would end within one command.
        between: The other objects that people have written in the ``joint`` range.
    """

    revisions: RevisionRange
    joint: RevisionRange
    subject: str
    is_needed: bool
    between: tuple[ObjectKey, ...]


@dataclass(frozen=True, slots=True)
class Undo:
    """What becomes of every write in a range.

    Attributes:
        earlier: By etcd key, the value before the action, or ``LOST_VALUE``.
        targets: The objects that the action deleted or changed.
        left: The number of writes of each object that stay, by the reason.
        doubtful: The revisions that undo each target that is in doubt.
        edits: The writes of the targets and of the created objects.
    """

    earlier: Mapping[bytes, bytes]
    targets: Mapping[ObjectKey, UndoTarget]
    created: tuple[CreatedObject, ...]
    left: Mapping[LeftBecause, Counter[ObjectKey]]
    doubtful: Mapping[ObjectKey, RevisionRange]
    neighbours: tuple[Neighbour, ...]
    edits: tuple[Edit, ...]


def context_start(log: InferredLog, revisions: RevisionRange) -> int:
    """Return the revision from which on ``plan_undo`` needs the edits, to see the action before this one."""
    time_s = log.clock.time_at(revisions.first)
    if time_s is None:
        return revisions.first - _NEAR_REVISIONS
    near = (write.revision for write in log.writes() if (write.until_s or time_s) >= time_s - _NEAR_S)
    return min(next(near, revisions.first), revisions.first)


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
            f"revisions {revisions} are outside the WAL, which has {log.first_revision} to {log.last_revision}",
            suggest_command("changes"),
        )
    actions = [action for action in ActionFinder().add_all(edits).actions if action.edits]
    scope = sort_writes(edits, actions, revisions, reader, selects)
    if not scope.own and LeftBecause.NOT_SELECTED not in scope.left:
        raise RefusedError(f"only controllers wrote in revisions {revisions}", suggest_command("changes"))
    latest = {edit.key: edit for edit in edits if not edit.is_by_controller}
    previous = {edit.key: edit for edit in edits if edit.revision < revisions.first}
    others = _by_object(scope.doubtful)
    doubtful = {key: RevisionRange(writes[0].revision, writes[-1].revision) for key, writes in others.items()}
    earlier: dict[bytes, bytes] = {}
    targets: dict[ObjectKey, UndoTarget] = {}
    created: list[CreatedObject] = []
    own = _by_object(scope.own)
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
            targets[key] = UndoTarget(last.verb.is_deletion, steps or (), later, doubt, id(last) in direct)
        else:
            objection = later or _describe_predecessor(first, previous.get(key))
            created.append(CreatedObject(key, reader.read(last.write.value, last.write.key), objection))
    neighbours = tuple(_find_neighbours(scope.own, actions, revisions, selects))
    return Undo(earlier, targets, tuple(created), scope.left, doubtful, neighbours, (*scope.own, *scope.doubtful))


def narrow_by_labels(undo: Undo, planned: Collection[ObjectKey], matches: LabelSelector) -> Undo:
    """Count the writes that a label selector has left out. ``planned`` has the targets that it selects."""
    created = tuple(one for one in undo.created if not one.value or matches(one.value["metadata"].get("labels") or {}))
    dropped = {*undo.targets, *(one.key for one in undo.created)} - {*planned, *(one.key for one in created)}
    counts = Counter(edit.key for edit in undo.edits if edit.key in dropped)
    counts.update(undo.left.get(LeftBecause.NOT_SELECTED))
    return replace(undo, created=created, left={**undo.left, LeftBecause.NOT_SELECTED: counts})


def _by_object(edits: Sequence[Edit]) -> dict[ObjectKey, list[Edit]]:
    writes = defaultdict(list)
    for edit in edits:
        writes[edit.key].append(edit)
    return writes


def _reason_to_leave(writes: Sequence[Edit]) -> LeftBecause | None:
    """Return why the action's own writes of an object need no undo."""
    first = writes[0]
    key = first.key
    if first.verb is ChangeVerb.CREATED:
        return LeftBecause.TEMPORARY if writes[-1].verb.is_deletion else None
    if key.resource in ("jobs", "pods") and any(edit.is_hook and edit.verb is ChangeVerb.CREATED for edit in writes):
        return LeftBecause.HOOK
    is_lost = first.lacks_old and first.verb.is_deletion
    # Only the live cluster can tell whether something derives the others again.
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


def _find_neighbours(
    own: Sequence[Edit], actions: Sequence[Action], revisions: RevisionRange, selects: Callable[[ObjectKey], bool]
) -> Iterator[Neighbour]:
    """Yield the nearest action on the same objects or release on each side of the range."""
    if not own:
        return
    own_ids = set(map(id, own))
    keys = {edit.key for edit in own}
    releases = {edit.release for edit in own if edit.release}
    action_of = {id(edit): action for action in actions for edit in action.edits}
    related = [edit for action in actions for edit in action.edits if edit.key in keys or edit.release in releases]
    related.sort(key=lambda edit: edit.revision)

    def neighbour(edit: Edit, *, is_needed: bool = False) -> Neighbour:
        action = action_of[id(edit)]
        first, last = (end.revision for end in action.span)
        if edit.revision < revisions.first:
            span = RevisionRange(first, min(last, revisions.first - 1))
        else:
            span = RevisionRange(max(first, revisions.last + 1), last)
        joint = RevisionRange(min(span.first, revisions.first), max(span.last, revisions.last))
        written = {one.key for other in actions for one in other.edits if joint.first <= one.revision <= joint.last}
        between = sorted(filter(selects, written - keys - action.keys))
        return Neighbour(span, joint, _subject(edit), is_needed, tuple(between))

    before = [edit for edit in related if edit.revision < revisions.first]
    after = [edit for edit in related if edit.revision > revisions.last and id(edit) not in own_ids]
    begins_helm_command = any(id(action.helm_record) in own_ids for action in actions)
    if not begins_helm_command and (beginning := _beginning_of_command(own, before)):
        yield neighbour(beginning, is_needed=True)
    elif before and _is_near(before[-1], own[0]):
        yield neighbour(before[-1])
    if after and _is_near(own[-1], after[0]):
        yield neighbour(after[0])


def _beginning_of_command(own: Sequence[Edit], before: Sequence[Edit]) -> Edit | None:
    """Return an earlier write that the range only completes, as in `kubectl replace --force` or a Helm command."""
    previous = {edit.key: edit for edit in before}
    beginnings = []
    for key, (first, *_) in _by_object(own).items():
        if (edit := previous.get(key)) and _is_near(edit, first, HELM_WAIT_S):
            is_replaced = edit.verb.is_deletion and first.author.name == "kubectl-replace"
            is_unfinished = not edit.verb.is_deletion and edit.release_status in VERB_BY_STATUS
            if is_replaced or is_unfinished:
                beginnings.append(edit)
    return min(beginnings, key=lambda edit: edit.revision, default=None)


def _is_near(earlier: Edit, later: Edit, seconds: float = _NEAR_S) -> bool:
    if earlier.write.time_s is None or later.write.time_s is None:
        return later.revision - earlier.revision <= _NEAR_REVISIONS
    return later.write.time_s - earlier.write.time_s <= seconds


def _subject(edit: Edit) -> str:
    return f"the release {'/'.join(edit.release)}" if edit.release else kubectl_name(edit.key)


def _describe_predecessor(creation: Edit, deletion: Edit | None) -> str:
    if deletion is None or creation.is_hook or not _is_near(deletion, creation):
        return ""
    return f"it replaces the one that was deleted at revision {deletion.revision}"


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

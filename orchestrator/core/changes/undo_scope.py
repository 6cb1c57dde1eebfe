"""Account for every write in the range of an undo.

The grouping into actions is a guess, so it never drops a write silently. A write is reverted, or left for a reason that
the write itself shows, or in doubt. A doubtful write is not reverted, and fails the undo while it has an effect.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from orchestrator.core.changes.actions import Action
from orchestrator.core.changes.changes import ROUTINE_RESOURCES, ChangeVerb
from orchestrator.core.changes.edits import Edit, ObjectReader
from orchestrator.core.objects.recovery import CRDS, NAMESPACES
from orchestrator.core.objects.skip_rules import recreating_owner
from orchestrator.kubernetes.registry import ObjectKey


class LeftBecause(StrEnum):
    OTHER_AUTHOR = "by others"
    NOT_SELECTED = "outside the selection"
    TEMPORARY = "to objects that came and went"
    HOOK = "to Helm's hooks, which have run"
    CONTROLLER = "by controllers"
    ROUTINE = "of status, leases and events"


@dataclass(slots=True)
class Scope:
    """The writes of a range. ``own`` also has the later deletions of what was in, or owned by, a deleted object."""

    own: list[Edit] = field(default_factory=list)
    doubtful: list[Edit] = field(default_factory=list)
    left: dict[LeftBecause, Counter[ObjectKey]] = field(default_factory=dict)

    def leave(self, reason: LeftBecause, *edits: Edit) -> None:
        self.left.setdefault(reason, Counter()).update(edit.key for edit in edits)


def sort_writes(
    edits: Sequence[Edit],
    actions: Sequence[Action],
    revisions: tuple[int, int],
    reader: ObjectReader,
    selects: Callable[[ObjectKey], bool],
) -> Scope:
    first, last = revisions
    in_range = (edit for edit in edits if first <= edit.revision <= last)
    inside = [edit for edit in in_range if not _is_routine(edit)]
    subject = _Subject(_listed_edits(inside, actions, revisions), reader)
    cascade = _Cascade()
    scope = Scope()
    for edit in (edit for edit in edits if edit.revision >= first):
        cause = None if _is_routine(edit) else cascade.cause_of(edit)
        cascade.forget_if_gone(edit)
        if edit.revision > last and cause is None:
            continue
        if _is_routine(edit):
            scope.leave(LeftBecause.ROUTINE, edit)
        elif cause is not None or subject.includes(edit):
            is_selected = cause or selects(edit.key)
            cascade.add(edit, is_selected=is_selected)
            if is_selected:
                scope.own.append(edit)
            else:
                scope.leave(LeftBecause.NOT_SELECTED, edit)
        elif reason := subject.reason_to_leave(edit):
            scope.leave(reason, edit)
        elif selects(edit.key):
            scope.doubtful.append(edit)
        else:
            scope.leave(LeftBecause.NOT_SELECTED, edit)
    return scope


def _is_routine(edit: Edit) -> bool:
    return not edit.is_substantial or edit.key.resource in ROUTINE_RESOURCES


def _listed_edits(inside: Sequence[Edit], actions: Sequence[Action], revisions: tuple[int, int]) -> list[Edit]:
    """Return the writes of the action or release that spans the range, or else all writes not made by controllers."""
    ids = set(map(id, inside))
    listed: list[Edit] = []
    at_ends: list[list[Edit]] = []
    for action in actions:
        edits = [edit for edit in action.edits if id(edit) in ids]
        listed += edits
        if any(edit.revision in revisions for edit in edits):
            at_ends.append(edits)
    if not listed:
        return list(filter(_may_be_by_person, inside))
    ends = [edit for edit in listed if edit.revision in revisions]
    has_both_ends = {edit.revision for edit in ends} == {*revisions}
    if has_both_ends and (len(at_ends) == 1 or _are_records_of_one_release(ends)):
        return [*edits for edits in at_ends]
    return listed


def _may_be_by_person(edit: Edit) -> bool:
    """Return whether a person, rather than its controller, may have deleted or trimmed an owned object."""
    return not edit.author.name and (bool(edit.owners) or edit.may_delete_handmade_object)


def _are_records_of_one_release(edits: Sequence[Edit]) -> bool:
    releases = {edit.release for edit in edits}
    return len(releases) == 1 and all(edit.release_status for edit in edits)


class _Subject:
    """What the listed writes have in common, which tells whether another write belongs to them."""

    def __init__(self, listed: Sequence[Edit], reader: ObjectReader) -> None:
        self._reader = reader
        self._ids = set(map(id, listed))
        self._keys = {edit.key for edit in listed}
        self._uids = {edit.uid for edit in listed}
        self._authors = {edit.author.name.lower() for edit in listed} - {""}
        self._releases = {edit.release for edit in listed if edit.release_status}
        self._deleted_from = {(edit.key.resource, edit.key.namespace) for edit in listed if edit.verb.is_deletion}

    def includes(self, edit: Edit) -> bool:
        if id(edit) in self._ids:
            return True
        if edit.author.name and edit.author.name.lower() not in self._authors:
            return False
        if edit.is_by_controller:  # `kubectl delete --all` also deletes the objects that have an owner
            return edit.verb.is_deletion and (edit.key.resource, edit.key.namespace) in self._deleted_from
        return edit.release in self._releases

    def reason_to_leave(self, edit: Edit) -> LeftBecause | None:
        """Return why a write does not belong to the action, or None if there is no evidence for that."""
        author = edit.author.name.lower()
        is_other_author = bool(author) and author not in self._authors
        someone = LeftBecause.CONTROLLER if edit.is_by_controller else LeftBecause.OTHER_AUTHOR
        if edit.verb is ChangeVerb.CREATED or is_other_author or edit.key in self._keys:
            return someone
        follows_owner = edit.verb is ChangeVerb.UPDATED and not self._uids.isdisjoint(edit.owners)
        if follows_owner and not author:
            return LeftBecause.CONTROLLER
        if edit.may_delete_handmade_object:
            return None
        old = self._reader.read(edit.old, edit.write.key, only_metadata=True)
        if edit.is_by_controller and not author:
            is_recreated = old and recreating_owner(edit.key.resource, old)
            may_stay_gone = edit.verb.is_deletion and edit.owners and not is_recreated
            return None if may_stay_gone else someone
        return someone if self._releases and old else None  # Helm marks every object of a release


@dataclass(slots=True)
class _Cascade:
    """The cascading deletions, each with whether the operator has selected it."""

    _containers: dict[ObjectKey, bool] = field(default_factory=dict)
    _uids: dict[str, bool] = field(default_factory=dict)

    def add(self, edit: Edit, *, is_selected: bool) -> None:
        if edit.verb is ChangeVerb.DELETING:
            self._containers[edit.key] = is_selected
        if edit.verb.is_deletion and edit.uid:
            self._uids[edit.uid] = is_selected

    def forget_if_gone(self, edit: Edit) -> None:
        if edit.verb is ChangeVerb.DELETED:
            self._containers.pop(edit.key, None)

    def cause_of(self, edit: Edit) -> bool | None:
        """Return whether the cause of a deletion is selected, or None if it has no cause among these."""
        parents = (ObjectKey(NAMESPACES, "", edit.key.namespace), ObjectKey(CRDS, "", edit.key.resource))
        causes = {*map(self._containers.get, parents), *map(self._uids.get, edit.owners)} - {None}
        return any(causes) if causes and edit.verb.is_deletion else None

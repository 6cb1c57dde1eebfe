"""Find the actions on the same objects just before and after the range of an undo."""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from orchestrator.core.changes.actions import HELM_WAIT_S, Action
from orchestrator.core.changes.changes import ChangeVerb
from orchestrator.core.changes.edits import Edit, by_object
from orchestrator.core.changes.helm import VERB_BY_STATUS
from orchestrator.core.changes.inference import InferredLog
from orchestrator.core.changes.revisions import RevisionRange
from orchestrator.core.objects.resource_names import kubectl_name
from orchestrator.kubernetes.registry import ObjectKey

_NEAR_S = 60.0
"""An action on the same objects within this time may be a part of the same command."""
_NEAR_REVISIONS = 200
"""The same, for a WAL without times."""


class Neighbour(NamedTuple):
    """An adjacent action on the same ``subject``.

    Attributes:
        is_needed: Whether the undo would revert only part of a command without this action.
        between: The other objects that people have written in the ``joint`` range.
        created: The objects whose creation the ``joint`` range adds. Its undo has no earlier state to revert them to.
    """

    revisions: RevisionRange
    joint: RevisionRange
    subject: str
    is_needed: bool
    between: tuple[ObjectKey, ...]
    created: tuple[ObjectKey, ...]


def context_start(log: InferredLog, revisions: RevisionRange) -> int:
    """Return the first revision that an undo must read to see the preceding action."""
    time_s = log.clock.time_at(revisions.first)
    if time_s is None:
        return revisions.first - _NEAR_REVISIONS
    for write in log.writes():
        if write.until_s is None or write.until_s >= time_s - _NEAR_S:
            return min(write.revision, revisions.first)
    return revisions.first


def find_neighbours(
    own: Sequence[Edit], actions: Sequence[Action], revisions: RevisionRange, selects: Callable[[ObjectKey], bool]
) -> Iterator[Neighbour]:
    """Yield the nearest action on the same objects or release on each side of the range."""
    if not own:
        return
    own_ids = set(map(id, own))
    keys = {edit.key for edit in own}
    subjects = keys | {edit.release for edit in own if edit.release}
    action_of = {id(edit): action for action in actions for edit in action.edits}
    listed = [*action.edits for action in actions]
    listed.sort(key=lambda edit: edit.revision)

    def neighbour(edit: Edit, *, is_needed: bool = False) -> Neighbour:
        action = action_of[id(edit)]
        first, last = (end.revision for end in action.span)
        if edit.revision < revisions.first:
            span = RevisionRange(first, min(last, revisions.first - 1))
        else:
            span = RevisionRange(max(first, revisions.last + 1), last)
        joint = RevisionRange(min(span.first, revisions.first), max(span.last, revisions.last))
        written = by_object(one for one in listed if joint.covers(one.revision))
        between = sorted(filter(selects, written.keys() - keys - action.keys))
        added = [writes[0] for writes in written.values() if not revisions.covers(writes[0].revision)]
        created = [one.key for one in added if one.verb is ChangeVerb.CREATED]
        return Neighbour(span, joint, _subject(edit), is_needed, tuple(between), tuple(filter(selects, created)))

    others = [edit for edit in listed if id(edit) not in own_ids]
    related = [edit for edit in others if not subjects.isdisjoint((edit.key, edit.release))]
    before = [edit for edit in related if edit.revision < revisions.first]
    after = [edit for edit in related if edit.revision > revisions.last]
    begins_helm_command = any(id(action.helm_record) in own_ids for action in actions)
    if not begins_helm_command and (beginning := _beginning_of_command(own, before)):
        yield neighbour(beginning, is_needed=True)
    elif before and is_near(before[-1], own[0]):
        yield neighbour(before[-1])
    if after and is_near(own[-1], after[0]):
        yield neighbour(after[0])


def _beginning_of_command(own: Sequence[Edit], before: Sequence[Edit]) -> Edit | None:
    """Return an earlier write that the range only completes, as in `kubectl replace --force` or a Helm command."""
    previous = {edit.key: edit for edit in before}
    beginnings = []
    for key, (first, *_) in by_object(own).items():
        if (edit := previous.get(key)) and is_near(edit, first, HELM_WAIT_S):
            is_replaced = edit.verb.is_deletion and first.author.name == "kubectl-replace"
            is_unfinished = not edit.verb.is_deletion and edit.release_status in VERB_BY_STATUS
            if is_replaced or is_unfinished:
                beginnings.append(edit)
    return min(beginnings, key=lambda edit: edit.revision, default=None)


def is_near(earlier: Edit, later: Edit, seconds: float = _NEAR_S) -> bool:
    if earlier.write.time_s is None or later.write.time_s is None:
        return later.revision - earlier.revision <= _NEAR_REVISIONS
    return later.write.time_s - earlier.write.time_s <= seconds


def _subject(edit: Edit) -> str:
    return f"the release {'/'.join(edit.release)}" if edit.release else kubectl_name(edit.key)

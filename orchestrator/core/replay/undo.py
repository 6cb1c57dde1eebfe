"""Decide what `recover --undo` returns to which state."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from orchestrator.core.objects.compare import UndoTarget, has_same_content
from orchestrator.core.replay.actions import Action, ActionFinder
from orchestrator.core.replay.changes import ChangeVerb
from orchestrator.core.replay.edits import Edit, ObjectReader
from orchestrator.core.replay.inference import InferredLog
from orchestrator.core.replay.reconstruction import LOST_VALUE
from orchestrator.errors import RefusedError, UsageError, suggest_command
from orchestrator.kubernetes.registry import ObjectKey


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


@dataclass(frozen=True, slots=True)
class Undo:
    """The objects of an action.

    Attributes:
        earlier: By etcd key, the value before the action, or ``LOST_VALUE``.
        targets: The objects that the action deleted or changed.
        created: The objects that the action created, and that still exist.
    """

    earlier: Mapping[bytes, bytes]
    targets: Mapping[ObjectKey, UndoTarget]
    created: tuple[ObjectKey, ...]


def plan_undo(found: ActionFinder, revisions: RevisionRange, log: InferredLog, reader: ObjectReader) -> Undo:
    """Plan the undo from the actions since the first revision. Raises RefusedError if there is none in the range."""
    if not log.first_revision <= revisions.first <= revisions.last <= log.last_revision:
        raise RefusedError(
            f"revisions {revisions} are outside the WAL, which has {log.first_revision} to {log.last_revision}",
            suggest_command("changes"),
        )
    edits: dict[ObjectKey, list[Edit]] = {}
    for action in _actions_in(found.actions, revisions):
        own = [edit for edit in action.edits if edit.revision <= revisions.last]
        for edit in (*own, *_consequences_of(own, action)):
            edits.setdefault(edit.key, []).append(edit)
    if not edits:
        raise RefusedError(f"only controllers wrote in revisions {revisions}", suggest_command("changes"))
    earlier, targets, created = {}, {}, []
    for key, writes in edits.items():
        writes.sort(key=lambda edit: edit.revision)
        first, last = writes[0], writes[-1]
        if first.verb is ChangeVerb.CREATED:
            created += [key] if found.last_values[key] is not None and not last.verb.is_deletion else []
        elif first.old is not None or not first.is_by_controller:  # a controller makes its own objects again
            earlier[first.write.key] = first.old or LOST_VALUE
            latest = None if last.verb.is_deletion else reader.read(found.last_values[key], last.write.key)
            later = _describe_later_edit(last, found.last_edits.get(key), reader)
            targets[key] = UndoTarget(last.verb.is_deletion, latest, log.last_revision, later)
    return Undo(earlier, targets, tuple(created))


def _actions_in(actions: list[Action], revisions: RevisionRange) -> list[Action]:
    """Return the action with exactly these revisions, without others that ran beside it; or else all in the range."""
    inside = [action for action in actions if action.edits and action.edits[0].revision <= revisions.last]
    exact = [action for action in inside if {*revisions} <= {edit.revision for edit in action.edits}]
    return exact or inside


def _consequences_of(edits: list[Edit], action: Action) -> list[Edit]:
    """Return the consequences of these edits alone, because the action may have gone on after it was listed."""
    if len(edits) == len(action.edits):
        return action.consequences
    names = {edit.key.name for edit in edits if edit.verb.is_deletion and not edit.key.namespace}
    uids, chosen = {edit.uid for edit in edits}, []
    for edit in action.consequences:
        if names & {edit.key.namespace, edit.key.resource} or uids & {*edit.owners}:
            uids.add(edit.uid)
            chosen.append(edit)
    return chosen


def _describe_later_edit(last: Edit, latest: Edit | None, reader: ObjectReader) -> str:
    """Say who changed the object after the action. Later changes that cancel out are no conflict."""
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

"""Find the actions that may be the rest of the command that is undone.

The WAL does not say where a command ends. `kubectl apply --prune` looks exactly like an apply that is followed by a
deliberate deletion. So an action with the same cause is not undone unasked, but the undo ends with its command.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from orchestrator.core.changes.actions import Action
from orchestrator.core.changes.changes import ChangeVerb
from orchestrator.core.changes.edits import Edit, ObjectReader
from orchestrator.core.changes.neighbours import is_near
from orchestrator.core.changes.revisions import RevisionRange
from orchestrator.core.objects.authors import managers_of
from orchestrator.core.objects.compare import has_same_content
from orchestrator.kubernetes.registry import ObjectKey

_MOMENT_S = 10.0
"""A command may write nothing for this long: it skips unchanged objects, or lists what it has to prune."""
_MAX_PARTS = 5
"""On each side. A busy tool never stops, and the undo of a part names the next ones."""

Writes = Sequence[Edit]


class OtherPart(NamedTuple):
    """``keys`` has the objects that are not back yet."""

    revisions: RevisionRange
    is_deletion: bool
    keys: tuple[ObjectKey, ...]


def find_other_parts(
    own: Writes,
    edits: Writes,
    actions: Sequence[Action],
    revisions: RevisionRange,
    reader: ObjectReader,
    selects: Callable[[ObjectKey], bool],
) -> tuple[OtherPart, ...]:
    """Return the parts that still have an effect, newest first."""
    inside = [edit for edit in own if revisions.covers(edit.revision)]
    if not inside or any(edit.release_status for edit in inside):  # Helm records where its commands begin and end
        return ()
    before = []
    after = []
    for action in actions:
        if action.helm_record is None:
            before.append([edit for edit in action.edits if edit.revision < revisions.first])
            after.append([edit for edit in action.edits if edit.revision > revisions.last])
    latest = {edit.key: edit for edit in edits if edit.is_substantial}

    def lasting_part(writes: Writes) -> OtherPart | None:
        lasting = [edit.key for edit in writes if not _is_undone(edit, latest[edit.key], reader)]
        keys = tuple(filter(selects, dict.fromkeys(lasting)))
        span = RevisionRange(writes[0].revision, writes[-1].revision)
        return OtherPart(span, _only_deletes(writes), keys) if keys else None

    parts: list[OtherPart] = []
    for side in (reversed(before), after):
        chain = map(lasting_part, _chain(inside, side, reader))
        parts += islice(filter(None, chain), _MAX_PARTS)
    return tuple(sorted(parts, reverse=True))


def _chain(start: Writes, candidates: Iterable[Writes], reader: ObjectReader) -> Iterator[Writes]:
    """Go from part to part, away from the range: a long command may have been interrupted many times."""
    keys = {edit.key for edit in start}
    nearest = start
    for writes in filter(None, candidates):
        earlier, later = sorted((nearest, writes), key=lambda part: part[0].revision)
        if not is_near(earlier[-1], later[0], _MOMENT_S):
            continue
        is_repeat = any(edit.key in keys for edit in writes)  # one command writes each object once
        if not is_repeat and _have_same_cause(earlier, later, reader):
            keys.update(edit.key for edit in writes)
            nearest = writes
            yield writes


def _have_same_cause(earlier: Writes, later: Writes, reader: ObjectReader) -> bool:
    if earlier[-1].verb.is_deletion and later[0].verb.is_deletion:
        return True
    if not _authors(earlier).isdisjoint(_authors(later)):
        return True
    return _is_removal_by(_authors(earlier), later, reader) or _is_removal_by(_authors(later), earlier, reader)


def _authors(writes: Writes) -> set[str]:
    return {edit.author.name for edit in writes if not edit.verb.is_deletion}


def _is_removal_by(tools: set[str], writes: Writes, reader: ObjectReader) -> bool:
    """Return whether the tools may have pruned these objects or fields. They prune only what they have applied."""
    if not any(tools) or any(_authors(writes)):
        return False
    values = (reader.read(edit.old, edit.write.key, only_metadata=True) for edit in writes)
    return any(value is None or tools & managers_of(value) for value in values)


def _only_deletes(writes: Writes) -> bool:
    return all(edit.verb.is_deletion for edit in writes)


def _is_undone(edit: Edit, latest: Edit, reader: ObjectReader) -> bool:
    if edit.verb is ChangeVerb.CREATED:
        return latest.verb.is_deletion
    if edit.verb.is_deletion:
        return not latest.verb.is_deletion
    if latest is edit:
        return False
    return has_same_content(reader.read(edit.old, edit.write.key), reader.read(latest.write.value, edit.write.key))

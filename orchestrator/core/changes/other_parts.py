"""Find the actions that may be the rest of the command that is undone.

The WAL does not say where a command ends. `kubectl apply --prune` looks exactly like an apply that is followed by a
deliberate deletion. So an action with the same cause is not undone automatically: the result suggests its undo.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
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
"""A command may pause for this long: it skips unchanged objects, or lists what it has to prune."""
_MAX_PARTS = 5
"""The maximum on each side of the range. A busy tool never stops, and undoing a part lists the next parts."""

Writes = Sequence[Edit]


class OtherPart(NamedTuple):
    """``keys`` has the objects that have not been reverted yet."""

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
        lasting = [edit.key for edit in writes if not _needs_no_undo(edit, latest[edit.key], reader)]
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
        if not is_near(earlier[-1], later[0], _MOMENT_S) or not _have_same_cause(start, writes, reader):
            continue
        if any(edit.key in keys for edit in writes):  # one command writes each object once
            continue
        keys.update(edit.key for edit in writes)
        nearest = writes
        yield writes


def _have_same_cause(one: Writes, other: Writes, reader: ObjectReader) -> bool:
    if not _causes(one).isdisjoint(_causes(other)):
        return True
    return _is_pruned_by(one, other, reader) or _is_pruned_by(other, one, reader)


def _causes(writes: Writes) -> set[Hashable]:
    """Return the authors. A write that only removes something has no author, so its effect identifies it."""
    causes: set[Hashable] = set()
    for edit in writes:
        if edit.verb.is_deletion:
            causes.add(ChangeVerb.DELETED)
        else:
            causes.add(edit.author.name or (edit.verb, edit.key.resource))
    return causes


def _is_pruned_by(removals: Writes, applied: Writes, reader: ObjectReader) -> bool:
    """Return whether a tool may have removed these objects or fields. It prunes only what it has applied."""
    tools = {edit.author.name for edit in applied if _can_prune(edit.author.name)}
    if not tools:
        return False
    if any(edit.author.name or edit.verb is ChangeVerb.CREATED for edit in removals):
        return False
    values = (reader.read(edit.old, edit.write.key, only_metadata=True) for edit in removals)
    return any(value is None or tools & managers_of(value) for value in values)


def _can_prune(tool: str) -> bool:
    if tool.startswith("kubectl-"):  # a server-side apply writes as plain `kubectl`
        return tool.endswith("-apply")
    return tool not in ("", "orchestrator")


def _only_deletes(writes: Writes) -> bool:
    return all(edit.verb.is_deletion for edit in writes)


def _needs_no_undo(edit: Edit, latest: Edit, reader: ObjectReader) -> bool:
    if edit.verb is ChangeVerb.CREATED:  # a creation does not remove anything
        return True
    if edit.verb.is_deletion:
        return not latest.verb.is_deletion
    if latest is edit:
        return False
    return has_same_content(reader.read(edit.old, edit.write.key), reader.read(latest.write.value, edit.write.key))

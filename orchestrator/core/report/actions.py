"""The actions in a WAL, as text and as JSON. A Secret's values appear only on request."""

from __future__ import annotations

import difflib
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from orchestrator.core.objects.differences import HIDDEN_VALUE, FieldChange, diff_for_reading, without_bookkeeping
from orchestrator.core.objects.recovery import CRDS, NAMESPACES
from orchestrator.core.objects.resource_names import singular_name
from orchestrator.core.objects.sanitize import LAST_APPLIED_ANNOTATION
from orchestrator.core.replay.actions import Action
from orchestrator.core.replay.changes import ChangeVerb
from orchestrator.core.replay.clocks import MAX_PAUSE_S
from orchestrator.core.replay.edits import Edit, Object, ObjectReader
from orchestrator.core.report.changes import ActionChange, ActionEntry
from orchestrator.core.text import format_utc, pluralize
from orchestrator.errors import Render, render_nothing, suggest_command
from orchestrator.kubernetes.fields import encryption_key_name
from orchestrator.kubernetes.registry import ObjectKey

Json = Any

NO_EARLIER_VALUE = "the earlier value is unknown"
_MARKS = {ChangeVerb.CREATED: "+", ChangeVerb.UPDATED: "~", ChangeVerb.DELETING: "-", ChangeVerb.DELETED: "-"}
_MAX_CHANGES, _MAX_FIELDS, _MAX_VALUE_LENGTH = 20, 5, 60
_HIDDEN_CHANGED_VALUE = "(hidden, changed)"


@dataclass(frozen=True, slots=True)
class ActionFormat:
    """How to describe actions.

    Attributes:
        write_yaml: If given, each change has a diff of the whole object.
        is_brief: Whether to describe only the first changes of a long action.
    """

    reader: ObjectReader
    render: Render = render_nothing
    show_secrets: bool = False
    write_yaml: Callable[[Any], str] | None = None
    is_brief: bool = False

    def entry(self, action: Action, listed: Sequence[Edit]) -> ActionEntry:
        first, last = action.span
        time_s = first.author.time_s or first.write.time_s
        until_s = first.author.time_s or first.write.until_s
        undo = suggest_command("recover", undo=f"{first.revision}-{last.revision}")
        own = set(map(id, action.edits))
        described = listed[:_MAX_CHANGES] if self.is_brief else listed
        return ActionEntry(
            first_revision=first.revision or None,
            last_revision=last.revision or None,
            time_utc=None if time_s is None else format_utc(time_s),
            latest_time_utc=format_utc(until_s) if time_s and until_s and until_s - time_s > MAX_PAUSE_S else None,
            author=action.author,
            changes=tuple(self._change(edit, action, is_own=id(edit) in own) for edit in described),
            omitted=len(listed) - len(described),
            other_changes=len(own - set(map(id, listed))),
            followed=action.followed,
            undo=self.render(undo) if action.edits and first.revision else "",
        )

    def _change(self, edit: Edit, action: Action, *, is_own: bool) -> ActionChange:
        etcd_key, stored = edit.write.key, None if edit.verb.is_deletion else edit.write.value
        old, new = self.reader.read(edit.old, etcd_key), self.reader.read(stored, etcd_key)
        note = NO_EARLIER_VALUE if edit.lacks_old else ""
        for value, decoded in ((edit.old, old), (stored, new)):
            if value and decoded is None:
                note = "encrypted at rest, and no key fits" if encryption_key_name(value) else "cannot be decoded"
        old, new = _for_reading(old), _for_reading(new)
        if edit.key.resource == "secrets" and not self.show_secrets:
            old, new = _hide_values(old, old), _hide_values(new, old or new)
        return ActionChange(
            revision=edit.revision or None,
            verb=edit.verb,
            **edit.key._asdict(),
            fields=tuple(diff_for_reading(old, new)) if old and new else (),
            note=note,
            objects=_count_contents(edit, action),
            is_by_controller=not is_own,
            diff=self._diff(old, new),
        )

    def _diff(self, old: Object | None, new: Object | None) -> tuple[str, ...]:
        if self.write_yaml is None:
            return ()
        before, after = (self.write_yaml(value).splitlines() if value else [] for value in (old, new))
        return tuple(difflib.unified_diff(before, after, lineterm=""))[2:]  # without the two file names


def _count_contents(edit: Edit, action: Action) -> int:
    if not edit.verb.is_deletion or edit.key.resource not in (NAMESPACES, CRDS):
        return 0
    keys = [other.key for other in action.consequences]
    return sum(edit.key.name == (key.namespace if edit.key.resource == NAMESPACES else key.resource) for key in keys)


def _for_reading(value: Object | None) -> dict[str, Json] | None:
    """Drop the status and what only repeats the change."""
    if value is None:
        return None
    shown = {name: part for name, part in without_bookkeeping(value).items() if name != "status"}
    if isinstance(annotations := shown["metadata"].pop("annotations", None), Mapping) and (
        others := {name: text for name, text in annotations.items() if name != LAST_APPLIED_ANNOTATION}
    ):
        shown["metadata"]["annotations"] = others
    return shown


def _hide_values(secret: Object | None, other: Object | None) -> dict[str, Json] | None:
    """Hide a Secret's data and annotations, and mark the values that differ from those of ``other``."""

    def hide(texts: Json, others: Json) -> Json:
        if not isinstance(texts, Mapping):
            return HIDDEN_VALUE
        others = others if isinstance(others, Mapping) else {}
        return {
            name: HIDDEN_VALUE if others.get(name, text) == text else _HIDDEN_CHANGED_VALUE
            for name, text in texts.items()
        }

    if secret is None or other is None:
        return None
    data = {part: hide(secret[part], other.get(part)) for part in ("data", "stringData") if secret.get(part)}
    metadata = dict(secret["metadata"])
    if "annotations" in metadata:
        metadata["annotations"] = hide(metadata["annotations"], other["metadata"].get("annotations"))
    return {**secret, **data, "metadata": metadata}


def action_lines(action: ActionEntry) -> Iterator[str]:
    """Yield a heading, a line for each change, and the command that undoes them all."""
    first, last = action.first_revision or "?", action.last_revision or "?"
    revisions = f"revision {first}" if first == last else f"revisions {first}-{last}"
    time = " to ".join(filter(None, (action.time_utc, action.latest_time_utc))) or "time unknown"
    yield f"{time}  {revisions}, {_describe_author(action)}"
    for change in action.changes:
        yield from (f"  {line}" for line in _change_lines(change, action))
    if action.omitted:
        yield f"  and {action.omitted:,} more; --json lists them"
    if action.other_changes:
        yield f"  and {pluralize(action.other_changes, 'other change')}, which the undo includes"
    if action.followed and (action.undo or action.author):
        yield f"  {pluralize(action.followed, 'write')} by controllers followed"
    if action.undo:
        yield f"  to undo  {action.undo}"


def _describe_author(action: ActionEntry) -> str:
    if action.author:
        return f"by {action.author}"
    own = [change for change in action.changes if not change.is_by_controller]
    if not own and not action.other_changes:
        return "by controllers"
    is_deletion = own and all(change.verb.is_deletion for change in own)
    return "a deletion records no author" if is_deletion else "no author is recorded"


def _change_lines(change: ActionChange, action: ActionEntry) -> Iterator[str]:
    name = f"{_MARKS[change.verb]} {singular_name(ObjectKey(change.resource, change.namespace, change.name))}"
    name += f", with {pluralize(change.objects, 'object')}" if change.objects else ""
    name += ", by a controller" if change.is_by_controller and action.undo else ""
    if change.diff:
        yield f"{name}  (revision {change.revision}{f'; {change.note}' if change.note else ''})"
        yield from (f"    {line}" for line in change.diff)
        return
    details = [change.note] if change.note else list(map(_describe_field, change.fields[:_MAX_FIELDS]))
    if len(change.fields) > _MAX_FIELDS:
        details.append(f"and {pluralize(len(change.fields) - _MAX_FIELDS, 'more field')}; see --diff")
    if len(details) == 1:
        yield f"{name}  {details[0]}"
    else:
        yield from (name, *(f"    {detail}" for detail in details))


def _describe_field(field: FieldChange) -> str:
    if HIDDEN_VALUE in (field.old, field.new):
        return f"{field.path}: {'added' if field.old is None else 'removed' if field.new is None else 'changed'}"
    return f"{field.path}: {_describe_value(field.old)} -> {_describe_value(field.new)}"


def _describe_value(value: Json) -> str:
    if value is None:
        return "(none)"
    is_plain = isinstance(value, str) and value.isprintable() and value.strip() == value and value
    text = value if is_plain else json.dumps(value, separators=(",", ":"), sort_keys=True, default=str)
    return text if len(text) <= _MAX_VALUE_LENGTH else f"{text[: _MAX_VALUE_LENGTH - 3]}..."

"""The list of actions as text. It fits 80 columns, except that a name, a path or a command is never broken."""

import json
from collections.abc import Iterator, Sequence
from typing import Any

from orchestrator.core.changes.changes import ChangeVerb
from orchestrator.core.changes.helm import recorded_release
from orchestrator.core.objects.differences import HIDDEN_VALUE, FieldChange
from orchestrator.core.objects.resource_names import singular_name
from orchestrator.core.report.changes.periodic import find_periodic
from orchestrator.core.report.changes.writes import ActionChange, ActionEntry
from orchestrator.core.text import MAX_LISTED, and_more, join_names, pluralize

Json = Any

_MARKS = {ChangeVerb.CREATED: "+", ChangeVerb.UPDATED: "~", ChangeVerb.DELETING: "-", ChangeVerb.DELETED: "-"}
_COLUMNS = 80
_FIELD_INDENT = " " * 6
_MAX_VALUE_LENGTH = 66
_CONTEXT_LENGTH = 20
"""How much of a long value is shown before its first difference."""


def list_lines(actions: Sequence[ActionEntry], *, folds_periodic: bool) -> Iterator[str]:
    """Yield a line for each periodic writer, and then the other actions."""
    periodic = find_periodic(actions) if folds_periodic else []
    if periodic:
        yield from ("", "periodic updates; specify KIND/NAME to list them")
    for series in periodic:
        keys = list(dict.fromkeys(change.key for change in series[0].changes))
        names = join_names([singular_name(keys[0])], total=len(keys))
        count = sum(len(action.changes) + action.omitted for action in series)
        yield from _fit(f"  ~ {names}", f"{count:,} updates, {_describe_author(series[0])}")
    folded = {id(action) for series in periodic for action in series}
    for action in actions:
        if id(action) not in folded:
            yield from ("", *action_lines(action))


def action_lines(action: ActionEntry) -> Iterator[str]:
    """Yield a heading, a line for each change, and the command that undoes them all."""
    first = action.first_revision or "?"
    last = action.last_revision or "?"
    revisions = f"revision {first}" if first == last else f"revisions {first}-{last}"
    time = " to ".join(filter(None, (action.time_utc, action.latest_time_utc))) or "time unknown"
    yield from _fit(f"{time}  {revisions},", _describe_author(action), gap=" ")
    if action.is_unclassified:
        yield "  unclassified: made by either a person or a controller"
    records = []
    for change in action.changes:
        if action.command and recorded_release(change.key) and not change.diff:
            records.append(change)
        else:
            yield from _change_lines(change, action)
    if action.omitted:
        yield f"  {and_more(action.omitted, '--json lists them')}"
    if records:
        yield from _record_lines(records)
    if action.other_changes:
        yield f"  and {pluralize(action.other_changes, 'change')} outside the filter: omit it to see or undo all"
    if action.followed and (action.undo or action.author):
        yield f"  followed by {pluralize(action.followed, 'write')} by controllers"
    if action.undo:
        yield f"  to undo  {action.undo}"


def _fit(start: str, rest: str, gap: str = "  ") -> list[str]:
    line = f"{start}{gap}{rest}"
    return [line] if len(line) <= _COLUMNS else [start, f"{_FIELD_INDENT}{rest}"]


def _describe_author(action: ActionEntry) -> str:
    if action.command:
        return action.command if action.author.lower() in ("", "helm") else f"{action.command}, by {action.author}"
    if action.author:
        return f"by {action.author}"
    own = [change for change in action.changes if not change.is_by_controller]
    if not own and not action.other_changes:
        return "by controllers"
    is_deletion = own and all(change.verb.is_deletion for change in own)
    return "author unknown (deletion)" if is_deletion else "author unknown"


def _record_lines(changes: Sequence[ActionChange]) -> list[str]:
    """Report the final state of each Helm release record."""
    outcomes: dict[str, str] = {}
    for change in changes:
        version = change.name.rpartition(".")[2]
        outcomes[version] = "deleted" if change.verb.is_deletion else change.release_status or change.verb
    parts = []
    for outcome in dict.fromkeys(outcomes.values()):
        versions = [version for version in outcomes if outcomes[version] == outcome]
        parts.append(f"{versions[0] if len(versions) == 1 else len(versions)} {outcome}")
    line = f"  Helm's records: {', '.join(parts)}"
    note = next((change.note for change in changes if change.note), "")
    return _fit(line, note) if note else [line]


def _change_lines(change: ActionChange, action: ActionEntry) -> Iterator[str]:
    name = f"  {_MARKS[change.verb]} {singular_name(change.key)}"
    name += f", with {pluralize(change.objects, 'object')}" if change.objects else ""
    if change.is_by_controller and (action.undo or action.other_changes):
        name += ", by a controller"
    if change.diff:
        yield from _fit(name, f"(revision {change.revision}{f'; {change.note}' if change.note else ''})")
        yield from (f"{_FIELD_INDENT}{line}" for line in change.diff)
        return
    details = [change.note] if change.note else []
    # Any field may be the mistake, so only a list that would fill the screen is cut.
    shown = change.fields if len(change.fields) <= 2 * MAX_LISTED else change.fields[:MAX_LISTED]
    details += [*_field_lines(field) for field in shown]
    if hidden := len(change.fields) - len(shown):
        details.append(and_more(hidden, "--diff shows all fields"))
    if len(details) == 1:
        yield from _fit(name, details[0])
    else:
        yield from (name, *(f"{_FIELD_INDENT}{detail}" for detail in details))


def _field_lines(field: FieldChange) -> list[str]:
    if HIDDEN_VALUE in (field.old, field.new):
        return [f"{field.path}: {'added' if field.old is None else 'removed' if field.new is None else 'changed'}"]
    old, new = contrast_values(field.old, field.new)
    line = f"{field.path}: {old} -> {new}"
    return [line] if len(_FIELD_INDENT + line) <= _COLUMNS else [f"{field.path}:", f"     {old}", f"  -> {new}"]


def contrast_values(old: Json, new: Json, length: int = _MAX_VALUE_LENGTH) -> tuple[str, str]:
    """Return two values as short texts that show their first difference."""
    values = (old, new)
    is_plain = all(value is None or _is_plain(value) for value in values)
    as_text = str if is_plain else _as_json
    texts = ["(none)" if value is None else as_text(value) for value in values]
    start = 0
    if max(map(len, texts)) > length:
        same_length = _common_length(texts[0], texts[1])
        start = same_length - _CONTEXT_LENGTH if same_length > 2 * _CONTEXT_LENGTH else 0
    return _excerpt(texts[0], start, length), _excerpt(texts[1], start, length)


def _common_length(old: str, new: str) -> int:
    shorter = min(len(old), len(new))
    return next((index for index in range(shorter) if old[index] != new[index]), shorter)


def _as_json(value: Json) -> str:
    return json.dumps(value, separators=(",", ":"), sort_keys=True, default=str)


def _is_plain(value: Json) -> bool:
    if not isinstance(value, str):
        return False
    return value.isprintable() and value.strip() == value and value not in ("", "(none)")


def _excerpt(text: str, start: int, length: int) -> str:
    rest = f"...{text[start:]}" if start else text
    return rest if len(rest) <= length else f"{rest[: length - 3]}..."

"""Describe the actions in a WAL, each with its undo. A Secret's values appear only on request."""

import difflib
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.changes.actions import Action
from orchestrator.core.changes.changes import ChangeFilter
from orchestrator.core.changes.edits import Edit, Object, ObjectReader
from orchestrator.core.changes.helm import VERB_BY_STATUS, recorded_release
from orchestrator.core.changes.origin import content, metadata_texts
from orchestrator.core.objects.differences import HIDDEN_VALUE, diff_for_reading, is_too_deep
from orchestrator.core.objects.recovery import CRDS, NAMESPACES
from orchestrator.core.objects.sanitize import LAST_APPLIED_ANNOTATION
from orchestrator.core.replay.clocks import MAX_PAUSE_S
from orchestrator.core.report.changes.periodic import MIN_REPEATS
from orchestrator.core.report.changes.writes import ActionChange, ActionEntry
from orchestrator.core.text import format_utc
from orchestrator.errors import NextStep, Render, render_nothing, suggest_command
from orchestrator.kubernetes.fields import encryption_key_name

Json = Any

NO_EARLIER_VALUE = "the earlier value is unknown"
_MAX_CHANGES = 20
_HIDDEN_CHANGED_VALUE = "(hidden, changed)"


@dataclass(frozen=True, slots=True)
class ActionFormat:
    """How to describe actions.

    Attributes:
        write_yaml: If given, each change has a diff of the whole object.
        is_brief: Whether to describe only the first changes of a long action.
        kinds: The resources of ``wanted``, as typed.
    """

    reader: ObjectReader
    render: Render = render_nothing
    show_secrets: bool = False
    write_yaml: Callable[[Any], str] | None = None
    is_brief: bool = False
    wanted: ChangeFilter = field(default_factory=ChangeFilter)
    kinds: str = ""

    def entry(self, action: Action, listed: Sequence[Edit]) -> ActionEntry:
        first, last = action.span
        time_utc, latest_time_utc = _times_utc(first)
        undo = self._undo(action, listed)
        own = set(map(id, action.edits))
        described = _first_changes(action, listed) if self.is_brief else listed
        changes = tuple(self._change(edit, action, is_own=id(edit) in own) for edit in described)
        undo_command = self.render(undo) if undo else ""
        return ActionEntry(
            first_revision=first.revision or None,
            last_revision=last.revision or None,
            time_utc=time_utc,
            latest_time_utc=latest_time_utc,
            author=action.author,
            changes=changes,
            omitted=len(listed) - len(described),
            other_changes=len(own - set(map(id, listed))),
            followed=action.followed,
            undo=undo_command,
            command=_helm_command(action),
            is_unclassified=action.is_unclassified,
            is_repetitive=_is_repetitive(listed),
        )

    def _undo(self, action: Action, listed: Sequence[Edit]) -> NextStep | None:
        """Return the command that undoes the listed edits, including their cascading deletions, and nothing else."""
        first, last = action.span
        shown = set(map(id, listed))
        if not first.revision or shown.isdisjoint(map(id, (*action.edits, *action.consequences))):
            return None
        names = ["/".join(filter(None, (self.kinds, self.wanted.name)))] if self.kinds else []
        namespaces = [self.wanted.namespace] if self.wanted.namespace else []
        if names and action.consequences:  # these are of other kinds, which the filter would leave out
            emptied = [edit.key for edit in listed if _count_contents(edit, action)]
            if shown.issuperset(map(id, action.edits)):
                names = []
            elif emptied and all(edit.key.resource == NAMESPACES for edit in listed):
                names = []
                namespaces = [edit.key.name for edit in listed]
            else:
                defined = [key.name for key in emptied if key.resource == CRDS]
                names = [*names, *defined] if self.wanted.name else [",".join((*names, *defined))]
        return suggest_command("recover", *names, namespace=namespaces, undo=f"{first.revision}-{last.revision}")

    def _change(self, edit: Edit, action: Action, *, is_own: bool) -> ActionChange:
        etcd_key = edit.write.key
        stored = None if edit.verb.is_deletion else edit.write.value
        old = self.reader.read(edit.old, etcd_key, shares_parts=True)
        new = self.reader.read(stored, etcd_key, shares_parts=True)
        note = NO_EARLIER_VALUE if edit.lacks_old else ""
        for value, decoded in ((edit.old, old), (stored, new)):
            if value and decoded is None:
                note = (
                    "encrypted at rest, and no key decrypts it" if encryption_key_name(value) else "cannot be decoded"
                )
        if self.write_yaml is None and not (old and new):  # nothing of a created or deleted value is shown
            old = new = None
        old = _for_reading(old)
        new = _for_reading(new)
        if is_too_deep(old) or is_too_deep(new):
            note = "nested too deeply to be compared"
            old = new = None
        if edit.key.resource == "secrets" and not self.show_secrets:
            new = _hide_values(new, old or new)
            old = _hide_values(old, old)
        fields = tuple(diff_for_reading(old, new)) if old and new else ()
        return ActionChange(
            revision=edit.revision or None,
            verb=edit.verb,
            **edit.key._asdict(),
            fields=fields,
            note=note,
            objects=_count_contents(edit, action),
            is_by_controller=not is_own,
            diff=self._diff(old, new),
            release_status=edit.release_status,
        )

    def _diff(self, old: Object | None, new: Object | None) -> tuple[str, ...]:
        if self.write_yaml is None:
            return ()
        before, after = (self.write_yaml(value).splitlines() if value else [] for value in (old, new))
        return tuple(difflib.unified_diff(before, after, lineterm=""))[2:]  # without the two file names


def _times_utc(edit: Edit) -> tuple[str | None, str | None]:
    """Return the time of a write and, if that is known only roughly, the latest time that it may have."""
    time_s = edit.author.time_s or edit.write.time_s
    until_s = edit.author.time_s or edit.write.until_s
    if time_s is None:
        return None, None
    if until_s is None or until_s - time_s <= MAX_PAUSE_S:
        return format_utc(time_s), None
    return format_utc(time_s), format_utc(until_s)


def _first_changes(action: Action, listed: Sequence[Edit]) -> Sequence[Edit]:
    """Helm's records are all kept, because they share one line."""
    if action.helm_record is None:
        return listed[:_MAX_CHANGES]
    objects = [edit for edit in listed if not recorded_release(edit.key)]
    return objects[:_MAX_CHANGES] + [edit for edit in listed if recorded_release(edit.key)]


def _helm_command(action: Action) -> str:
    record = action.helm_record
    if record is None or record.release is None:
        return ""
    return f"helm {VERB_BY_STATUS[record.release_status]} {'/'.join(record.release)}"


def _is_repetitive(edits: Sequence[Edit]) -> bool:
    """Return whether the edits update the same objects over and over. A writer that never pauses makes one action."""
    if len(edits) < MIN_REPEATS or any(edit.verb.is_deletion for edit in edits):
        return False
    return min(Counter(edit.key for edit in edits).values()) >= MIN_REPEATS


def _count_contents(edit: Edit, action: Action) -> int:
    if not edit.verb.is_deletion or edit.key.resource not in (NAMESPACES, CRDS):
        return 0
    keys = [other.key for other in action.consequences]
    return sum(edit.key.name == (key.namespace if edit.key.resource == NAMESPACES else key.resource) for key in keys)


def _for_reading(value: Object | None) -> dict[str, Json] | None:
    """Drop the status and the metadata that only repeats the change."""
    if value is None:
        return None
    shown = content(value)
    shown["metadata"].pop("annotations", None)
    others = dict(metadata_texts(value, "annotations"))
    others.pop(LAST_APPLIED_ANNOTATION, None)
    if others:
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

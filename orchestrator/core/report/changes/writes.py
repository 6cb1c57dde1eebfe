"""The changes in a WAL, as text and as JSON."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal, override

from pydantic import Field

from orchestrator.core.changes.changes import NAMESPACES, ChangeVerb, ObjectChange
from orchestrator.core.changes.inference import InferredLog
from orchestrator.core.objects.differences import FieldChange
from orchestrator.core.objects.resource_names import kubectl_name, kubectl_resource
from orchestrator.core.replay.point import BeforeDeletion
from orchestrator.core.report.output import Lines, Result
from orchestrator.core.text import format_utc, pluralize, printable
from orchestrator.errors import Render, suggest_command
from orchestrator.frozen import Document, Frozen
from orchestrator.kubernetes.registry import NOT_SERVED, ObjectKey


class ChangeEntry(Frozen):
    """One change of one object.

    Attributes:
        revision: The revision of the change, or at which a deletion began; null if the WAL reveals none.
        is_exact: False if the revision may be off by a few.
        time_utc: The approximate time of the change, from the renewals of control plane Leases; null if there are none.
        objects: The number of objects that were deleted with a namespace.
        undo: For a deletion, the command that recovers the object.
    """

    revision: int | None
    is_exact: bool
    time_utc: str | None
    verb: ChangeVerb
    resource: str
    namespace: str
    name: str
    objects: int
    undo: str


class ActionChange(Frozen):
    """What an action did to one object.

    Attributes:
        fields: For an update, the changed values. Those of a Secret are hidden without `--show-secrets`.
        note: Why the earlier value or the fields are missing, if they are.
        objects: The number of objects that were deleted with a namespace or a CRD.
        is_by_controller: Whether a controller made this write. It is listed only if its kind is requested.
        diff: With `--diff`, the lines of a unified diff of the object's YAML.
    """

    revision: int | None
    verb: ChangeVerb
    resource: str
    namespace: str
    name: str
    fields: tuple[FieldChange, ...]
    note: str
    objects: int
    is_by_controller: bool
    diff: tuple[str, ...]
    release_status: str = Field(default="", exclude=True)

    @property
    def key(self) -> ObjectKey:
        return ObjectKey(self.resource, self.namespace, self.name)


class ActionEntry(Frozen):
    """A burst of writes by one person or tool.

    Attributes:
        latest_time_utc: If the time is known only roughly, the action began between ``time_utc`` and this.
        author: The field manager, which names a tool. It is empty if none is recorded, as for a deletion.
        changes: The changes that match the command's filters.
        other_changes: The number of the action's other changes. ``undo`` does not revert them.
        followed: The number of writes that controllers made in response.
        command: For a Helm command, its verb and release, such as `helm upgrade pay/web`.
        is_unclassified: Whether it is unknown if a person or a controller made these writes.
    """

    first_revision: int | None
    last_revision: int | None
    time_utc: str | None
    latest_time_utc: str | None
    author: str
    changes: tuple[ActionChange, ...]
    other_changes: int
    followed: int
    undo: str
    command: str = ""
    is_unclassified: bool = False
    is_repetitive: bool = Field(default=False, exclude=True)
    omitted: int = Field(default=0, exclude=True)  # only the text leaves changes out


class ChangesDocument(Document):
    """The changes in a WAL, oldest first, and the range that the WAL covers.

    Attributes:
        sources: The directories that were read.
        notes: Why changes may be missing, such as a gap in the WAL.
        actions: The same changes, grouped by who made them.
        unattributed: The number of writes by controllers that belong to no action, without leases and events.
    """

    kind: Literal["changes"] = "changes"
    sources: tuple[str, ...]
    first_revision: int | None
    last_revision: int | None
    first_time_utc: str | None
    last_time_utc: str | None
    notes: tuple[str, ...]
    changes: tuple[ChangeEntry, ...]
    actions: tuple[ActionEntry, ...] = ()
    unattributed: int = 0


def changes_document(
    changes: Sequence[ObjectChange],
    log: InferredLog,
    sources: Sequence[str],
    notes: Sequence[str],
    render: Render,
    beginning: InferredLog | None = None,
) -> ChangesDocument:
    """Build the document.

    If ``log`` has only the recent writes, ``beginning`` has the WAL's first writes.
    """
    entries = tuple(
        ChangeEntry(
            revision=change.revision or None,
            is_exact=change.is_exact,
            time_utc=_utc(change.time_s),
            verb=change.verb,
            **change.key._asdict(),
            objects=len(change.contents),
            undo=_undo_command(change, render),
        )
        for change in changes
    )
    beginning = beginning or log
    return ChangesDocument(
        sources=tuple(sources),
        first_revision=beginning.first_revision or None,
        last_revision=log.last_revision or None,
        first_time_utc=_utc(beginning.clock.first_time_s),
        last_time_utc=_utc(log.clock.time_at(log.last_revision)),
        notes=tuple(notes),
        changes=entries,
    )


def _utc(time_s: float | None) -> str | None:
    return None if time_s is None else format_utc(time_s)


def _undo_command(change: ObjectChange, render: Render) -> str:
    """Return the command that undoes a deletion; empty for other changes, and if no point identifies the deletion."""
    if not change.verb.is_deletion or change.key.resource in NOT_SERVED:
        return ""
    if not (change.is_latest or change.revision):
        return ""
    key = change.key
    resource = kubectl_resource(key)
    if key.resource == NAMESPACES:
        resource = "namespace"
        undo = suggest_command("recover", namespace=key.name)
    else:
        undo = suggest_command("recover", f"{resource}/{key.name}", namespace=key.namespace)
    point = BeforeDeletion(resource, key.name) if change.is_latest else change.revision - 1
    return render(undo.with_options(at=str(point)))


def change_rows(document: ChangesDocument) -> list[tuple[str, ...]]:
    """Return a header and a row for each change. A `~` marks a revision that may be off by a few."""
    rows: list[tuple[str, ...]] = [("revision", "time", "verb", "object")]
    for change in document.changes:
        revision = f"{'' if change.is_exact else '~'}{change.revision}" if change.revision else "?"
        name = kubectl_name(ObjectKey(change.resource, change.namespace, change.name))
        contents = f", with {pluralize(change.objects, 'object')}" if change.objects else ""
        rows.append((revision, change.time_utc or "?", change.verb, name + contents))
    return rows


def reach_lines(document: ChangesDocument) -> Lines:
    """Return labelled lines that say how far back the WAL reaches, and what may be missing."""
    revisions = (
        f"revision {document.first_revision} to {document.last_revision}"
        if document.first_revision
        else "revisions unknown"
    )
    times = f"{document.first_time_utc} to {document.last_time_utc}" if document.first_time_utc else "times unknown"
    lines = [("WAL", ", ".join(document.sources)), ("reaches", f"{times}; {revisions}")]
    return tuple((label, printable(text)) for label, text in (*lines, *(("note", note) for note in document.notes)))


@dataclass(frozen=True)
class ChangesResult(Result):
    """With ``lists_writes``, the text has a row for every write instead of the actions."""

    changes: ChangesDocument
    lists_writes: bool = False
    knows_cluster: bool = True
    folds_periodic: bool = False

    @override
    def document(self) -> ChangesDocument:
        return self.changes

    def lines(self) -> Lines:
        """Return the lines that go with the list."""
        changes = self.changes
        lines = list(reach_lines(changes))
        if not (changes.changes if self.lists_writes else changes.actions):
            is_hidden = changes.changes and not self.lists_writes
            lines.append(("changes", "only by controllers; --all lists them" if is_hidden else "none that match"))
        elif self.lists_writes:
            lines.append(("to undo", "omit --all, to see each action with its command"))
        elif changes.unattributed:
            lines.append(("not listed", f"{pluralize(changes.unattributed, 'other write')} by controllers; see --all"))
        if changes.actions and not (self.lists_writes or self.knows_cluster):
            lines.append(("note", "to run an undo command, specify the cluster with -i, or use `recover --kubeconfig`"))
        return tuple(lines)

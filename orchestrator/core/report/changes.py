"""The changes in a WAL, as text and as JSON."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Literal

from orchestrator.core.objects.resource_names import kubectl_name, kubectl_resource
from orchestrator.core.replay.changes import NAMESPACES, ChangeVerb, ObjectChange
from orchestrator.core.replay.inference import InferredLog
from orchestrator.core.replay.point import BeforeDeletion
from orchestrator.core.text import format_utc, pluralize, printable
from orchestrator.frozen import Document, Frozen
from orchestrator.kubernetes.registry import NOT_SERVED, ObjectKey

_USUALLY_OWNED = ("controllerrevisions", "endpoints", "endpointslices", "jobs", "pods", "replicasets")
"""Controllers delete these routinely, and also when their owner is deleted. That is rarely the deletion to undo."""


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


class ChangesDocument(Document):
    """The changes in a WAL, oldest first, and the range that the WAL covers.

    Attributes:
        sources: The directories that were read.
        notes: Why changes may be missing, such as a gap in the WAL.
    """

    kind: Literal["changes"] = "changes"
    sources: tuple[str, ...]
    first_revision: int | None
    last_revision: int | None
    first_time_utc: str | None
    last_time_utc: str | None
    notes: tuple[str, ...]
    changes: tuple[ChangeEntry, ...]


def changes_document(
    changes: Sequence[ObjectChange],
    log: InferredLog,
    sources: Sequence[str],
    notes: Sequence[str],
    options: Sequence[str],
) -> ChangesDocument:
    """Build the document. ``options`` are those that `recover` needs to find the same cluster and WAL."""
    entries = tuple(
        ChangeEntry(
            revision=change.revision or None,
            is_exact=change.is_exact,
            time_utc=_utc(change.time_s),
            verb=change.verb,
            **change.key._asdict(),
            objects=len(change.contents),
            undo=_undo_command(change, options),
        )
        for change in changes
    )
    return ChangesDocument(
        sources=tuple(sources),
        first_revision=log.first_revision or None,
        last_revision=log.last_revision or None,
        first_time_utc=_utc(log.clock.first_time_s),
        last_time_utc=_utc(log.clock.time_at(log.last_revision)),
        notes=tuple(notes),
        changes=entries,
    )


def _utc(time_s: float | None) -> str | None:
    return None if time_s is None else format_utc(time_s)


def _undo_command(change: ObjectChange, options: Sequence[str]) -> str:
    """Return the command that undoes a deletion; empty for other changes, and if no point can name the deletion."""
    if not change.is_deletion or change.key.resource in NOT_SERVED or not (change.is_latest or change.revision):
        return ""
    key, resource = change.key, kubectl_resource(change.key)
    if key.resource == NAMESPACES:
        resource, objects = "namespace", ["-n", key.name]
    else:
        objects = [f"{resource}/{key.name}", *(("-n", key.namespace) if key.namespace else ())]
    point = BeforeDeletion(resource, key.name) if change.is_latest else change.revision - 1
    return shlex.join(("orchestrator", "recover", *options, *objects, "--at", str(point)))


def change_rows(document: ChangesDocument) -> list[tuple[str, ...]]:
    """Return a header and a row for each change. A `~` marks a revision that may be off by a few."""
    rows: list[tuple[str, ...]] = [("revision", "time", "verb", "object")]
    for change in document.changes:
        revision = f"{'' if change.is_exact else '~'}{change.revision}" if change.revision else "?"
        name = kubectl_name(ObjectKey(change.resource, change.namespace, change.name))
        contents = f", with {pluralize(change.objects, 'object')}" if change.objects else ""
        rows.append((revision, change.time_utc or "?", change.verb, name + contents))
    return rows


def change_summary_lines(document: ChangesDocument) -> tuple[tuple[str, str], ...]:
    """Return labelled lines that say how far back the WAL reaches, and how to undo the most serious deletion."""
    revisions = (
        f"revision {document.first_revision} to {document.last_revision}"
        if document.first_revision
        else "revisions unknown"
    )
    times = f"{document.first_time_utc} to {document.last_time_utc}" if document.first_time_utc else "times unknown"
    lines = [("WAL", ", ".join(document.sources)), ("reaches", f"{times}; {revisions}")]
    lines += [("note", note) for note in document.notes]
    if not document.changes:
        lines.append(("changes", "none that match"))
    if deletions := [change for change in document.changes if change.undo]:
        namespaces = [change for change in deletions if change.resource == NAMESPACES]
        causes = [change for change in deletions if change.resource not in _USUALLY_OWNED]
        lines.append(("to undo", (namespaces or causes or deletions)[-1].undo))
        lines.append(("", "add --snapshot BACKUP to recover objects that were last written before the WAL begins"))
    return tuple((label, printable(text)) for label, text in lines)

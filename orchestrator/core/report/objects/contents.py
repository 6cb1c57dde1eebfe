"""The Kubernetes objects in a snapshot, and the differences between two snapshots, as text and as JSON."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from difflib import unified_diff
from typing import Literal, override

from orchestrator.core.model.cost import ChangeKind, ResourceCost
from orchestrator.core.objects.differences import FieldChange
from orchestrator.core.report.output import Result
from orchestrator.core.report.plan.cost import CHANGE_MARKS
from orchestrator.core.text import one_line, printable, strip_controls
from orchestrator.frozen import Document, Frozen
from orchestrator.kubernetes.fields import encryption_key_name
from orchestrator.kubernetes.registry import ObjectKey
from orchestrator.kubernetes.schema import UnknownField
from orchestrator.kubernetes.store import StoredObject


class ResourceEntry(Frozen):
    """The number of objects of a resource in a namespace."""

    resource: str
    namespace: str
    objects: int


class ResourcesDocument(Document):
    """The numbers of objects by resource and namespace."""

    kind: Literal["snapshot-resources"] = "snapshot-resources"
    resources: tuple[ResourceEntry, ...]


class ObjectEntry(Frozen):
    """An object's name, the revision at which it was last written, and whether it is encrypted at rest."""

    resource: str
    namespace: str
    name: str
    revision: int
    is_encrypted: bool


class ObjectsDocument(Document):
    """A list of the objects in a snapshot, without their contents."""

    kind: Literal["snapshot-objects"] = "snapshot-objects"
    objects: tuple[ObjectEntry, ...]


class ChangedObject(Frozen):
    """An object whose content differs between two snapshots.

    Attributes:
        fields: The fields that differ, each with its old and its new value.
        fault: Why the object cannot be read, if that is the case.
    """

    resource: str
    namespace: str
    name: str
    fields: tuple[FieldChange, ...] = ()
    fault: str = ""


class DiffDocument(Document):
    """The differences between two snapshots, by resource and namespace.

    With `--values`, ``changed`` also lists the fields that differ in each changed object.
    """

    kind: Literal["snapshot-diff"] = "snapshot-diff"
    resources: tuple[ResourceCost, ...]
    changed: tuple[ChangedObject, ...] = ()


def count_rows(counts: Mapping[tuple[str, str], int], namespace: str = "") -> Iterator[tuple[str, ...]]:
    """Yield a header and the object count for each resource and namespace, optionally for one namespace only."""
    yield "resource", "namespace", "objects"
    for (resource, row_namespace), count in sorted(counts.items()):
        if namespace in ("", row_namespace):
            yield resource, row_namespace or "-", f"{count:,}"


def object_rows(objects: Iterable[StoredObject]) -> Iterator[tuple[str, ...]]:
    """Yield a header and a row for each object, with its last revision and the key that encrypts it at rest."""
    yield "object", "namespace", "revision", "encrypted"
    for stored in objects:
        key = printable(" ".join(encryption_key_name(stored.value) or "-"))
        yield f"{stored.key.resource}/{stored.key.name}", stored.key.namespace or "-", str(stored.revision), key


def unknown_field_comments(fields: Iterable[UnknownField]) -> str:
    """Format fields that this program does not know, because they come from a newer Kubernetes, as YAML comments.

    The fields' names are unknown, so no API server would accept them. The comments preserve the values for the reader.
    """
    return "".join(f"# unknown field {one_line(field.path)}: {json.dumps(field.values)}\n" for field in fields)


def counts_json(counts: Mapping[tuple[str, str], int], namespace: str = "") -> ResourcesDocument:
    """Build the document with the object counts by resource and namespace, optionally for one namespace only."""
    rows = (
        ResourceEntry(resource=resource, namespace=row_namespace, objects=count)
        for (resource, row_namespace), count in sorted(counts.items())
        if namespace in ("", row_namespace)
    )
    return ResourcesDocument(resources=tuple(rows))


def objects_json(objects: Iterable[StoredObject]) -> ObjectsDocument:
    """Build the document that lists the objects, each with the revision at which it was last written."""
    rows = (
        ObjectEntry(
            **stored.key._asdict(), revision=stored.revision, is_encrypted=bool(encryption_key_name(stored.value))
        )
        for stored in objects
    )
    return ObjectsDocument(objects=tuple(rows))


def change_lines(rows: Sequence[ResourceCost], changed: Iterable[ChangedObject] = ()) -> Iterator[str]:
    """Yield a line such as `+ configmaps shop/cart` for each object that differs, followed by its changed fields."""
    details_by_name = {
        (entry.resource, ObjectKey(entry.resource, entry.namespace, entry.name).full_name): entry for entry in changed
    }
    for row in rows:
        for change, mark in CHANGE_MARKS.items():
            prefix = f"{mark} {printable(row.resource)} "
            for name in row.changes(change).names:
                yield prefix + printable(name)
                if change is ChangeKind.CHANGED and (details := details_by_name.get((row.resource, name))):
                    yield from _field_lines(details)


def _field_lines(changed: ChangedObject) -> Iterator[str]:
    """Yield a line such as `data.tea: "3" -> "9"` for each field, or a diff if the value has several lines."""
    if changed.fault:
        yield f"    cannot be read: {printable(changed.fault)}"
    for field in changed.fields:
        if isinstance(field.old, str) and isinstance(field.new, str) and "\n" in field.old + field.new:
            yield f"    {printable(field.path)}:"
            lines = unified_diff(field.old.splitlines(), field.new.splitlines(), n=0, lineterm="")
            yield from (f"      {strip_controls(line)}" for line in list(lines)[2:])
        else:
            old, new = (strip_controls(json.dumps(value, ensure_ascii=False)) for value in (field.old, field.new))
            yield f"    {printable(field.path)}: {old} -> {new}"


def changes_json(rows: Sequence[ResourceCost], changed: Iterable[ChangedObject] = ()) -> DiffDocument:
    """Build the document for the differences between two snapshots."""
    return DiffDocument(resources=tuple(rows), changed=tuple(changed))


@dataclass(frozen=True)
class ObjectCounts(Result):
    counts: Mapping[tuple[str, str], int]
    namespace: str = ""

    def rows(self) -> Iterator[tuple[str, ...]]:
        return count_rows(self.counts, self.namespace)

    @override
    def document(self) -> ResourcesDocument:
        return counts_json(self.counts, self.namespace)


@dataclass(frozen=True)
class ObjectList(Result):
    objects: Sequence[StoredObject]

    def rows(self) -> Iterator[tuple[str, ...]]:
        return object_rows(self.objects)

    @override
    def document(self) -> ObjectsDocument:
        return objects_json(self.objects)


@dataclass(frozen=True)
class SnapshotDiff(Result):
    rows: tuple[ResourceCost, ...]
    changed: tuple[ChangedObject, ...]

    @override
    def document(self) -> DiffDocument:
        return changes_json(self.rows, self.changed)

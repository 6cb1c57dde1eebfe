"""The objects of a snapshot, as rows and as JSON. Pure."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from difflib import unified_diff
from typing import Literal

from orchestrator.core.model.cost import Change, ResourceCost
from orchestrator.core.model.document import Document
from orchestrator.core.objects.differences import FieldChange
from orchestrator.core.report.cost import MARKS
from orchestrator.core.text import printable, strip_controls
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.fields import encryption_of
from orchestrator.kubernetes.registry import ObjectKey
from orchestrator.kubernetes.schema import UnknownField
from orchestrator.kubernetes.store import Stored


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
    """The name of an object, the revision that wrote it last, and whether it is encrypted at rest."""

    resource: str
    namespace: str
    name: str
    revision: int
    is_encrypted: bool


class ObjectsDocument(Document):
    """The names of objects."""

    kind: Literal["snapshot-objects"] = "snapshot-objects"
    objects: tuple[ObjectEntry, ...]


class ChangedObject(Frozen):
    """An object that two snapshots have with different content; ``fault`` says why it cannot be read."""

    resource: str
    namespace: str
    name: str
    fields: tuple[FieldChange, ...] = ()
    fault: str = ""


class DiffDocument(Document):
    """What differs between two snapshots, by resource and namespace; with `--values`, the fields of ``changed``."""

    kind: Literal["snapshot-diff"] = "snapshot-diff"
    resources: tuple[ResourceCost, ...]
    changed: tuple[ChangedObject, ...] = ()


def count_rows(counts: Mapping[tuple[str, str], int], namespace: str = "") -> Iterator[tuple[str, ...]]:
    """A row for each resource in each namespace."""
    yield "resource", "namespace", "objects"
    for (resource, found), number in sorted(counts.items()):
        if namespace in ("", found):
            yield resource, found or "-", f"{number:,}"


def object_rows(found: Iterable[Stored]) -> Iterator[tuple[str, ...]]:
    """A row for each object, with the revision that wrote it last, and the key that encrypts it at rest."""
    yield "object", "namespace", "revision", "encrypted"
    for it in found:
        key = printable(" ".join(encryption_of(it.value) or "-"))
        yield f"{it.key.resource}/{it.key.name}", it.key.namespace or "-", str(it.revision), key


def unknown_comments(fields: Iterable[UnknownField]) -> str:
    """Lines of YAML that keep the fields of a newer Kubernetes for people: no API server takes them without names."""
    return "".join(f"# unknown field {it.path}: {json.dumps(it.values)}\n" for it in fields)


def counts_json(counts: Mapping[tuple[str, str], int], namespace: str = "") -> ResourcesDocument:
    """The numbers of objects by resource and namespace."""
    rows = (
        ResourceEntry(resource=resource, namespace=found, objects=number)
        for (resource, found), number in sorted(counts.items())
        if namespace in ("", found)
    )
    return ResourcesDocument(resources=tuple(rows))


def objects_json(found: Iterable[Stored]) -> ObjectsDocument:
    """The names of objects, each with the revision that wrote it last."""
    rows = (
        ObjectEntry(**it.key._asdict(), revision=it.revision, is_encrypted=bool(encryption_of(it.value)))
        for it in found
    )
    return ObjectsDocument(objects=tuple(rows))


def change_lines(rows: Sequence[ResourceCost], changed: Iterable[ChangedObject] = ()) -> Iterator[str]:
    """`+ configmaps shop/cart`, a line for each object that differs, and below it one for each of its fields."""
    below = {(it.resource, ObjectKey(it.resource, it.namespace, it.name).full_name): it for it in changed}
    for row in rows:
        for change, mark in MARKS.items():
            start = f"{mark} {printable(row.resource)} "
            for name in row.of(change).names:
                yield start + printable(name)
                if change is Change.CHANGED and (found := below.get((row.resource, name))):
                    yield from _field_lines(found)


def _field_lines(changed: ChangedObject) -> Iterator[str]:
    """`    data.tea: "3" -> "9"`; of a text with several lines, the lines that differ."""
    if changed.fault:
        yield f"    cannot be read: {printable(changed.fault)}"
    for it in changed.fields:
        if isinstance(it.old, str) and isinstance(it.new, str) and "\n" in it.old + it.new:
            yield f"    {printable(it.path)}:"
            lines = unified_diff(it.old.splitlines(), it.new.splitlines(), n=0, lineterm="")
            yield from (f"      {strip_controls(line)}" for line in list(lines)[2:])
        else:
            old, new = (strip_controls(json.dumps(value, ensure_ascii=False)) for value in (it.old, it.new))
            yield f"    {printable(it.path)}: {old} -> {new}"


def changes_json(rows: Sequence[ResourceCost], changed: Iterable[ChangedObject] = ()) -> DiffDocument:
    """What differs between two snapshots, by resource and namespace."""
    return DiffDocument(resources=tuple(rows), changed=tuple(changed))

"""Find the fields that custom objects have lost to a change of their CRD.

A field that the schema no longer has stays in etcd until the object is next written, by anyone. So the loss is in a
later action than its cause, and that action can be undone only after the CRD is reverted.
Source: Kubernetes documentation, "Extend the Kubernetes API with CustomResourceDefinitions", "Field pruning".
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from orchestrator.core.changes.actions import Action
from orchestrator.core.changes.changes import ChangeVerb
from orchestrator.core.changes.edits import Edit, Json, Object, ObjectReader
from orchestrator.core.changes.revisions import RevisionRange
from orchestrator.core.objects.recovery import CRDS
from orchestrator.kubernetes.registry import ObjectKey


class Loss(NamedTuple):
    """Fields that objects of one resource lack, and the revisions whose undo is needed to restore them."""

    revisions: RevisionRange
    keys: tuple[ObjectKey, ...]
    paths: tuple[str, ...]


@dataclass(slots=True)
class Pruning:
    """How an undo depends on the changes of CRDs.

    Attributes:
        causes: The earlier changes of CRDs that would prune what this undo writes.
        effects: The later actions in which the undone change of a CRD pruned fields.
        unknown: The later writes of that CRD's objects whose earlier value is unknown.
    """

    causes: list[Loss] = field(default_factory=list)
    effects: list[Loss] = field(default_factory=list)
    unknown: list[Edit] = field(default_factory=list)


def find_pruning(
    own: Sequence[Edit], edits: Sequence[Edit], actions: Sequence[Action], reader: ObjectReader
) -> Pruning:
    pruning = Pruning()
    own_ids = set(map(id, own))
    resources = {edit.key.resource for edit in own}
    latest = {edit.key: edit for edit in edits}
    for edit in filter(_changes_crd, edits):
        if id(edit) in own_ids:
            change = _SchemaChange(edit, edit, latest, reader)
            pruning.unknown += change.unknown_writes(edits)
            for action in actions:
                first, last = action.span
                others = [one for one in action.edits if id(one) not in own_ids]
                if loss := change.find_loss(others, RevisionRange(first.revision, last.revision)):
                    pruning.effects.append(loss)
        elif edit.key.name in resources:
            change = _SchemaChange(edit, latest[edit.key], latest, reader)
            if loss := change.find_loss(own, RevisionRange(edit.revision, edit.revision)):
                pruning.causes = [loss]  # if there are several changes, use the last that removed the fields
    return pruning


def _changes_crd(edit: Edit) -> bool:
    return edit.key.resource == CRDS and edit.verb is ChangeVerb.UPDATED and edit.is_substantial


class _SchemaChange:
    """The difference between a CRD before ``first`` and after ``last``. ``latest`` has each object's last write."""

    def __init__(self, first: Edit, last: Edit, latest: Mapping[ObjectKey, Edit], reader: ObjectReader) -> None:
        self._first = first
        self._latest = latest
        self._reader = reader
        self._old = _stored_schema(reader.read(first.old, first.write.key))
        self._new = _stored_schema(reader.read(last.write.value, last.write.key))

    def unknown_writes(self, edits: Sequence[Edit]) -> list[Edit]:
        return [edit for edit in filter(self._may_affect, edits) if edit.lacks_old]

    def find_loss(self, edits: Sequence[Edit], revisions: RevisionRange) -> Loss | None:
        keys = set()
        paths = set()
        for edit in filter(self._may_affect, edits):
            if lost := self._lost_paths(edit):
                keys.add(edit.key)
                paths |= lost
        return Loss(revisions, tuple(sorted(keys)), tuple(sorted(paths))) if keys else None

    def _may_affect(self, edit: Edit) -> bool:
        if edit.key.resource != self._first.key.name or edit.revision < self._first.revision:
            return False
        still_exists = not self._latest[edit.key].verb.is_deletion
        return still_exists and edit.verb is ChangeVerb.UPDATED and self._old != self._new

    def _lost_paths(self, edit: Edit) -> set[str]:
        """Return the fields that only the old schema has, that the write dropped, and that are still missing."""
        old = self._reader.read(edit.old, edit.write.key)
        paths = _pruned_paths(old, self._new) - _pruned_paths(old, self._old)
        for write in (edit.write, self._latest[edit.key].write):
            paths -= _pruned_paths(self._reader.read(write.value, write.key), self._new)
        return paths


def _stored_schema(definition: Object | None) -> Json:
    """Return None if the schema is unknown. etcd has a CRD as v1beta1, where equal schemas are stored once."""
    match definition:
        case {"spec": {"validation": {"openAPIV3Schema": schema}}}:
            return schema
        case {"spec": {"versions": [*versions]}}:
            for version in versions:
                match version:
                    case {"storage": True, "schema": {"openAPIV3Schema": schema}}:
                        return schema
    return None


def _pruned_paths(value: Object | None, schema: Json) -> set[str]:
    if value is None:
        return set()
    parts = {name: part for name, part in value.items() if name not in ("apiVersion", "kind", "metadata", "status")}
    return {path.removeprefix(".") for path in _unknown_fields(parts, schema, "")}


def _unknown_fields(value: Json, schema: Json, path: str) -> Iterator[str]:
    if not isinstance(schema, Mapping):
        return
    if isinstance(value, list):
        for item in value:
            yield from _unknown_fields(item, schema.get("items"), f"{path}[]")
    elif isinstance(value, Mapping):
        properties = schema.get("properties") or {}
        for name, part in value.items():
            part_schema = properties.get(name, schema.get("additionalProperties"))
            if part_schema is not None:
                yield from _unknown_fields(part, part_schema, f"{path}.{name}")
            elif not schema.get("x-kubernetes-preserve-unknown-fields"):
                yield f"{path}.{name}"

"""Turn the writes of a WAL into the changes that `changes` lists."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from enum import StrEnum

from orchestrator.core.replay.inference import LoggedWrite
from orchestrator.core.replay.timeline import find_resource
from orchestrator.kubernetes.fields import is_being_deleted
from orchestrator.kubernetes.registry import NOT_SERVED, ObjectKey, parse_key

NAMESPACES = "namespaces"
_ROUTINE_RESOURCES = frozenset(("leases", "events", *NOT_SERVED))
_ROUTINE_KEY = re.compile(rb"/[^/]+/(?:leases|events|masterleases|peerserverleases)/")


class ChangeVerb(StrEnum):
    """What happened to an object. ``DELETING`` means that finalizers or a grace period still delay its deletion."""

    CREATED = "created"
    UPDATED = "updated"
    DELETING = "deleting"
    DELETED = "deleted"


@dataclass(slots=True)
class ObjectChange:
    """One change of one object. For a deletion, the revision and the time are those at which the deletion began.

    Attributes:
        is_exact: False if the revision may be off by a few.
        contents: For the deletion of a namespace, the objects that were deleted with it.
        is_latest: For a deletion, whether it is the object's most recent deletion.
    """

    key: ObjectKey
    verb: ChangeVerb
    revision: int
    is_exact: bool
    time_s: float | None
    contents: set[ObjectKey] = field(default_factory=set)
    is_latest: bool = True

    @property
    def is_deletion(self) -> bool:
        return self.verb in (ChangeVerb.DELETING, ChangeVerb.DELETED)


@dataclass(frozen=True, slots=True)
class ChangeFilter:
    """The changes that the operator asks for. Empty fields select everything except leases and events."""

    resource: str = ""
    name: str = ""
    namespace: str = ""
    only_deleted: bool = False
    since_s: float | None = None

    def may_want(self, key: bytes) -> bool:
        """Filter keys early to save memory: reject most leases and events, unless the filter selects them."""
        return not _ROUTINE_KEY.match(key) or bool(
            self.resource and find_resource(self.resource, {*_ROUTINE_RESOURCES})
        )


def list_changes(writes: Iterable[LoggedWrite], prefix: bytes, wanted: ChangeFilter) -> list[ObjectChange]:
    """Return the wanted changes, oldest first. Raises UsageError if the resource's name is ambiguous.

    Objects that were deleted with their namespace are only counted in the namespace's change. They are listed
    individually if the filter names their resource.
    """
    changes = list(_all_changes(writes, prefix))
    resource = find_resource(wanted.resource, {change.key.resource for change, _ in changes}) if wanted.resource else ""
    selected = []
    for change, is_in_namespace_deletion in changes:
        key = change.key
        is_selected = (
            key.resource == resource
            if wanted.resource
            else key.resource not in _ROUTINE_RESOURCES and not is_in_namespace_deletion
        )
        namespace = key.name if key.resource == NAMESPACES else key.namespace
        is_selected &= wanted.name in ("", key.name) and wanted.namespace in ("", namespace)
        is_recent = wanted.since_s is None or change.time_s is None or change.time_s >= wanted.since_s
        if is_selected and is_recent and (change.is_deletion or not wanted.only_deleted):
            selected.append(change)
    return selected


def _all_changes(writes: Iterable[LoggedWrite], prefix: bytes) -> Iterator[tuple[ObjectChange, bool]]:
    """Yield each change, and whether it is part of a namespace's deletion.

    A deletion is yielded when it begins, and later writes update it in place. Collect all changes before reading any.
    """
    deleting: dict[ObjectKey, ObjectChange] = {}
    deleted: dict[ObjectKey, ObjectChange] = {}
    for write in writes:
        key = parse_key(prefix, write.key)
        namespace_deletion = deleting.get(ObjectKey(NAMESPACES, "", key.namespace))
        if key not in deleting:
            verb = ChangeVerb.CREATED if write.is_creation else ChangeVerb.UPDATED
            change = ObjectChange(key, verb, write.revision, write.is_exact, write.time_s)
            if write.value is None or is_being_deleted(write.value):
                change.verb, deleting[key] = ChangeVerb.DELETING, change
                if key in deleted:
                    deleted[key].is_latest = False
            yield change, namespace_deletion is not None
        if write.value is None:
            deleted[key] = deleting.pop(key)
            deleted[key].verb = ChangeVerb.DELETED
            if namespace_deletion and key.resource not in _ROUTINE_RESOURCES:
                namespace_deletion.contents.add(key)

"""Turn the writes of a WAL into the changes that `changes` lists."""

import re
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, field
from enum import StrEnum

from orchestrator.core.changes.inference import LoggedWrite
from orchestrator.core.replay.timeline import find_resource
from orchestrator.kubernetes.deletion import is_being_deleted
from orchestrator.kubernetes.fields import Decrypt, without_keys
from orchestrator.kubernetes.registry import NOT_SERVED, ObjectKey, parse_key

NAMESPACES = "namespaces"
ROUTINE_RESOURCES = frozenset(("leases", "events", *NOT_SERVED))
_ROUTINE_KEY = re.compile(rb"/[^/]+/(?:leases|events|masterleases|peerserverleases)/")


class ChangeVerb(StrEnum):
    """What happened to an object. ``DELETING`` means that finalizers or a grace period still delay its deletion."""

    CREATED = "created"
    UPDATED = "updated"
    DELETING = "deleting"
    DELETED = "deleted"

    @property
    def is_deletion(self) -> bool:
        return self in _DELETION_VERBS


_DELETION_VERBS = frozenset((ChangeVerb.DELETING, ChangeVerb.DELETED))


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


@dataclass(frozen=True, slots=True)
class ChangeFilter:
    """The changes that the operator selects. Empty fields select everything except leases and events."""

    resources: Collection[str] = ()
    name: str = ""
    namespace: str = ""
    only_deleted: bool = False
    since_s: float | None = None

    def selects(self, key: ObjectKey, verb: ChangeVerb) -> bool:
        """Return whether a change is wanted, whatever its time."""
        if self.only_deleted and not verb.is_deletion:
            return False
        namespace = key.name if key.resource == NAMESPACES else key.namespace
        is_of_kind = key.resource in self.resources if self.resources else key.resource not in ROUTINE_RESOURCES
        return is_of_kind and self.name in ("", key.name) and self.namespace in ("", namespace)

    def is_recent(self, time_s: float | None) -> bool:
        return self.since_s is None or time_s is None or time_s >= self.since_s


def key_filter(kinds: str = "") -> Callable[[bytes], bool]:
    """Return an early filter that saves memory: it rejects most leases and events, unless ``kinds`` names them."""
    names_routine = any(find_resource(word, {*ROUTINE_RESOURCES}) for word in kinds.split(",") if word)
    return lambda key: names_routine or not _ROUTINE_KEY.match(key)


def list_changes(
    writes: Iterable[LoggedWrite], prefix: bytes, wanted: ChangeFilter, decrypt: Decrypt = without_keys
) -> list[ObjectChange]:
    """Return the wanted changes, oldest first.

    Objects that were deleted with their namespace are only counted in the namespace's change. They are listed
    individually if the filter names their resource.
    """
    changes = []
    for change, is_in_namespace_deletion in _all_changes(writes, prefix, decrypt):
        if is_in_namespace_deletion and not wanted.resources:
            continue
        if wanted.selects(change.key, change.verb) and wanted.is_recent(change.time_s):
            changes.append(change)
    return changes


def _all_changes(writes: Iterable[LoggedWrite], prefix: bytes, decrypt: Decrypt) -> Iterator[tuple[ObjectChange, bool]]:
    """Yield each change, and whether it is part of a namespace's deletion.

    A deletion is yielded when it begins, and later writes update it in place. It remains a deletion.
    """
    deleting: dict[ObjectKey, ObjectChange] = {}
    deleted: dict[ObjectKey, ObjectChange] = {}
    for write in writes:
        key = parse_key(prefix, write.key)
        namespace_deletion = deleting.get(ObjectKey(NAMESPACES, "", key.namespace))
        if key not in deleting:
            verb = ChangeVerb.CREATED if write.is_creation else ChangeVerb.UPDATED
            change = ObjectChange(key, verb, write.revision, write.is_exact, write.time_s)
            if write.value is None or is_being_deleted(decrypt(write.value, write.key)):
                change.verb = ChangeVerb.DELETING
                deleting[key] = change
                if key in deleted:
                    deleted[key].is_latest = False
            yield change, namespace_deletion is not None
        if write.value is None:
            deleted[key] = deleting.pop(key)
            deleted[key].verb = ChangeVerb.DELETED
            if namespace_deletion and key.resource not in ROUTINE_RESOURCES:
                namespace_deletion.contents.add(key)

"""Find the values that objects had before their first write in the WAL, in backups and in the members' history.

A request specifies the revision that it replaces, so a snapshot's value of that revision is *verified* as the latest.
If the snapshot is older than that revision, the object was written in between, though often only its status.
An update can show that, by its generation and its field managers. A deletion cannot.

A restore starts a new history, which reuses revisions for other writes. So a snapshot that reaches the WAL's first
revision verifies a value only if the snapshot and the WAL do not contradict each other.
"""

import math
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup
from orchestrator.core.changes.edits import Edit, Object, ObjectReader
from orchestrator.core.changes.inference import InferredLog, LoggedWrite
from orchestrator.core.changes.reconstruction import history_entries, snapshot_time_s
from orchestrator.core.objects.authors import was_edited_between
from orchestrator.core.objects.resource_names import kubectl_name
from orchestrator.core.objects.sanitize import SYSTEM_ANNOTATIONS
from orchestrator.core.text import MAX_LISTED, join_names
from orchestrator.etcd.history import KeyVersion, decode_version
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.kubernetes.registry import ObjectKey

UNVERIFIED_OVERRIDE = "unproven-value"
_LEASE_ERROR_S = 60.0
_HISTORY_S = 900.0
"""A backup has the values that were replaced in the 5 to 10 minutes before it."""


class UnverifiedValue(NamedTuple):
    """``origin`` describes the backup and its date. ``write`` is the key's first write in the WAL."""

    version: KeyVersion
    origin: str
    write: LoggedWrite
    lacks_only_status: bool = False


@dataclass(slots=True)
class EarlierValues:
    """The values by etcd key. The WAL has every write since the revision ``wal_start``."""

    log: InferredLog
    wal_start: int
    verified: dict[bytes, bytes] = field(default_factory=dict)
    unverified: dict[bytes, UnverifiedValue] = field(default_factory=dict)

    def add(self, snapshot: ParsedSnapshot, origin: str) -> bool:
        """Add a snapshot's values. Return False if the snapshot and the WAL have different histories."""
        writes = {write.key: write for write in first_replacements(self.log) if write.key not in self.verified}
        if not writes:
            return True
        versions: dict[bytes, KeyVersion] = {}
        is_same_history = _is_dated_like_wal(snapshot, self.log)
        for key, entry in history_entries(snapshot):
            if write := writes.get(key):
                version = decode_version(entry)
                if self._contradicts(version, write):
                    is_same_history = False
                elif version.mod_revision <= (write.expected or write.revision - 1):
                    versions[key] = version
        reaches_wal = is_same_history and snapshot.facts.revision >= self.wal_start - 1
        for key, version in versions.items():
            if not version.value:
                continue
            expected = writes[key].expected
            if version.mod_revision == expected if expected else reaches_wal:
                self.verified[key] = version.value
                self.unverified.pop(key, None)
            elif key not in self.unverified or self.unverified[key].version.mod_revision < version.mod_revision:
                self.unverified[key] = UnverifiedValue(version, origin, writes[key])
        return is_same_history

    def _contradicts(self, version: KeyVersion, write: LoggedWrite) -> bool:
        """Return whether a snapshot has a write of the key at a revision at which the WAL shows that there was none."""
        unwritten_from = write.expected + 1 if write.expected else self.wal_start
        return write.is_exact and unwritten_from <= version.mod_revision < write.revision

    def for_attribution(self) -> dict[bytes, bytes]:
        """Return the values that can tell who made a write, and what its object belonged to.

        Compared with an outdated value, a status update would look like the edits that were made in between.
        """
        deleted = {key: value.version.value for key, value in self.unverified.items() if value.write.value is None}
        return deleted | self.verified

    def complete(self, edits: Iterable[Edit], reader: ObjectReader) -> Iterator[Edit]:
        """Add unverified earlier values to attributed updates, except those of a previous object with the same name."""
        for edit in edits:
            if edit.old is None and edit.is_substantial and edit.write.key in self.unverified:
                unverified = self.unverified[edit.write.key]
                value = unverified.version.value
                if edit.lacks_old and _uid(value, edit.write.key, reader) == edit.uid:
                    edit.old = value
                    if _is_only_edit_since(edit, reader):
                        self.unverified[edit.write.key] = unverified._replace(lacks_only_status=True)
            yield edit

    def lacks_verification(self, edit: Edit) -> bool:
        return edit.write.key not in self.verified and (edit.lacks_old or self._has_unverified(edit))

    def unverified_origins(self, edits: Iterable[Edit]) -> dict[ObjectKey, str]:
        values = {edit.key: self.unverified[edit.write.key] for edit in edits if self._has_unverified(edit)}
        return {key: value.origin for key, value in values.items() if not value.lacks_only_status}

    def _has_unverified(self, edit: Edit) -> bool:
        value = self.unverified.get(edit.write.key)
        return value is not None and value.write.revision == edit.revision and value.version.value is edit.old


def _is_dated_like_wal(snapshot: ParsedSnapshot, log: InferredLog) -> bool:
    """Return False if the WAL was at the snapshot's revision at another time. Both are dated by the same Leases."""
    taken_s = snapshot_time_s(snapshot)
    if taken_s is None:
        return True
    from_s, until_s = log.clock.times_around(snapshot.facts.revision)
    is_too_early = from_s is not None and taken_s < from_s - _LEASE_ERROR_S
    is_too_late = until_s is not None and taken_s > until_s + _LEASE_ERROR_S
    return not (is_too_early or is_too_late)


def _is_only_edit_since(edit: Edit, reader: ObjectReader) -> bool:
    """Return whether an update explains every difference from the backup's value, except in the status.

    The generation counts the changes of the spec. Metadata has no such counter, so it must be unchanged.
    """
    old = reader.read(edit.old, edit.write.key)
    new = reader.read(edit.write.value, edit.write.key)
    if old is None or new is None:
        return False
    generation = old["metadata"].get("generation")
    if not generation or new["metadata"].get("generation") != generation + 1:
        return False
    status = new.get("status")
    is_unobserved = isinstance(status, Mapping) and status.get("observedGeneration") == generation
    if not is_unobserved and edit.author.time_s is None:
        return False
    has_same_metadata = _edited_metadata(old) == _edited_metadata(new)
    return has_same_metadata and not was_edited_between(old, new, (edit.write.time_s, edit.write.until_s))


def _edited_metadata(value: Object) -> list[object]:
    metadata = value["metadata"]
    stored = metadata.get("annotations") or {}
    annotations = {item for item in stored.items() if item[0] not in SYSTEM_ANNOTATIONS}
    return [annotations, *(metadata.get(name) or None for name in ("labels", "finalizers", "ownerReferences"))]


def first_replacements(log: InferredLog) -> Iterator[LoggedWrite]:
    """Yield the first write of each key that existed before it."""
    seen: set[bytes] = set()
    for write in log.writes():
        if not write.is_doubtful and write.key not in seen:
            seen.add(write.key)
            if not write.is_creation:
                yield write


def describe_unverified(origins: Mapping[ObjectKey, str]) -> list[str]:
    """Return one sentence for each backup."""
    names: dict[str, list[str]] = {}
    for key, origin in origins.items():
        names.setdefault(origin, []).append(kubectl_name(key))
    return [
        f"the earlier value of {join_names(objects, MAX_LISTED)} may be outdated: it is from {origin}, and the WAL "
        "lacks a later write, which may have changed only the status"
        for origin, objects in names.items()
    ]


def backups_for(write: LoggedWrite, backups: Iterable[StoredBackup], read: Mapping[str, int]) -> list[StoredBackup]:
    """Return the last backup before a write, and the next one if its history may still have the replaced value.

    ``read`` has the revisions of the backups that were read, by name. A scheduled backup's metadata has only a time.
    """
    written_s = write.time_s or math.inf
    before: list[StoredBackup] = []
    after: list[StoredBackup] = []
    for backup in sorted(backups, key=lambda backup: backup.taken_at_s):
        metadata = backup.metadata
        revision = metadata.snapshot.revision if isinstance(metadata, BackupMetadata) else read.get(backup.name)
        if revision < write.revision if revision else backup.taken_at_s <= written_s:
            before.append(backup)
        elif abs(backup.taken_at_s - written_s) <= _HISTORY_S:
            after.append(backup)
    return before[-1:] + after[:1]


def are_different_clusters(snapshots: Iterable[ParsedSnapshot], prefix: bytes, reader: ObjectReader) -> bool:
    wanted = prefix + b"namespaces/kube-system"
    uids = set()
    for snapshot in snapshots:
        entries = (entry for key, entry in history_entries(snapshot) if key == wanted)
        if first := next(entries, None):
            uids.add(_uid(decode_version(first).value, wanted, reader))
    return len(uids - {""}) > 1


def _uid(value: bytes, key: bytes, reader: ObjectReader) -> str:
    decoded = reader.read(value, key, only_metadata=True)
    return str(decoded["metadata"].get("uid") or "") if decoded else ""

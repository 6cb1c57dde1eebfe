"""The documents of backups, as types: `schema` derives their JSON Schemas from these. Pure."""

from __future__ import annotations

from typing import Literal

from orchestrator.core.backups.catalog import BackupMetadata
from orchestrator.core.backups.host_changes import FileState
from orchestrator.core.backups.host_files import Archived
from orchestrator.core.backups.schedule_status import BackupStatus
from orchestrator.core.model.document import Document
from orchestrator.frozen import Frozen, HashNumber


class Comparison(Frozen):
    """The masters whose snapshots agree, and the others."""

    revision: int | None
    equal: tuple[str, ...]
    differing: dict[str, str]
    missing: tuple[str, ...]


class _TakenDocument(Document):
    """A snapshot that was taken. ``failed`` has the masters without one, with the reason."""

    path: str
    facts: BackupMetadata
    failed: dict[str, str]


class BackupDocument(_TakenDocument):
    """A backup that was taken. ``removed`` are the older ones that its retention has deleted. ``compared`` is the
    comparison of all masters' snapshots, null without `--all-masters`; ``secrets`` is the archive of their files, null
    without `--with-secrets`."""

    kind: Literal["backup"] = "backup"
    removed: tuple[str, ...]
    compared: Comparison | None
    secrets: Archived | None


class LogOf(Frozen):
    """How far the log of a master goes, and when it was last written, in seconds since 1970."""

    host: str
    term: int
    index: int
    written_s: int


class SalvageDocument(_TakenDocument):
    """A salvaged snapshot. ``candidates`` are the masters with data, the best first. ``silent`` are those that
    could not be asked, with the reason: they may have newer writes. ``may_be_missing`` is set if no log was usable."""

    kind: Literal["salvage"] = "salvage"
    may_be_missing: str = ""
    candidates: tuple[LogOf, ...]
    silent: dict[str, str]


class ListedBackup(Frozen):
    """A backup in a list. What nobody has recorded is null."""

    name: str
    file: str
    taken_at_utc: str | None
    cluster: str | None
    revision: int | None
    keys: int | None
    hash_kv: HashNumber | None
    size_bytes: int
    good: bool
    checked: str


class BackupListDocument(Document):
    """The backups in a place, the newest first."""

    kind: Literal["backup-list"] = "backup-list"
    place: str
    backups: tuple[ListedBackup, ...]


class ScheduleDocument(Document):
    """What `backup schedule` would change: the lines of the diff, none if the schedule is already in place."""

    kind: Literal["schedule"] = "schedule"
    changes: tuple[str, ...]


class PutBackDocument(Document):
    """What `put-back` would change: the state of every path by master. ``without`` are masters that the archive does
    not have."""

    kind: Literal["put-back"] = "put-back"
    masters: dict[str, dict[str, FileState]]
    without: tuple[str, ...]


class BackupStatusDocument(Document):
    """The scheduled backups of each master; ``silent`` has the masters that do not answer, with the reason."""

    kind: Literal["backup-status"] = "backup-status"
    masters: tuple[BackupStatus, ...]
    silent: dict[str, str]

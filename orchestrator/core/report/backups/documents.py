"""The JSON documents of the backup commands. The `schema` command derives their JSON Schemas from these types."""

from typing import Literal

from pydantic import Field

from orchestrator.core.backups.catalog import BackupMetadata
from orchestrator.core.backups.host_files import StoredArchive
from orchestrator.core.backups.rebuild_status import RebuildStatus
from orchestrator.core.backups.wal_archive import WalCoverage, WalGap, WalWindow
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.core.monitor.state import BackupStatus
from orchestrator.core.replay.salvage_choice import SalvageLoss
from orchestrator.frozen import Document, Frozen, HashNumber


class SnapshotComparison(Frozen):
    """The result of comparing the snapshots of all masters.

    Attributes:
        revision: The revision at which the snapshots were compared, or null if their contents could not be compared.
        equal: The largest group of masters whose snapshots agree.
        differing: For each master outside that group, how its snapshot differs.
        missing: The masters that provided no snapshot.
    """

    revision: int | None
    equal: tuple[str, ...]
    differing: dict[str, str]
    missing: tuple[str, ...]


class _TakenDocument(Document):
    """The fields that are common to a backup and a snapshot that was salvaged from a data directory.

    Attributes:
        path: Where the snapshot was stored.
        facts: The content of the snapshot's metadata file.
        failed: The masters that could not provide a snapshot, each with the reason.
    """

    path: str
    facts: BackupMetadata
    failed: dict[str, str]


class BackupDocument(_TakenDocument):
    """The result of taking a backup.

    Attributes:
        removed: The older backups that the retention policy deleted.
        compared: The comparison of all masters' snapshots, or null without `--all-masters`.
        secrets: The archive of the masters' configuration, certificates and keys, or null without `--with-secrets`.
        replaced: The newest earlier backup whose cluster this one has replaced; empty if there is none.
        write_only: Whether the store denied read access to the backup, so the stored copy is not verified.
        keeps_versions: Whether the store only hides the removed backups.
        restore_blockers: What would prevent restoring this backup.
        writer_warning: Why a restore would not choose this backup from its directory; null if it would.
    """

    kind: Literal["backup"] = "backup"
    removed: tuple[str, ...]
    compared: SnapshotComparison | None
    secrets: StoredArchive | None
    replaced: str = ""
    write_only: bool = False
    keeps_versions: bool = False
    restore_blockers: tuple[Finding, ...] = ()
    writer_warning: str | None = None


class WalPosition(Frozen):
    """The Raft term and index of the last entry in a master's WAL.

    ``written_s`` is the time of the last write, in seconds since 1970.
    """

    host: str
    term: int
    index: int
    written_s: int


class SalvageDocument(_TakenDocument):
    """The result of salvaging a snapshot from a master's data directory.

    Attributes:
        may_be_missing: A description of the writes that the snapshot may lack. It is empty if `lost.entries` is 0.
        base: The data that the snapshot was made from.
        unused: For each other database or backup that was tried, why it was not used.
        replay: How the WAL was replayed onto the base, unless etcd has opened the member's data or no WAL was used.
        candidates: The masters that have data, best first.
        silent: The unreachable masters, each with the reason. They may have newer writes.
    """

    kind: Literal["salvage"] = "salvage"
    may_be_missing: str = ""
    base: str
    lost: SalvageLoss
    unused: dict[str, str]
    replay: ReplayFacts | None = None
    candidates: tuple[WalPosition, ...]
    silent: dict[str, str]


class ListedBackup(Frozen):
    """One entry in a list of backups. Values that were not recorded are null.

    Attributes:
        name: The backup's name, which is ``file`` without its suffixes.
        file: The path of the backup's file, relative to the location.
        kubernetes_versions: The versions of the API servers: several in the middle of an upgrade, and none if unknown.
        keys: The number of live keys in the snapshot.
        good: Whether the backup has metadata and its file has the recorded size.
        checked: What was checked when the backup was taken, or why the backup cannot be trusted.
        wal: How far the WAL archive in the same directory continues the backup.
    """

    name: str
    file: str
    taken_at_utc: str | None
    cluster: str | None
    kubernetes_versions: tuple[str, ...]
    revision: int | None
    keys: int | None
    hash_kv: HashNumber | None
    size_bytes: int
    good: bool
    checked: str
    wal: WalCoverage | None = None


class BackupListDocument(Document):
    """The backups in one location, newest first. ``place`` is the path or URL of that location.

    Attributes:
        backups: The `.db` files in the directory itself or, if it has none, all backups that were found.
        other_backups: The remaining backups, which are in subdirectories or have other names.
        skipped: By path, why a file or directory is not listed. Beside backups, only those that may hold a snapshot.
        secrets_archives: The newest archive of each host's certificates and keys.
    """

    kind: Literal["backup-list"] = "backup-list"
    place: str
    backups: tuple[ListedBackup, ...]
    other_backups: tuple[ListedBackup, ...] = ()
    skipped: dict[str, str] = Field(default_factory=dict)
    secrets_archives: tuple[str, ...] = ()


class ScheduleDocument(Document):
    """The changes that `backup schedule` would make to the masters' files, as diff lines.

    ``changes`` is empty if the schedule is up to date. ``restore_blockers`` would prevent restoring its backups.
    ``warnings`` are about the disks' room, and about the losses that `--override` has accepted.
    """

    kind: Literal["schedule"] = "schedule"
    changes: tuple[str, ...]
    restore_blockers: tuple[Finding, ...] = ()
    upload_warning: str | None = None
    warnings: tuple[Finding, ...] = ()


class BackupProblem(Frozen):
    """A problem of the scheduled backups.

    Attributes:
        level: `ok` for a note, `warning`, `unknown` or `critical`.
        host: Empty if it concerns the whole cluster.
        next: The command that clears it. If that is empty, ``what`` says what to repair.
    """

    level: str
    host: str
    what: str
    next: str


class BackupStatusDocument(Document):
    """The status of the scheduled backups.

    Attributes:
        silent: The reason for each master whose status could not be read.
        verdict: The most severe level of ``problems``, or `ok`.
        latest: The backup that `--snapshot latest` chooses, or null if it refuses.
        recoverable_until_s: The last moment that can be recovered while the masters' disks survive, in seconds since
            1970, or null if there is none.
        uploaded_until_s: The same for the files that were uploaded, which is all that is left if those disks are lost.
    """

    kind: Literal["backup-status"] = "backup-status"
    masters: tuple[BackupStatus, ...]
    silent: dict[str, str]
    rebuild: RebuildStatus | None = None
    verdict: str
    latest: str | None
    recoverable_until_s: int | None = None
    uploaded_until_s: int | None = None
    problems: tuple[BackupProblem, ...]


class CopyStatusDocument(Document):
    """The status of the backups in one location, such as the off-site copy.

    Attributes:
        cluster: Null if the location has no good backup, or those of several clusters.
        latest: The newest good backup, which is ``age_s`` old.
        recoverable_until_s: The last moment that this copy can recover, in seconds since 1970.
        windows: The periods that a backup and the WAL can recover, oldest first.
        secrets_archives: The newest archive of each host's certificates and keys.
        verdict: The most severe level of ``problems``, or `ok`.
    """

    kind: Literal["backup-copy-status"] = "backup-copy-status"
    place: str
    cluster: str | None
    latest: str | None
    age_s: int | None
    recoverable_until_s: int | None
    windows: tuple[WalWindow, ...]
    gaps: tuple[WalGap, ...]
    secrets_archives: tuple[str, ...]
    verdict: str
    problems: tuple[BackupProblem, ...]

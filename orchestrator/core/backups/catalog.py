"""Stored backups: their names and metadata, which one is the newest, and which old ones to remove.

A backup is a snapshot file with a metadata file next to it. The backup is called good if its metadata is readable and
its snapshot file has the recorded size.

This module also chooses the members from which a new backup is taken, and checks a backup against its metadata.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from pydantic import field_validator

from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.core.text import printable
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.core.times import parse_timestamp
from orchestrator.errors import NextStep, OrchestratorError, RefusedError, UsageError, suggest_retry
from orchestrator.etcd.snapshot import SnapshotFacts, migrate_secret_keys
from orchestrator.formats import FormatError, load_stored, validate_stored
from orchestrator.frozen import Frozen, canonical_json
from orchestrator.parse_limit import MAX_PARSE_MEMORY_BYTES, estimate_model_memory
lazy from orchestrator.core.hosts.host_facts import HostFacts
lazy from orchestrator.core.hosts.membership import Membership

SNAPSHOT_SUFFIX, METADATA_SUFFIX, SECRETS_SUFFIX = ".db", ".json", ".secrets.tar.age"
"""The suffixes of a backup's files: the snapshot, its metadata, and the archive of the masters' secrets."""
_BACKUP_FILE = re.compile(r"(?P<name>.+?)\.db(\.zst|\.gz)?(\.age)?", re.DOTALL)
"""The name of a backup's file, which may be compressed, encrypted, or both."""
MAX_METADATA_BYTES = 1 << 20
"""The size limit for reading a metadata file. The orchestrator never writes a larger one."""
OFFLINE_FAULT = "it is in an archive storage class, such as Glacier, and must first be restored there"


class FileFingerprint(Frozen):
    """The size and the sha256 of a whole file, which a script can determine without reading the database's pages."""

    size_bytes: int
    sha256: str


class EncodedFile(FileFingerprint):
    """A backup file that is compressed or encrypted. ``ending`` follows `.db` in its name, as in `.zst.age`."""

    ending: str


class _CommonMetadata(Frozen):
    """The state of the cluster when a backup was taken. The checks before a restore use these values.

    Values that could not be read are empty, or absent from ``shared_files``.

    Attributes:
        host: The master from which the backup was taken.
        member: The name of that master's etcd member.
        shared_files: The sha256 of each file that all masters must share, by path. These are the CAs, the
            service-account keys and the encryption configuration.
        encryption_keys: The provider and the name of each key in the API server's encryption configuration.
        key_fingerprints: The fingerprints of those keys. Releases before 0.13.0 did not record them.
        has_quorum: Whether the member had a quorum. If not, the backup may lack writes that other members have.
        kubernetes_versions: The versions of the API servers. There are several in the middle of an upgrade.
        packed: The compressed or encrypted file, or None if the stored file is the plain snapshot.
    """

    format: int = 1
    cluster: str
    taken_at_utc: str
    host: str
    member: str
    etcd_version: str
    cluster_id: str
    shared_files: dict[str, str]
    encryption_keys: tuple[str, ...]
    key_fingerprints: tuple[KeyFingerprint, ...] = ()
    has_quorum: bool = True
    kubernetes_versions: tuple[str, ...] = ()
    packed: EncodedFile | None = None


class BackupMetadata(_CommonMetadata):
    """The metadata of a backup that the `backup` command has taken and verified."""

    snapshot: SnapshotFacts

    @field_validator("snapshot", mode="before")
    @classmethod
    def _migrate(cls, snapshot: object) -> object:
        migrate_secret_keys(snapshot)
        return snapshot

    @property
    def file(self) -> SnapshotFacts | FileFingerprint:
        return self.packed or self.snapshot

    @property
    def suffix(self) -> str:
        """The suffix that follows the backup's name in its file name, such as `.db.zst`."""
        return f"{SNAPSHOT_SUFFIX}{self.packed.ending if self.packed else ''}"


class ScheduledBackupMetadata(_CommonMetadata):
    """The metadata of a scheduled backup, which a master writes with ``templates/units/facts.sh``.

    ``kube_system_uid`` is the UID of the kube-system namespace, which identifies the cluster. If the master archives
    its WAL, ``wal_segment`` is the segment that was open before the snapshot began, and ``wal_series`` is its series.
    """

    snapshot: FileFingerprint
    kube_system_uid: str = ""
    wal_series: str = ""
    wal_segment: str = ""
    alarms: tuple[str, ...] = ()
    auth_enabled: bool = False

    @property
    def file(self) -> FileFingerprint:
        return self.packed or self.snapshot


@dataclass(frozen=True, slots=True)
class StoredBackup:
    """A backup that was found in a storage location.

    Attributes:
        name: The backup's name, which is ``file`` without its suffixes.
        taken_at_s: When the backup was taken, or 0 if neither its name nor its metadata gives the time.
        good: Whether the backup has metadata and its file has the recorded size.
        metadata_error: Why the metadata file cannot be read, if it exists but is invalid.
        is_ours: For another tool's snapshot, whether its content shows that it is this cluster's; None if it may be.
        is_offline: Whether its file or its metadata is in an archive storage class. It is then not good.
        modified_s: When its file was last written, or 0 if that is unknown.
    """

    name: str
    taken_at_s: float
    good: bool
    file: str = ""
    size_bytes: int = 0
    metadata: BackupMetadata | ScheduledBackupMetadata | None = None
    metadata_error: str = ""
    is_ours: bool | None = True
    is_offline: bool = False
    modified_s: int = field(default=0, compare=False)

    @property
    def kubernetes_versions(self) -> tuple[str, ...]:
        return self.metadata.kubernetes_versions if self.metadata else ()

    @property
    def has_quorum(self) -> bool:
        return self.metadata is not None and self.metadata.has_quorum

    @property
    def has_wal_base(self) -> bool:
        """Whether the backup was taken by a schedule that archives the WAL."""
        return isinstance(self.metadata, ScheduledBackupMetadata) and bool(self.metadata.wal_segment)

    @property
    def fault(self) -> str:
        """Why the backup is not good, or an empty string if it is good."""
        if self.good:
            return ""
        if self.is_offline:
            return OFFLINE_FAULT
        if self.metadata:
            return f"it has {self.size_bytes:,} bytes, but was stored with {self.metadata.file.size_bytes:,}"
        return f"its metadata file is {self.metadata_error or 'missing'}"


def format_metadata(metadata: BackupMetadata | ScheduledBackupMetadata) -> str:
    return canonical_json(metadata) + "\n"


def read_backup_metadata(text: bytes) -> BackupMetadata | ScheduledBackupMetadata:
    """Parse a metadata file, whether the `backup` command or a scheduled backup wrote it. Raises FormatError."""
    if estimate_model_memory(text) > MAX_PARSE_MEMORY_BYTES:
        raise FormatError("too large")
    document = load_stored(text, newest=1)
    snapshot = document.get("snapshot")
    if isinstance(snapshot, dict) and "revision" in snapshot:
        return validate_stored(BackupMetadata, document)
    return validate_stored(ScheduledBackupMetadata, document)


def recorded_kubernetes_versions(metadata_text: bytes, snapshot: SnapshotFacts) -> tuple[str, ...]:
    """Return the versions in a metadata file, or none if it is unreadable or describes another snapshot."""
    try:
        metadata = read_backup_metadata(metadata_text)
    except FormatError:
        return ()
    return metadata.kubernetes_versions if metadata.snapshot.sha256 == snapshot.sha256 else ()


def strip_backup_suffix(path: str) -> str:
    """Return the path without its backup suffixes, or an empty string if it is not the path of a backup."""
    match = _BACKUP_FILE.fullmatch(path)
    return match["name"] if match else ""


def metadata_path_for(path: str) -> str:
    """Return the path of a backup's metadata file, or an empty string if ``path`` is not the path of a backup."""
    name = strip_backup_suffix(path)
    return f"{name}{METADATA_SUFFIX}" if name else ""


def backup_file_names(file: str, *, with_archive: bool = True) -> tuple[str, ...]:
    """Return the names of the files that belong to a backup: the snapshot, its metadata and its secrets archive."""
    if with_archive:
        return file, metadata_path_for(file), f"{strip_backup_suffix(file)}{SECRETS_SUFFIX}"
    return file, metadata_path_for(file)


def describe_stored_backup(file: str, size_bytes: int, metadata_text: bytes, modified_s: int = 0) -> StoredBackup:
    metadata, metadata_error, name = None, "", strip_backup_suffix(file)
    try:
        metadata = read_backup_metadata(metadata_text) if metadata_text.strip() else None
    except FormatError as error:
        metadata_error = printable(str(error))
    taken_at_s = parse_timestamp(name[-len("20261123t030000z") :]) or (
        parse_timestamp(metadata.taken_at_utc) if metadata else None
    )
    good = metadata is not None and metadata.file.size_bytes == size_bytes
    return StoredBackup(
        name, taken_at_s or 0.0, good, file, size_bytes, metadata, metadata_error, modified_s=modified_s
    )


def cluster_of_backup(file: str, metadata_text: bytes) -> str | None:
    """Return the cluster's name from a backup's metadata, or else from its file name."""
    backup = describe_stored_backup(file, 0, metadata_text)
    if backup.metadata:
        return backup.metadata.cluster
    cluster, _, timestamp = backup.name.rpartition("-")
    return cluster if cluster and parse_timestamp(timestamp) else None


def is_backup_of(file: str, cluster: str) -> bool:
    """Return whether the file is named like a backup of this cluster, or of any cluster if ``cluster`` is empty."""
    name = strip_backup_suffix(file)
    if not cluster:
        return bool(name)
    return name.startswith(f"{cluster}-") and parse_timestamp(name.removeprefix(f"{cluster}-")) is not None


def make_backup_name(cluster: str, at_utc: str) -> str:
    """Return the name for a new backup, such as `prod-1-20261123t030000z`. These names sort by time."""
    return f"{cluster}-{at_utc.replace('-', '').replace(':', '').lower()}"


def newest_good_backup(
    backups: Iterable[StoredBackup], cluster: str, location: str, list_command: NextStep, now_s: float
) -> StoredBackup:
    """Return the newest good backup of a cluster, except for those of ``outrun_backups``. See ``_newest_by_time``."""
    backups = tuple(backups)
    _newest_by_time(backups, cluster, location, list_command, now_s)
    good = good_backups_of(backups, cluster)
    outrun = set(map(id, outrun_backups(good)))
    return max((backup for backup in good if id(backup) not in outrun), key=lambda backup: backup.taken_at_s)


def good_backups_of(backups: Iterable[StoredBackup], cluster: str) -> list[StoredBackup]:
    return [backup for backup in backups if backup.good and backup.metadata and backup.metadata.cluster == cluster]


def outrun_backups(good: Iterable[StoredBackup]) -> list[StoredBackup]:
    """Return the scheduled backups of a master that was cut off, if another master has backed up a quorum's data since.

    A member without a quorum gets no writes, so all its backups have the data from before the first of them. Without
    such another backup they may be the best, as those of the last survivor are.
    """
    dated = sorted(good, key=lambda backup: backup.taken_at_s)
    last_quorum_s = max((backup.taken_at_s for backup in dated if backup.has_quorum), default=0)
    cut_off_s: dict[tuple[str, str], float] = {}
    outrun = []
    for backup in dated:
        if isinstance(backup.metadata, ScheduledBackupMetadata):
            member = (backup.metadata.host, backup.metadata.cluster_id)  # a restore changes the id
            if backup.has_quorum:
                cut_off_s.pop(member, None)
            elif cut_off_s.setdefault(member, backup.taken_at_s) < last_quorum_s:
                outrun.append(backup)
    return outrun


def describe_lacking_quorum(backups: Iterable[StoredBackup], chosen: StoredBackup) -> str | None:
    """Name the alternative to the chosen backup, if either of them was taken without a quorum."""
    assert chosen.metadata is not None
    good = sorted(good_backups_of(backups, chosen.metadata.cluster), key=lambda backup: -backup.taken_at_s)
    if good[0].taken_at_s > chosen.taken_at_s:
        return f"{good[0].file} is newer, but its master had no quorum, and {chosen.file} has later writes"
    alternative = next((backup for backup in good if backup.has_quorum), None)
    if alternative and alternative.metadata and not chosen.has_quorum:
        other = f"{alternative.file} from {alternative.metadata.host}"
        return f"{chosen.file} was taken without a quorum, and may lack writes; the newest with one is {other}"
    return None


def _newest_by_time(
    backups: Sequence[StoredBackup], cluster: str, location: str, list_command: NextStep, now_s: float
) -> StoredBackup:
    """Return the newest good backup of a cluster.

    ``list_command`` is the command that lists the backups; every error suggests it.

    Raises UsageError if there is no good backup, or if two different clusters with this name have backups here. Raises
    RefusedError if it is unclear which backup is the newest. That happens if a newer backup cannot be read. It
    also happens if a backup is dated in the future, because either that date or this machine's clock may be wrong.
    """
    good = good_backups_of(backups, cluster)
    newest = max(good, key=lambda backup: backup.taken_at_s, default=None)
    faulty = newer_faulty_backups(backups, newest)
    if newest is None:
        reasons = "".join(f"; {backup.file}: {backup.fault}" for backup in faulty[:3])
        raise UsageError(f"no good backup of {cluster} in {location}{reasons}", list_command)
    for backup in faulty:
        if backup.metadata_error or backup.is_offline:
            raise RefusedError(
                f"{backup.file} in {location} is newer than {newest.file}, but {backup.fault}; "
                "specify which file to use",
                list_command,
            )
    if newest.taken_at_s > now_s + MAX_CLOCK_AHEAD_S:
        raise RefusedError(
            f"{newest.file} in {location} is dated in the future: correct this machine's clock, or move that backup",
            list_command,
        )
    others = (backup for backup in good if from_different_clusters(backup.metadata, newest.metadata))
    if other := next(others, None):
        raise UsageError(
            f"two clusters named {cluster} have backups in {location}: {newest.name} and {other.name}; specify a file",
            list_command,
        )
    return newest


def newer_faulty_backups(backups: Iterable[StoredBackup], chosen: StoredBackup | None) -> tuple[StoredBackup, ...]:
    """Return the faulty backups that are at least as new as the chosen one, newest first."""
    since_s = chosen.taken_at_s if chosen else 0
    faulty = (backup for backup in backups if not backup.good and backup.taken_at_s >= since_s)
    return tuple(sorted(faulty, key=lambda backup: backup.taken_at_s, reverse=True))


def from_different_clusters(
    one: BackupMetadata | ScheduledBackupMetadata | None, other: BackupMetadata | ScheduledBackupMetadata | None
) -> bool:
    """Return whether two backups are certainly from different clusters.

    The UID of the kube-system namespace decides, because it never changes. If a UID is unknown, the clusters count as
    different if they have no key or certificate in common: these files may be replaced, but not all at once.
    """
    uids = {cluster_uid(metadata) for metadata in (one, other) if metadata}
    if all(uids):
        return len(uids) > 1
    files = [set(metadata.shared_files.values()) for metadata in (one, other) if metadata and metadata.shared_files]
    return len(files) == 2 and not files[0] & files[1]


def cluster_uid(metadata: BackupMetadata | ScheduledBackupMetadata | None) -> str:
    """Return the UID of a backup's kube-system namespace, or an empty string if it is unknown."""
    if isinstance(metadata, BackupMetadata):
        return metadata.snapshot.kube_system_uid or ""
    return metadata.kube_system_uid if metadata else ""


def backup_candidates(membership: Membership) -> tuple[HostFacts, ...]:
    """Return the masters from which a backup can be taken, highest revision first.

    These are the masters in the cluster's quorum. If the cluster has no quorum, each of its masters whose member
    responds is returned, because etcd serves a snapshot even without a quorum.
    """
    side = membership.working_side()
    if side is None:
        return ()
    candidates = (side.serving or side.masters).values()
    return tuple(sorted(candidates, key=lambda facts: facts.member.revision, reverse=True))


def describe_backup(
    cluster: str,
    at_utc: str,
    facts: HostFacts,
    snapshot: SnapshotFacts,
    cluster_id: str = "",
    kubernetes_versions: tuple[str, ...] = (),
) -> BackupMetadata:
    """Build the metadata for a backup of the etcd member on the master that ``facts`` describes.

    ``cluster_id`` is needed only if the member does not respond.
    """
    assert facts.member.config is not None
    return BackupMetadata(
        cluster=cluster,
        taken_at_utc=at_utc,
        host=facts.host,
        member=facts.member.config.member,
        etcd_version=facts.member.version,
        cluster_id=facts.member.cluster_id or cluster_id,
        snapshot=snapshot,
        shared_files=dict(facts.member.trust.files),
        encryption_keys=facts.member.trust.encryption_keys or (),
        key_fingerprints=facts.member.trust.key_fingerprints,
        has_quorum=facts.member.has_quorum,
        kubernetes_versions=kubernetes_versions,
    )


def require_newest_good(
    backups: Iterable[StoredBackup], cluster: str, location: str, list_command: NextStep, now_s: float
) -> StoredBackup:
    """Return the newest backup of a cluster, and raise RefusedError if that backup is not good.

    This suits a check of the backups, which must report the problem. A restore calls ``newest_good_backup`` instead,
    which falls back to an older backup. The errors of that function are raised here too.
    """
    candidates = [backup for backup in backups if not backup.metadata or backup.metadata.cluster == cluster]
    newest = max(candidates, key=lambda backup: (backup.taken_at_s, not backup.good), default=None)
    if newest and not newest.good:
        raise RefusedError(
            f"the newest backup is incomplete: {newest.file} in {location}: {newest.fault}", list_command
        )
    return _newest_by_time(candidates, cluster, location, list_command, now_s)


def snapshot_mismatch_error(backup: StoredBackup, address: str, sha256: str) -> RefusedError | None:
    """Return an error if the sha256 of the decrypted, uncompressed snapshot differs from the backup's metadata."""
    return _mismatch_error(address) if backup.metadata and backup.metadata.snapshot.sha256 != sha256 else None


def stored_file_mismatch_error(backup: StoredBackup, address: str, sha256: str) -> RefusedError | None:
    """Return an error if the sha256 of the stored, possibly compressed or encrypted file differs from the metadata."""
    return _mismatch_error(address) if backup.metadata and backup.metadata.file.sha256 != sha256 else None


def _mismatch_error(address: str) -> RefusedError:
    return RefusedError(f"{address} is not the file that was stored: its metadata file records a different sha256")


CHECKSUM_SUFFIX = ".sha256"
MAX_CHECKSUM_BYTES = 1 << 20
"""The size limit for reading a checksum file."""
_SUM = r"(?P<sum>[0-9a-f]{64})"
_LINE_FORMATS = (
    re.compile(rf"\\?{_SUM}(?:\s+\*?(?P<path>.*))?", re.IGNORECASE),
    re.compile(rf"\\?SHA(?:2-)?256 ?\((?P<path>.*)\) ?= ?{_SUM}", re.IGNORECASE),
)


def recorded_checksums(text: str, name: str) -> frozenset[str]:
    """Return the checksums that a checksum file records for the file ``name``.

    The formats are those of `sha256sum`, `shasum`, BSD's `sha256` and OpenSSL. If there is only one checksum, the file
    name next to it is ignored, because the snapshot and its checksum file may have been renamed.
    """
    entries = [match for line in text.splitlines() for form in _LINE_FORMATS if (match := form.fullmatch(line.strip()))]
    if len(entries) > 1:
        entries = [entry for entry in entries if re.split(r"[/\\]", entry["path"] or "")[-1] == name]
    return frozenset(entry["sum"].lower() for entry in entries)


BackupPicker = Callable[[Iterable[StoredBackup], str, str, NextStep, float], StoredBackup]
"""A function that chooses the newest usable backup from a list.

Its arguments are the backups, the cluster's name, the location's name, the command that lists the backups, and the
current time. If the newest backup is faulty, ``newest_good_backup`` falls back to an older one, whereas
``require_newest_good`` raises an error.
"""


class NameTakenError(OrchestratorError):
    """Another backup of a cluster with this name began in the same second."""

    def __init__(self, address: object) -> None:
        super().__init__(f"{address} already exists", suggest_retry())

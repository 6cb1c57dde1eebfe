"""Choose the secrets archives that match a snapshot.

`backup --with-secrets` stores one archive of all hosts, `CLUSTER-TIME.secrets.tar.age`. Under a schedule, each host
stores its own, `CLUSTER-TIME.HOST.secrets.tar.age`, some minutes after its files have changed. So the files of a given
moment are in the last archive before that moment, or in the first one after it.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.core.backups.catalog import SECRETS_SUFFIX, StoredBackup
from orchestrator.core.backups.host_files import ArchiveMetadata, ScheduledArchiveMetadata
from orchestrator.core.text import format_utc
from orchestrator.core.times import parse_timestamp

ALL_HOSTS = ""
"""The placeholder host name of an archive that contains the files of all hosts."""


@dataclass(frozen=True, slots=True, order=True)
class ArchiveName:
    saved_s: float
    host: str
    file: str


@dataclass(frozen=True, slots=True)
class SnapshotTime:
    """The time of a snapshot's data.

    Attributes:
        shared_files: The sha256 of the masters' CAs and keys when the backup was taken, by path.
        is_replayed: Whether the data is newer than the backup, so that a key may have been rotated since.
    """

    at_s: float
    shared_files: Mapping[str, str] = field(default_factory=dict)
    is_replayed: bool = False


def parse_archive_names(files: Iterable[str], cluster: str) -> list[ArchiveName]:
    """Return the cluster's archives among these file names, oldest first."""
    pattern = rf"{re.escape(cluster)}-(?P<time>\d{{8}}t\d{{6}}z)(\.(?P<host>[\w.-]+))?{re.escape(SECRETS_SUFFIX)}"
    names = []
    for file in files:
        match = re.fullmatch(pattern, file)
        if match and (saved_s := parse_timestamp(match["time"])):
            names.append(ArchiveName(saved_s, match["host"] or ALL_HOSTS, file))
    return sorted(names)


def newest_archives(files: Collection[str], clusters: Iterable[str]) -> list[ArchiveName]:
    """Return the newest archive of each host of these clusters."""
    newest = {(cluster, name.host): name for cluster in clusters for name in parse_archive_names(files, cluster)}
    return [newest[key] for key in sorted(newest)]


def describe_archives(names: Sequence[ArchiveName]) -> str:
    hosts = [f"{name.host or 'all masters'} ({format_utc(int(name.saved_s))})" for name in names]
    return f"archives of {', '.join(hosts)}" if hosts else "no archive of the masters' certificates and keys"


def archives_around(names: Sequence[ArchiveName], host: str, at_s: float) -> list[ArchiveName]:
    """Return the host's last archive up to that time and its first one afterwards, if they exist."""
    own = [name for name in names if name.host == host]
    before = [name for name in own if name.saved_s <= at_s]
    after = [name for name in own if name.saved_s > at_s]
    return before[-1:] + after[:1]


def is_of_other_cluster(about: ArchiveMetadata, moment: SnapshotTime) -> bool:
    """Return whether all CAs and keys differ from the backup's. A cluster never replaces them all at once."""
    if not about.shared_files.keys() & moment.shared_files.keys():
        return False
    return set(about.shared_files.values()).isdisjoint(moment.shared_files.values())


def unchanged_since_s(about: ArchiveMetadata) -> float:
    """Return the earliest time at which the host is known to have had these files."""
    if isinstance(about, ScheduledArchiveMetadata):
        return about.changed_at_s
    return parse_timestamp(about.taken_at_utc) or 0


def rank_fit(about: ArchiveMetadata, moment: SnapshotTime) -> tuple[bool, bool, float]:
    """Return a sort key that is highest for the best archive. Matching key hashes count for more than timestamps."""
    has_same_keys = not moment.is_replayed and moment.shared_files.items() <= about.shared_files.items()
    since_s = unchanged_since_s(about)
    return has_same_keys, since_s <= moment.at_s, -abs(moment.at_s - since_s)


def needed_archives(
    names: Sequence[ArchiveName], backups: Iterable[StoredBackup], expired: Collection[str]
) -> set[str]:
    """Return the archives of the retained backups. A backup without its own archive relies on an earlier backup's."""
    needed = set[str]()
    for backup in backups:
        if backup.name not in expired:
            needed.update(name.file for name in archives_around(names, ALL_HOSTS, backup.taken_at_s)[:1])
    return needed

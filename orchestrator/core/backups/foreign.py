"""The results of a search for backups. Snapshots from other tools can have any name, and lack metadata."""

import posixpath
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from orchestrator.core.backups.catalog import (
    CHECKSUM_SUFFIX,
    METADATA_SUFFIX,
    SECRETS_SUFFIX,
    StoredBackup,
    is_backup_of,
    strip_backup_suffix,
)
from orchestrator.core.backups.wal_archive import ARCHIVE_DIRECTORY
from orchestrator.core.text import join_names, printable
from orchestrator.core.times import to_unix_time
from orchestrator.etcd.snapshot import SnapshotFacts

_MAX_DEPTH = 5
_MAX_REASONS = 6
_DATE = re.compile(
    r"(?<!\d)(20\d\d)[-_./]?(0[1-9]|1[0-2])[-_./]?([0-3]\d)"
    r"(?:[-_./ Tt]?([0-2]\d)[-_.:]?([0-5]\d)(?:[-_.:]?([0-5]\d))?)?(?!\d)"
)
"""A date that starts with the year, and an optional time. In any other order, day and month can be confused."""
_OTHER_TIME = re.compile(r"\d\d[-_.]\d\d[-_.]20\d\d([-_.: T]?\d\d){0,3}|(?<!\d)1\d{9}(?!\d)")
"""A date that ends with the year, or seconds since 1970."""
_YEAR_LAST = re.compile(r"(?<!\d)(?<!20\d\d[-_.])([0-3]\d)[-_.]([0-3]\d)[-_.](20\d\d)(?!\d)")


@dataclass(frozen=True, slots=True)
class ListedFile:
    name: str
    size_bytes: int
    modified_s: float


@dataclass(frozen=True, slots=True)
class ForeignSnapshot:
    """What an intact snapshot without metadata says about itself."""

    facts: SnapshotFacts
    root_ca_sha256: str = ""
    kubernetes_versions: tuple[str, ...] = ()

    @property
    def date_s(self) -> float:
        """When a kubelet last renewed its lease; 0 if none has."""
        renewal = self.facts.newest_renewal_utc
        return to_unix_time(renewal) if renewal else 0

    @property
    def has_namespaces(self) -> bool:
        """Only the keys count, so this holds for encrypted namespaces too."""
        return "namespaces" in self.facts.stored_with

    @property
    def newness(self) -> tuple[float, int]:
        """A restore resets the revision, so it only decides between snapshots with the same date."""
        return self.date_s, self.facts.revision if self.date_s else 0


class SnapshotLikelihood(Enum):
    """Whether a skipped file or directory may hold a snapshot."""

    UNREADABLE = auto()
    """It may contain a snapshot, but cannot be read even if the operator specifies it."""
    UNDECIDED = auto()
    """Unknown until the whole file is read."""
    NONE = auto()


@dataclass(frozen=True, slots=True)
class Skipped:
    """The name of a directory ends with a slash."""

    name: str
    reason: str
    prospect: SnapshotLikelihood = SnapshotLikelihood.NONE


@dataclass(frozen=True, slots=True)
class Survey:
    """The results of a search, with the newest files first. Names are relative to the searched directory."""

    backups: tuple[StoredBackup, ...]
    skipped: tuple[Skipped, ...] = ()
    files: tuple[ListedFile, ...] = ()

    @property
    def top_level(self) -> list[StoredBackup]:
        return [backup for backup in self.backups if "/" not in backup.file]

    def backups_of(self, cluster: str) -> list[StoredBackup]:
        """Return the backups to choose from. Those in subdirectories may have been moved aside, so they come second."""
        direct = [backup for backup in self.top_level if is_backup_of(backup.file, cluster)]
        if has_own_backups(direct):
            return direct
        return [backup for backup in self.backups if is_backup_of(posixpath.basename(backup.file), cluster)]

    def foreign_candidates(self) -> list[str]:
        """Return the files of other tools to choose from, or none if this program's backups take precedence."""
        if has_own_backups(self.top_level or self.backups):
            return []
        snapshots = [backup.file for backup in self.backups if not has_own_backups([backup])]
        return snapshots or [skip.name for skip in self.skipped if skip.prospect is SnapshotLikelihood.UNDECIDED]

    def unused(self, used: Iterable[str] = ()) -> list[Skipped]:
        """Return everything but these files, each with the reason why it was skipped."""
        excluded = set(used)
        backups = [Skipped(backup.file, _describe(backup), SnapshotLikelihood.UNDECIDED) for backup in self.backups]
        return [skip for skip in (*backups, *self.skipped) if skip.name not in excluded]


def _describe(backup: StoredBackup) -> str:
    if backup.metadata:
        return backup.fault or f"a backup of {backup.metadata.cluster}"
    return "no metadata, so the cluster is unknown"


def promising(skipped: Iterable[Skipped]) -> list[Skipped]:
    return [skip for skip in skipped if skip.prospect is not SnapshotLikelihood.NONE]


def describe_skipped(skipped: Iterable[Skipped]) -> list[str]:
    """Return a few lines, one for each reason. Paths that may contain a snapshot come first."""
    names: dict[str, list[str]] = {}
    for skip in sorted(skipped, key=lambda skip: skip.prospect is SnapshotLikelihood.NONE):
        names.setdefault(skip.reason, []).append(skip.name)
    reasons = list(names)
    lines = [f"{join_names(names[reason])}: {printable(reason)}" for reason in reasons[:_MAX_REASONS]]
    if rest := [*names[reason] for reason in reasons[_MAX_REASONS:]]:
        lines.append(f"{join_names(rest)}: other reasons")
    return lines


def skip_by_name(path: str) -> Skipped | None:
    if posixpath.basename(path).startswith("."):
        return Skipped(path, "hidden")
    if path.endswith((METADATA_SUFFIX, SECRETS_SUFFIX, CHECKSUM_SUFFIX)):
        return Skipped(path, "named like metadata, a checksum or a secrets archive")
    if path.endswith((".part", ".partial", ".packing", ".tmp")):
        return Skipped(path, "named like an unfinished file")
    return None


def skip_directory(path: str, siblings: Iterable[ListedFile]) -> Skipped | None:
    name = posixpath.basename(path)
    if name.startswith("."):
        return Skipped(f"{path}/", "hidden")
    if name in (ARCHIVE_DIRECTORY, "lost+found"):
        return Skipped(f"{path}/", "not searched")
    # kubespray leaves a data directory with an empty database next to each snapshot.
    if name == "member" and any(strip_backup_suffix(file.name) for file in siblings):
        return Skipped(f"{path}/", "a data directory next to a snapshot")
    if path.count("/") >= _MAX_DEPTH:
        return Skipped(f"{path}/", f"not searched, over {_MAX_DEPTH} levels deep", SnapshotLikelihood.UNREADABLE)
    return None


def newest_first(files: Iterable[ListedFile]) -> list[ListedFile]:
    """Sort by modification time. Files with a date in their path sort by that date, which survives copying."""
    by_time = sorted(files, key=lambda file: (file.modified_s, file.name), reverse=True)
    names = _with_year_first([file.name for file in by_time])
    dates = {file: max(_DATE.findall(name), default=()) for file, name in zip(by_time, names, strict=True)}
    by_date = iter(sorted(by_time, key=lambda file: dates[file], reverse=True))
    return [next(by_date) if dates[file] else file for file in by_time]


def _with_year_first(names: list[str]) -> list[str]:
    """Rewrite the dates that end with the year, if a day above 12 shows which field is the month."""
    dates = _YEAR_LAST.findall("\n".join(names))
    is_day_first = any(int(first) > 12 for first, _, _ in dates)
    is_month_first = any(int(second) > 12 for _, second, _ in dates)
    if is_day_first == is_month_first:
        return names
    template = r"\3-\2-\1" if is_day_first else r"\3-\1-\2"
    return [_YEAR_LAST.sub(template, name) for name in names]


def without_a_cluster(read: Mapping[str, ForeignSnapshot]) -> dict[str, Skipped]:
    """Return the snapshots that are no candidates, such as those of a second etcd for Events, by path."""
    others = [path for path, snapshot in read.items() if not snapshot.has_namespaces]
    if len(others) == len(read):
        return {}
    reason = "it has no namespace, like a second etcd for Events, or an empty one"
    return {path: Skipped(path, reason, SnapshotLikelihood.UNREADABLE) for path in others}


def order_by_content(paths: Sequence[str], read: Mapping[str, ForeignSnapshot]) -> list[str]:
    """Correct the order of ``newest_first``. A file that was not read keeps its position."""
    by_content = iter(sorted(read, key=lambda path: read[path].newness, reverse=True))
    return [next(by_content) if path in read else path for path in paths]


def newest_of_each_cluster(paths: Sequence[str], read: Mapping[str, ForeignSnapshot]) -> list[str]:
    """Return the first path of each cluster. Without a UID, paths that differ only in a date count as one cluster."""
    series = {path: _OTHER_TIME.sub("", _DATE.sub("", path)) if "/" in path else "" for path in paths}
    uids = {path: found.facts.kube_system_uid for path, found in read.items() if found.facts.kube_system_uid}
    uid_by_series = {series[path]: uid for path, uid in uids.items()}
    newest: dict[str, str] = {}
    for path in paths:
        presumed = uid_by_series.get(series[path], series[path])
        newest.setdefault(uids.get(path, presumed), path)
    return list(newest.values())


def may_be_cron_snapshot(path: str) -> bool:
    """Return whether `check` may open a file that it has found on the laptop."""
    is_other_file = re.search(r"/member/|/pki/|\.(key|pem|crt|conf|ya?ml|log|txt|sh)$", path)
    return not is_other_file and bool(re.search(r"etcd|snap|kube|k8s|\.db\b", path, re.IGNORECASE))


def has_own_backups(backups: Iterable[StoredBackup]) -> bool:
    """Return whether the orchestrator stored any of these, including incomplete backups that lack metadata."""
    return any(backup.metadata or backup.taken_at_s for backup in backups)

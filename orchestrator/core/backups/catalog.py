"""Stored backups: their names, their facts files, which members to ask for one, and which old ones to remove. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.text import printable
from orchestrator.core.timeouts import AHEAD_S
from orchestrator.errors import NextStep, RefusedError, UsageError
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.formats import FormatError, load_stored, validate_stored
from orchestrator.frozen import Frozen, canonical_json
from orchestrator.parse_limit import WEIGHT_MAX, model_weight

ENDING, FACTS_ENDING, SECRETS_ENDING = ".db", ".json", ".secrets.tar.age"
_FILE = re.compile(r"(?P<name>.+?)\.db(\.zst|\.gz)?(\.age)?", re.DOTALL)
"""A backup's file: plain, compressed, encrypted, or both."""
MOST_FACTS_BYTES = 1 << 20
"""A larger facts file is not ours and is not read completely."""
_BREAK_S = 100 * 86400
_SECONDS_OF_A_DAY = 24 * 60 * 60


class FileFacts(Frozen):
    """The facts of a snapshot that a script can find without reading pages. ``sha256`` is the whole file's."""

    size_bytes: int
    sha256: str


class PackedFile(FileFacts):
    """The file of a backup that is compressed or encrypted. ``ending`` follows `.db` in its name, as in `.zst.age`."""

    ending: str


class _Taken(Frozen):
    """What was true when a backup was taken, for the checks before a restore.

    ``shared_files`` has the sha256 by path of each file that all masters must share: certificate authorities,
    service-account keys, the encryption configuration. What could not be read is empty, or missing in
    ``shared_files``. Without a quorum a backup is what one member had: it may lack writes that the others have.
    ``packed`` is None if the stored file is the snapshot itself.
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
    has_quorum: bool = True
    packed: PackedFile | None = None


class BackupMetadata(_Taken):
    """The facts file of a backup that the command `backup` has taken and read."""

    snapshot: SnapshotFacts

    @property
    def file(self) -> SnapshotFacts | FileFacts:
        """The size and sha256 of the stored file."""
        return self.packed or self.snapshot

    @property
    def ending(self) -> str:
        """What follows the backup's name in that of its file."""
        return f"{ENDING}{self.packed.ending if self.packed else ''}"


class ScheduledFacts(_Taken):
    """The facts file of a scheduled backup, written by a master (``templates/units/facts.sh``)."""

    snapshot: FileFacts
    kube_system_uid: str = ""

    @property
    def file(self) -> FileFacts:
        """The size and sha256 of the stored file."""
        return self.packed or self.snapshot


@dataclass(frozen=True, slots=True)
class StoredBackup:
    """A stored backup. ``good``: it has a facts file and the size that the facts say. ``taken_at_s`` is 0 if neither
    its name nor its facts tell the time. ``file`` is the name of its file. ``unreadable`` says why its facts file,
    which exists, cannot be read."""

    name: str
    taken_at_s: float
    good: bool
    file: str = ""
    size_bytes: int = 0
    facts: BackupMetadata | ScheduledFacts | None = None
    unreadable: str = ""

    @property
    def fault(self) -> str:
        """Why the backup is not good; empty if it is."""
        if self.good:
            return ""
        if self.facts:
            return f"it has {self.size_bytes:,} bytes, and was stored with {self.facts.file.size_bytes:,}"
        return f"its facts file is {self.unreadable or 'missing'}"


def facts_text(facts: BackupMetadata | ScheduledFacts) -> str:
    """The content of a backup's facts file."""
    return canonical_json(facts) + "\n"


def read_facts(text: bytes) -> BackupMetadata | ScheduledFacts:
    """Parse a facts file of either kind. Raises FormatError."""
    if model_weight(text) > WEIGHT_MAX:
        raise FormatError("too large")
    document = load_stored(text, newest=1)
    snapshot = document.get("snapshot")
    if isinstance(snapshot, dict) and "revision" in snapshot:
        return validate_stored(BackupMetadata, document)
    return validate_stored(ScheduledFacts, document)


def name_in(path: str) -> str:
    """The path without the endings of a backup's file; empty if the file is no backup."""
    found = _FILE.fullmatch(path)
    return found["name"] if found else ""


def beside(path: str) -> str:
    """The path of the facts file of the backup at that path; empty if the name is not a backup's."""
    name = name_in(path)
    return f"{name}{FACTS_ENDING}" if name else ""


def files_of(file: str) -> tuple[str, ...]:
    """The names of all files of the backup in that file: itself, its facts, and the masters' files."""
    return file, beside(file), f"{name_in(file)}{SECRETS_ENDING}"


def kept(file: str, size_bytes: int, facts: bytes) -> StoredBackup:
    """The backup in that file, with the text of its facts file."""
    found, unreadable, name = None, "", name_in(file)
    try:
        found = read_facts(facts) if facts.strip() else None
    except FormatError as error:
        unreadable = printable(str(error))
    moment = _moment(name[-len("20261123t030000z") :]) or (_moment(found.taken_at_utc) if found else None)
    good = found is not None and found.file.size_bytes == size_bytes
    return StoredBackup(name, moment or 0.0, good, file, size_bytes, found, unreadable)


def belongs(file: str, cluster: str) -> bool:
    """Whether a file is a backup of this cluster, by its name; without a cluster, whether it is a backup at all."""
    name = name_in(file)
    if not cluster:
        return bool(name)
    return name.startswith(f"{cluster}-") and _moment(name.removeprefix(f"{cluster}-")) is not None


def name_of(cluster: str, at_utc: str) -> str:
    """The name of a backup, for example `prod-1-20261123t030000z`. Names sort by time."""
    return f"{cluster}-{at_utc.replace('-', '').replace(':', '').lower()}"


def _moment(text: str) -> float | None:
    """A time as in a backup's name or in its facts, in seconds since 1970; None if it is none."""
    try:
        compact = text.replace("-", "").replace(":", "").lower()
        return datetime.strptime(f"{compact}+0000", "%Y%m%dt%H%M%Sz%z").timestamp()
    except ValueError:
        return None


def lone_snapshot(found: Iterable[StoredBackup]) -> StoredBackup | None:
    """The snapshot of a folder that has no other, if nobody has recorded anything about it: OpenShift's backups are
    such folders. A file with a name of ours and without facts is an incomplete backup."""
    match tuple(found):
        case (StoredBackup(facts=None, taken_at_s=0.0) as lone,):
            return lone
    return None


def newest_of(
    found: Iterable[StoredBackup], cluster: str, place: str, following: NextStep, now_s: float
) -> StoredBackup:
    """The newest good backup of this cluster. Raises UsageError if there is none, or if two clusters have that name:
    ``following`` is the command that lists them. Raises RefusedError if one is dated in the future: either clock may
    be the wrong one, so nobody knows which backup is the newest. The same holds if a newer one's facts are unreadable.
    """
    found = tuple(found)
    good = [it for it in found if it.good and it.facts and it.facts.cluster == cluster]
    newest = max(good, key=lambda it: it.taken_at_s, default=None)
    faulty = passed_over(found, newest)
    if newest is None:
        reasons = "".join(f"; {backup.file}: {backup.fault}" for backup in faulty[:3])
        raise UsageError(f"no good backup of {cluster} in {place}{reasons}", following)
    if unreadable := next((backup for backup in faulty if backup.unreadable), None):
        raise RefusedError(
            f"{unreadable.file} in {place} is newer than {newest.file}, but {unreadable.fault}; "
            "name the file that you want",
            following,
        )
    if newest.taken_at_s > now_s + AHEAD_S:
        raise RefusedError(
            f"{newest.file} in {place} is dated in the future: set this machine's clock, or move that backup away",
            following,
        )
    if other := next((it for it in good if _differ(it.facts, newest.facts)), None):
        raise UsageError(
            f"two clusters that are named {cluster} have backups in {place}: {newest.name} and {other.name}; "
            "name the file",
            following,
        )
    return newest


def passed_over(backups: Iterable[StoredBackup], chosen: StoredBackup | None) -> tuple[StoredBackup, ...]:
    """Return the backups that are not good and not older than the chosen one, the newest first."""
    since_s = chosen.taken_at_s if chosen else 0
    faulty = (backup for backup in backups if not backup.good and backup.taken_at_s >= since_s)
    return tuple(sorted(faulty, key=lambda backup: backup.taken_at_s, reverse=True))


def _differ(one: BackupMetadata | ScheduledFacts | None, other: BackupMetadata | ScheduledFacts | None) -> bool:
    """Whether two backups are certainly of different clusters. The namespace kube-system is never replaced; keys and
    certificates may be, but not all at once."""
    uids = {
        it.snapshot.kube_system_uid if isinstance(it, BackupMetadata) else it.kube_system_uid
        for it in (one, other)
        if it
    }
    if all(uids):
        return len(uids) > 1
    files = [set(it.shared_files.values()) for it in (one, other) if it and it.shared_files]
    return len(files) == 2 and not files[0] & files[1]


def to_remove(found: Iterable[StoredBackup], *, most: int | None, days: float | None, now_s: float) -> tuple[str, ...]:
    """The names of the backups to remove: beyond ``most``, or older than ``days``.

    The newest good backup always stays. Backups that are not good are not counted and stay, too: an operator should
    look at them. So do those of another cluster than the newest: etcd may have begun an empty one on an empty disk.
    What is older than a break of 100 days is never too old: if the clock is a year ahead, all look old.
    What is dated in the future is not counted and stays: it would take the place of the backup that was just taken.
    """
    good = sorted(
        (it for it in found if it.good and it.taken_at_s <= now_s), key=lambda it: it.taken_at_s, reverse=True
    )
    good = [it for it in good if not _differ(it.facts, good[0].facts)]
    too_many = good[most:] if most is not None else []
    gaps_s = (newer.taken_at_s - older.taken_at_s for newer, older in pairwise(good))
    since_break = good[: next((at for at, gap_s in enumerate(gaps_s, 1) if gap_s > _BREAK_S), None)]
    too_old = [it for it in since_break if days is not None and now_s - it.taken_at_s > days * _SECONDS_OF_A_DAY]
    gone = {it.name for it in (*too_many, *too_old)} - {it.name for it in good[:1]}
    return tuple(sorted(gone))


def members_to_ask(views: Mapping[str, HostFacts]) -> tuple[HostFacts, ...]:
    """The masters whose members have a quorum, the highest revision first; without a quorum all that answer, because
    etcd sends a snapshot without one, too."""
    answering = [view for view in views.values() if view.member.config and view.member.live]
    well = [view for view in answering if view.member.has_quorum] or answering
    return tuple(sorted(well, key=lambda view: view.member.revision, reverse=True))


def describe_backup(
    cluster: str, at_utc: str, view: HostFacts, snapshot: SnapshotFacts, cluster_id: str = ""
) -> BackupMetadata:
    """The facts of a backup of this master's member. ``cluster_id`` is needed only if the member does not answer."""
    assert view.member.config is not None
    return BackupMetadata(
        cluster=cluster,
        taken_at_utc=at_utc,
        host=view.host,
        member=view.member.config.member,
        etcd_version=view.member.version,
        cluster_id=view.member.cluster_id or cluster_id,
        snapshot=snapshot,
        shared_files=dict(view.member.trust.files),
        encryption_keys=view.member.trust.encryption_keys or (),
        has_quorum=view.member.has_quorum,
    )

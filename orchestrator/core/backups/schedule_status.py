"""What a master reports about its schedule: the installed files, and the records of its jobs.

One job takes a backup, and another verifies the newest backup. ``wal_archive``, ``uploads`` and ``secrets_status`` read
the records of the other jobs. `core.monitor` compares all of them with the files that the jobs have left.
"""

import posixpath
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, auto

from orchestrator.core.backups.archiver import Archiver, read_archiver
from orchestrator.core.backups.installed import read_format, read_settings
from orchestrator.core.backups.schedules import PIECES_FORMAT, SCHEDULE_FORMAT, ScheduleSettings
from orchestrator.core.backups.secrets_status import SecretsStatus, read_secrets_status
from orchestrator.core.backups.uploads import UploadStatus, read_upload_status
from orchestrator.core.inventory.values import is_host_path
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.text import to_int
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.formats import check_format
from orchestrator.frozen import Frozen


class JobOutcome(Enum):
    NEVER_RAN = auto()
    GOOD = auto()
    SKIPPED = auto()
    FAILED = auto()

    @classmethod
    def parse(cls, text: str) -> JobOutcome:
        """Parse what a job has recorded: `good`, `failed REASON` or `skipped REASON`. Other text counts as skipped."""
        if text.startswith("failed"):
            return cls.FAILED
        return {"": cls.NEVER_RAN, "good": cls.GOOD}.get(text, cls.SKIPPED)


class VerificationStatus(Frozen):
    """The status of the scheduled verifications on one master.

    Attributes:
        good_at_s: When a verification last succeeded, in seconds since 1970, or null if none has.
        age_s: The time since that success, or null if there was none or it is dated in the future.
        name: The backup that the last successful verification checked.
        revision: The revision of that backup.
        last: How the newest verification ended: `good`, `failed REASON` or `skipped REASON`.
        overdue: Whether no verification has succeeded for twice the interval between verifications.
    """

    good_at_s: int | None
    age_s: int | None
    name: str
    revision: int
    last: str
    overdue: bool

    @property
    def failed(self) -> bool:
        return JobOutcome.parse(self.last) is JobOutcome.FAILED


@dataclass(frozen=True, slots=True)
class MasterSchedule:
    """The backup schedule of one master, and the results of its jobs.

    All times are in seconds since 1970 by the master's own clock.

    Attributes:
        files: The content of each of the schedule's files, by path.
        active: Whether all of the schedule's timers are running.
        now_s: When the master was queried.
        good_s: When a job last took a backup. ``size_bytes``, ``took_s`` and ``name`` describe that backup.
        last_s: When the newest backup job ran.
        last: How that job ended: `good`, `failed REASON` or `skipped REASON`.
        verification: The status of the verifications, or None if the master does not verify backups.
        archiver: None if the master does not archive its WAL.
        upload: The status of the uploads, or None if uploads are not configured.
        secrets: The status of its secrets archives, or None if it does not save its files.
        saved_paths: The files in its newest secrets archive.
        uploaded: The metadata files, secrets archives and WAL for which its upload command has succeeded.
        unmounted: The mount points that are to hold the directory, but are not mounted, outermost first.
        deleted_for_room: How many backups its newest backup job has deleted before their time, to keep the disk free.
    """

    host: str
    files: Mapping[str, str]
    active: bool = False
    systemd: bool = True
    now_s: int = 0
    good_s: int | None = None
    size_bytes: int = 0
    took_s: int = 0
    name: str = ""
    last_s: int | None = None
    last: str = ""
    directory: str = ""
    verification: VerificationStatus | None = None
    archiver: Archiver | None = None
    upload: UploadStatus | None = None
    secrets: SecretsStatus | None = None
    saved_paths: frozenset[str] = frozenset()
    uploaded: frozenset[str] = frozenset()
    unmounted: tuple[str, ...] = ()
    deleted_for_room: int = 0

    @property
    def has_jobs(self) -> bool:
        """Whether it has more of a schedule than the copy of its settings."""
        return any(not path.endswith(".json") for path in self.files)

    @property
    def takes_backups(self) -> bool:
        only_saves_files = self.secrets is not None and not self.directory
        return (self.has_jobs or self.last_s is not None) and not only_saves_files

    @property
    def has_uploaded_backup(self) -> bool:
        return any(file.endswith(".json") for file in self.uploaded)

    @property
    def uploads_pieces(self) -> bool:
        return bool(self.archiver and self.upload) and read_format(self.files) >= PIECES_FORMAT

    @property
    def outcome(self) -> JobOutcome:
        return JobOutcome.parse(self.last)

    @property
    def settings(self) -> ScheduleSettings | None:
        return read_settings(self.files)


def age_at(at_s: int | None, now_s: int) -> int | None:
    """Return the age of a timestamp, or None if it is missing or in the future.

    If a future timestamp had an age, it would look fresh until the clock caught up with it.
    """
    return None if at_s is None or at_s > now_s + MAX_CLOCK_AHEAD_S else max(0, now_s - at_s)


def read_schedule(host: str, output: str) -> MasterSchedule:
    """Parse the output of ``templates/host/observe/timer.sh``. Raises FormatError."""
    facts = parse_facts(output)
    files = {name.removeprefix("file:"): text for name, text in facts.items() if name.startswith("file:")}
    check_format(read_format(files), SCHEDULE_FORMAT)
    timers = {posixpath.basename(path) for path in files if path.endswith(".timer")}
    failed = facts.get("failed", "").split()
    good, now_s = facts.get("good", "").split(), to_int(facts.get("clock", ""))
    good_s, size_bytes, took_s, name = good if len(good) == 4 else ("", "", "", "")
    last_s, last = _last_attempt(host, facts.get("last", ""), failed, "orchestrator-backup-")
    return MasterSchedule(
        host=host,
        files=files,
        active=bool(timers) and timers <= set(facts.get("active", "").split()),
        systemd="systemd" in facts,
        now_s=now_s,
        good_s=to_int(good_s, None),
        size_bytes=to_int(size_bytes),
        took_s=to_int(took_s),
        name=name,
        last_s=last_s,
        last=last,
        directory=facts.get("folder", "").strip(),
        verification=_read_verification(
            facts.get("verify_since", "").split(),
            facts.get("verify_good", "").split(),
            _last_attempt(host, facts.get("verify_last", ""), failed, "orchestrator-verify-")[1],
            now_s,
        ),
        archiver=read_archiver(facts.get("wal_archivers", "")),
        upload=read_upload_status(facts),
        secrets=read_secrets_status(facts),
        saved_paths=frozenset(facts.get("saved", "").splitlines()),
        uploaded=frozenset(facts.get("uploaded", "").split()),
        unmounted=tuple(filter(is_host_path, facts.get("unmounted", "").splitlines())),
        deleted_for_room=to_int(facts.get("deleted_for_room", "").strip()),
    )


def _last_attempt(host: str, record: str, failed_units: Iterable[str], prefix: str) -> tuple[int | None, str]:
    """Return when a job last ran and how it ended.

    ``record`` is the line that the job wrote, and ``prefix`` is the start of the job's systemd unit name.
    """
    at_s, _, result = record.strip().partition(" ")
    for unit in failed_units:
        # A job cannot record its own failure if it is killed or the disk is full, so rely on the unit's state.
        if unit.startswith(prefix) and JobOutcome.parse(result) is not JobOutcome.FAILED:
            result = f"failed; see journalctl -u {unit} on {host}"
    return to_int(at_s, None), result


def _read_verification(since: list[str], good: list[str], last: str, now_s: int) -> VerificationStatus | None:
    """Build the verification status, or return None if this master does not verify backups.

    ``since`` holds two fields: the interval between verifications, and the time at which the schedule was written.
    ``good`` holds the fields that the last successful verification recorded.
    """
    if len(since) != 2:
        return None
    at_s, _, revision, name = good if len(good) == 4 else ("", "", "", "")
    good_at_s, period_s = to_int(at_s, None), to_int(since[0])
    idle_s = age_at(to_int(since[1]) if good_at_s is None else good_at_s, now_s)
    return VerificationStatus(
        good_at_s=good_at_s,
        age_s=None if good_at_s is None else idle_s,
        name=name,
        revision=to_int(revision),
        last=last,
        overdue=idle_s is None or idle_s > 2 * period_s,
    )

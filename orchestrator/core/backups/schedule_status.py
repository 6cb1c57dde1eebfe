"""The status of scheduled backups, as the masters report it and as text.

Timers on the masters run two kinds of job: one takes a backup, and the other verifies the newest backup. A backup or a
verification is called good if its job succeeded. ``wal_archive`` and ``uploads`` read the status of two more jobs.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from orchestrator.core.backups.schedules import SCHEDULE_FORMAT
from orchestrator.core.backups.secrets_status import SecretsStatus, read_secrets_status
from orchestrator.core.backups.uploads import UploadStatus, read_upload_status
from orchestrator.core.backups.wal_archive import WalStatus, describe_gap, read_wal_status
from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.text import format_duration, format_size, group_reasons, to_int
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
        good_s: When the last good backup was taken. ``size_bytes``, ``took_s`` and ``name`` describe that backup.
        last_s: When the newest backup job ran.
        last: How that job ended: `good`, `failed REASON` or `skipped REASON`.
        verification: The status of the verifications, or None if the master does not verify backups.
        wal: The status of the WAL archive, or None if the master does not archive its WAL.
        upload: The status of the uploads, or None if uploads are not configured.
        secrets: The status of its secrets archives, or None if it does not save its files.
        saved_paths: The files in its newest secrets archive.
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
    wal: WalStatus | None = None
    upload: UploadStatus | None = None
    secrets: SecretsStatus | None = None
    saved_paths: frozenset[str] = frozenset()
    has_uploaded_backup: bool = False

    @property
    def only_saves_files(self) -> bool:
        return self.secrets is not None and not self.directory

    @property
    def age_s(self) -> int | None:
        """The age of the last good backup, or None if there is none or it is dated in the future."""
        return _age_s(self.good_s, self.now_s)


def _age_s(at_s: int | None, now_s: int) -> int | None:
    """Return the age of a timestamp, or None if it is missing or in the future.

    If a future timestamp had an age, it would look fresh until the clock caught up with it.
    """
    return None if at_s is None or at_s > now_s + MAX_CLOCK_AHEAD_S else max(0, now_s - at_s)


def read_schedule(host: str, output: str) -> MasterSchedule:
    """Parse the output of ``templates/host/observe/timer.sh``. Raises FormatError."""
    facts = parse_facts(output)
    files = {name.removeprefix("file:"): text for name, text in facts.items() if name.startswith("file:")}
    for number in re.findall(r"^# format: ([0-9]{1,9})$", "\n".join(files.values()), re.MULTILINE):
        check_format(int(number), SCHEDULE_FORMAT)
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
        wal=read_wal_status(facts.get("wal_archivers", "")),
        upload=read_upload_status(facts),
        secrets=read_secrets_status(facts),
        saved_paths=frozenset(facts.get("saved", "").splitlines()),
        has_uploaded_backup=any(file.endswith(".json") for file in facts.get("uploaded", "").split()),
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
    idle_s = _age_s(to_int(since[1]) if good_at_s is None else good_at_s, now_s)
    return VerificationStatus(
        good_at_s=good_at_s,
        age_s=None if good_at_s is None else idle_s,
        name=name,
        revision=to_int(revision),
        last=last,
        overdue=idle_s is None or idle_s > 2 * period_s,
    )


class BackupStatus(Frozen):
    """The status of one master's scheduled backups, as `--json` prints it.

    Attributes:
        timer_active: Whether all of the schedule's timers are running.
        good_at_s: When the last good backup was taken, in seconds since 1970, or null if there is none.
        age_s: The age of that backup, or null if there is none or it is dated in the future.
        size_bytes: The size of that backup.
        took_s: How long it took to make that backup.
        name: The name of that backup.
        last: How the newest backup job ended: `good`, `failed REASON` or `skipped REASON`.
        verification: The status of the verifications, or null if the master does not verify backups.
        wal: The status of the WAL archive, or null if the master does not archive its WAL.
        upload: The status of the uploads, or null if uploads are not configured.
    """

    host: str
    timer_active: bool
    good_at_s: int | None
    age_s: int | None
    size_bytes: int
    took_s: int
    name: str
    last: str
    verification: VerificationStatus | None
    wal: WalStatus | None = None
    upload: UploadStatus | None = None

    @property
    def outcome(self) -> JobOutcome:
        return JobOutcome.parse(self.last)

    @property
    def missed_backup(self) -> bool:
        return self.outcome in (JobOutcome.SKIPPED, JobOutcome.FAILED)

    @property
    def has_problem(self) -> bool:
        """Whether the master needs attention.

        That is the case if the last backup job made no backup, a timer is not running, a verification has failed or is
        overdue, the last good backup is dated in the future, or the WAL archive or the uploads have a problem.
        """
        if self.upload and self.upload.failure:
            return True
        if self.wal and self.wal.has_problem:
            return True
        verified = self.verification is None or not (self.verification.failed or self.verification.overdue)
        return self.missed_backup or not self.timer_active or not verified or self.is_future_dated

    @property
    def is_future_dated(self) -> bool:
        return self.good_at_s is not None and self.age_s is None


def backup_statuses(schedules: Iterable[MasterSchedule]) -> tuple[BackupStatus, ...]:
    """Return the status of each master that has a schedule or has attempted a scheduled backup."""
    return tuple(
        BackupStatus(
            host=schedule.host,
            timer_active=schedule.active,
            good_at_s=schedule.good_s,
            age_s=schedule.age_s,
            size_bytes=schedule.size_bytes,
            took_s=schedule.took_s,
            name=schedule.name,
            last=schedule.last,
            verification=schedule.verification,
            wal=schedule.wal,
            upload=schedule.upload,
        )
        for schedule in schedules
        if (schedule.files or schedule.last_s is not None) and not schedule.only_saves_files
    )


def status_lines(
    master_statuses: Sequence[BackupStatus], unreachable: Mapping[str, str]
) -> tuple[tuple[str, str], ...]:
    """Return a labelled line for each master that has a schedule, and for each reason why masters do not respond."""
    lines = []
    for status in master_statuses:
        good = f"{status.name} is dated in the future" if status.is_future_dated else "no good backup yet"
        if status.age_s is not None:
            age, size = format_duration(status.age_s), format_size(status.size_bytes)
            good = f"{status.name}, {age} old, {size}, took {format_duration(status.took_s)}"
        timer = "" if status.timer_active else "; its timer is not running"
        failed = f"; last attempt: {status.last}" if status.missed_backup else ""
        lines.append((status.host, f"{good}{timer}{failed}{_describe_verification(status.verification)}"))
        if wal := status.wal:
            texts = (wal.summary, *map(describe_gap, wal.gaps), wal.failure)
            lines.append((f"{status.host} WAL", "; ".join(filter(None, texts))))
        if status.upload:
            lines.append((f"{status.host} upload", status.upload.summary))
    lines += [("no response", reason) for reason in group_reasons(unreachable)]
    return tuple(lines) or (("schedule", "none on any master; create one with `orchestrator backup schedule`"),)


def _describe_verification(verification: VerificationStatus | None) -> str:
    """Describe a master's last verification and any problem. Empty if the master does not verify backups."""
    if verification is None:
        return ""
    when = (
        "not verified yet" if verification.age_s is None else f"last verified {format_duration(verification.age_s)} ago"
    )
    overdue = " (overdue)" if verification.overdue else ""
    failure = f"; verification {verification.last}" if verification.failed else ""
    return f"; {when}{overdue}{failure}"

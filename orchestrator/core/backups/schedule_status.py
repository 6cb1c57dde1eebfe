"""The status of scheduled backups, for people, Nagios and Prometheus. Pure."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from orchestrator.core.backups.schedules import SCHEDULE_FORMAT
from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.text import format_duration, format_size, to_int
from orchestrator.core.timeouts import AHEAD_S
from orchestrator.formats import check_format
from orchestrator.frozen import Frozen


class JobOutcome(Enum):
    """How the newest scheduled backup or verification ended."""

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
    """The verifications on one master: ``name`` is the last good one's backup, ``last`` how the newest attempt ended.

    They are overdue if none was good for two periods.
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
    """The schedule and the backups of one master. Times are seconds since 1970 by its own clock, ``now_s`` too."""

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
    folder: str = ""
    verification: VerificationStatus | None = None

    @property
    def age_s(self) -> int | None:
        return _age_s(self.good_s, self.now_s)


def _age_s(at_s: int | None, now_s: int) -> int | None:
    """None for a time in the future, too: it would look fresh until that day."""
    return None if at_s is None or at_s > now_s + AHEAD_S else max(0, now_s - at_s)


FACTS = {"observe/timer.sh": "active clock failed file:* folder good last systemd verify_good verify_last verify_since"}


def read_schedule(host: str, printed: str) -> MasterSchedule:
    """Parse the output of ``templates/host/observe/timer.sh``. Raises FormatError."""
    facts = parse_facts(printed)
    files = {name.removeprefix("file:"): text for name, text in facts.items() if name.startswith("file:")}
    for number in re.findall(r"^# format: ([0-9]{1,9})$", "\n".join(files.values()), re.MULTILINE):
        check_format(int(number), SCHEDULE_FORMAT)
    timers = {posixpath.basename(path) for path in files if path.endswith(".timer")}
    failed = facts.get("failed", "").split()
    good, now_s = facts.get("good", "").split(), to_int(facts.get("clock", ""))
    good_s, size_bytes, took_s, name = good if len(good) == 4 else ("", "", "", "")
    last_s, last = _attempt(host, facts.get("last", ""), failed, "orchestrator-backup-")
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
        folder=facts.get("folder", "").strip(),
        verification=_read_verification(
            facts.get("verify_since", "").split(),
            facts.get("verify_good", "").split(),
            _attempt(host, facts.get("verify_last", ""), failed, "orchestrator-verify-")[1],
            now_s,
        ),
    )


def _attempt(host: str, told: str, failed: Iterable[str], prefix: str) -> tuple[int | None, str]:
    """When the newest attempt was, and how it ended. ``failed`` are units of systemd."""
    at_s, _, how = told.strip().partition(" ")
    for unit in failed:
        # The job recorded no failure if it was killed, or if the disk was full.
        if unit.startswith(prefix) and JobOutcome.parse(how) is not JobOutcome.FAILED:
            how = f"failed; see journalctl -u {unit} on {host}"
    return to_int(at_s, None), how


def _read_verification(since: list[str], good: list[str], last: str, now_s: int) -> VerificationStatus | None:
    """``since`` has the period, and when this schedule was written; it is empty if nothing is verified there."""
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
    """The status of one master, as `--json` prints it. Times are None if there is no good backup; the age is None,
    too, if the backup is dated in the future."""

    host: str
    timer_active: bool
    good_at_s: int | None
    age_s: int | None
    size_bytes: int
    took_s: int
    name: str
    last: str
    verification: VerificationStatus | None

    @property
    def outcome(self) -> JobOutcome:
        """How the newest attempt at a backup ended."""
        return JobOutcome.parse(self.last)

    @property
    def missed_backup(self) -> bool:
        """Whether the newest attempt made no backup."""
        return self.outcome in (JobOutcome.SKIPPED, JobOutcome.FAILED)

    @property
    def in_trouble(self) -> bool:
        """Whether the last backup or verification failed, a timer is not running, or a verification is overdue."""
        verified = self.verification is None or not (self.verification.failed or self.verification.overdue)
        return self.missed_backup or not self.timer_active or not verified or self.is_ahead

    @property
    def is_ahead(self) -> bool:
        """Whether the last good backup is dated in the future."""
        return self.good_at_s is not None and self.age_s is None


def statuses(schedules_found: Iterable[MasterSchedule]) -> tuple[BackupStatus, ...]:
    return tuple(
        BackupStatus(
            host=it.host,
            timer_active=it.active,
            good_at_s=it.good_s,
            age_s=it.age_s,
            size_bytes=it.size_bytes,
            took_s=it.took_s,
            name=it.name,
            last=it.last,
            verification=it.verification,
        )
        for it in schedules_found
        if it.files or it.last_s is not None
    )


def status_lines(found: Sequence[BackupStatus], silent: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    """A line for each master with a schedule, and for each master that does not answer."""
    lines = []
    for it in found:
        good = f"{it.name} is dated in the future" if it.is_ahead else "no good backup yet"
        if it.age_s is not None:
            good = f"{it.name}, {format_duration(it.age_s)} old, {format_size(it.size_bytes)}, took {format_duration(it.took_s)}"
        timer = "" if it.timer_active else "; its timer is not running"
        failed = f"; last attempt: {it.last}" if it.missed_backup else ""
        lines.append((it.host, f"{good}{timer}{failed}{_verified(it.verification)}"))
    lines += [(host, f"no answer: {why}") for host, why in silent.items()]
    return tuple(lines) or (("schedule", "none on any master; create one with `orchestrator backup schedule`"),)


def _verified(it: VerificationStatus | None) -> str:
    """When a master last verified a backup, and what is wrong with that; empty if it has no timer for it."""
    if it is None:
        return ""
    when = "not verified yet" if it.age_s is None else f"last verified {format_duration(it.age_s)} ago"
    return f"; {when}{' (overdue)' if it.overdue else ''}{f'; verification {it.last}' if it.failed else ''}"


@dataclass(frozen=True, slots=True)
class Nagios:
    """One line, and the exit status of a Nagios plugin: 0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN."""

    line: str
    code: int


def nagios(
    found: Sequence[BackupStatus], silent: Mapping[str, str], *, warn_after_s: int, critical_after_s: int
) -> Nagios:
    """Judge by the age of the newest good backup. A master that fails while another has a fresh one is a warning."""
    ages = [it.age_s for it in found if it.age_s is not None]
    unknown = f"no answer from {', '.join(silent)}"
    if not found:
        why = f"{unknown}; no schedule was found elsewhere" if silent else "no master has a schedule"
        return Nagios(f"ETCD BACKUP UNKNOWN - {why}", 3)
    if not ages:
        why = f"{unknown}; no other master has a good backup" if silent else "no master has a good backup"
        return Nagios(f"ETCD BACKUP CRITICAL - {why}", 2)
    newest = min(ages)
    worse = [it.host for it in found if it.in_trouble] + [f"{host} (no answer)" for host in silent]
    code = 2 if newest > critical_after_s else 1 if newest > warn_after_s or worse else 0
    trouble = f"; problems on {', '.join(worse)}" if worse else ""
    verified = [age_s for it in found if it.verification and (age_s := it.verification.age_s) is not None]
    last = f"; last verified {format_duration(min(verified))} ago" if verified else ""
    words = ("OK", "WARNING", "CRITICAL")[code]
    text = f"ETCD BACKUP {words} - newest good backup is {format_duration(newest)} old{last}{trouble}"
    return Nagios(f"{text} | age={newest}s;{warn_after_s};{critical_after_s}", code)


def prometheus(cluster: str, found: Sequence[BackupStatus], is_up: Mapping[str, bool] | None = None) -> str:
    """Format a file for node_exporter's textfile collector (Prometheus, "Exposition formats").

    ``is_up`` has every master, and whether its status could be read: the other metrics omit those that are down.
    """
    checked = {it.host: it.verification for it in found if it.verification}
    verified = {host: it.good_at_s for host, it in checked.items() if it.good_at_s is not None}
    metrics: tuple[tuple[str, str, Mapping[str, int]], ...] = (
        (
            "master_up",
            "Whether the master's backup status could be read.",
            {host: int(responded) for host, responded in (is_up or {}).items()},
        ),
        ("last_success_timestamp_seconds", "Time of the last good backup.", _of(found, "good_at_s")),
        ("size_bytes", "Size of the last good backup.", _of(found, "size_bytes")),
        ("duration_seconds", "How long the last good backup took.", _of(found, "took_s")),
        ("timer_active", "Whether the timers are running.", {it.host: int(it.timer_active) for it in found}),
        (
            "last_failed",
            "Whether the last attempt failed.",
            {it.host: int(it.outcome is JobOutcome.FAILED) for it in found},
        ),
        ("last_verified_timestamp_seconds", "Time of the last good verification.", verified),
        (
            "verify_failed",
            "Whether the last verification failed.",
            {host: int(it.failed) for host, it in checked.items()},
        ),
        (
            "verify_overdue",
            "Whether none was good for two periods.",
            {host: int(it.overdue) for host, it in checked.items()},
        ),
    )
    lines = []
    for name, text, values in metrics:
        whole = f"etcd_backup_{name}"
        lines += [f"# HELP {whole} {text}", f"# TYPE {whole} gauge"]
        lines += [f'{whole}{{cluster="{cluster}",host="{host}"}} {value}' for host, value in values.items()]
    return "".join(f"{line}\n" for line in lines)


def _of(found: Sequence[BackupStatus], name: str) -> dict[str, int]:
    return {it.host: getattr(it, name) for it in found if it.good_at_s is not None}

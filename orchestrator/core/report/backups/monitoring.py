"""The status of scheduled backups as a Nagios check and as Prometheus metrics."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.backups.archive_choice import describe_archives
from orchestrator.core.backups.schedule_status import JobOutcome
from orchestrator.core.monitor.problem import Level
from orchestrator.core.monitor.state import BackupState, BackupStatus
from orchestrator.core.report.backups.copy_status import CopyStatus
from orchestrator.core.report.backups.status import ScheduleStatus, describe_problem
from orchestrator.core.text import format_duration, format_utc, printable

_Metric = tuple[str, str, Mapping[str, int]]
"""A metric's name, its help text, and its values by host. The host of a cluster's value is empty."""


@dataclass(frozen=True, slots=True)
class NagiosResult:
    """The output line and the exit code of a Nagios plugin: 0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN."""

    line: str
    code: int

    @classmethod
    def of(cls, level: Level, text: str, performance: str = "") -> NagiosResult:
        """Nagios takes whatever follows a `|` for performance data."""
        return cls(f"ETCD BACKUP {level.name} - {text.replace('|', '/')}{performance}", level.code)


def nagios_result(status: ScheduleStatus, *, warn_after_s: int, critical_after_s: int) -> NagiosResult:
    """Return the verdict, or a worse level if the backup that `latest` chooses is too old."""
    verdict = status.verdict
    level = verdict.level
    texts = []
    performance = ""
    if verdict.age_s is not None:
        if verdict.age_s > critical_after_s:
            level = Level.CRITICAL
        elif verdict.age_s > warn_after_s:
            level = max(level, Level.WARNING)
        texts.append(f"newest good backup is {format_duration(verdict.age_s)} old")
        texts += _describe_verification(list(status.state.statuses.values()))
        texts += _describe_times(status.state)
        performance = f" | age={verdict.age_s}s;{warn_after_s};{critical_after_s}"
    problems = [describe_problem(problem) for problem in verdict.problems if problem.level]
    return NagiosResult.of(level, "; ".join((*problems, *texts)), performance)


def _describe_verification(master_statuses: Sequence[BackupStatus]) -> Iterator[str]:
    verifications = [status.verification for status in master_statuses if status.verification]
    if verified := [verification.age_s for verification in verifications if verification.age_s is not None]:
        yield f"last verified {format_duration(min(verified))} ago"


def _describe_times(state: BackupState) -> Iterator[str]:
    archives = [status.wal for status in state.statuses.values() if status.wal]
    starts_s = [window.from_s for wal in archives for window in wal.windows if window.is_live]
    if archives and not starts_s:
        yield "the live WAL does not continue any backup"
    if state.recoverable_until_s:
        since = f" from {format_utc(min(starts_s))}" if starts_s else ""
        yield f"recoverable{since} to {format_utc(state.recoverable_until_s)} if the masters' disks survive"
    if state.uploaded_until_s:
        yield f"uploaded to {format_utc(state.uploaded_until_s)}"
    else:
        yield "no backup is known to be uploaded" if state.uploads else "the schedule uploads nothing"


def copy_nagios_result(status: CopyStatus) -> NagiosResult:
    texts = [describe_problem(problem) for problem in status.problems if problem.level]
    copy = status.copy
    if copy is None:
        return NagiosResult.of(status.level, "; ".join(texts))
    texts.append(f"the copy's newest good backup is {format_duration(copy.age_s)} old")
    if copy.until_s:
        texts.append(f"recoverable to {format_utc(copy.until_s)}")
    texts.append(describe_archives(copy.secrets))
    return NagiosResult.of(status.level, "; ".join(texts), f" | age={copy.age_s}s")


def copy_metrics(status: CopyStatus) -> str:
    """Their names differ from those of ``prometheus_metrics``, so that one collector can read both files."""
    metrics: list[_Metric] = [
        ("status", "The verdict on the copy: 0 OK, 1 warning, 2 critical, 3 unknown.", {"": status.level.code}),
        ("checked_timestamp_seconds", "Time of this check.", {"": status.now_s}),
    ]
    if copy := status.copy:
        taken_at_s = int(copy.latest.taken_at_s)
        metrics += [
            ("last_backup_timestamp_seconds", "Time of the copy's newest good backup.", {"": taken_at_s}),
            ("recoverable_until_timestamp_seconds", "Last moment that the copy recovers.", {"": copy.until_s or 0}),
            ("wal_gaps", "Number of gaps in the copy's WAL.", {"": len(status.wal[1])}),
            ("secrets_archives", "Number of hosts with a secrets archive in the copy.", {"": len(copy.secrets)}),
        ]
    labels = f'cluster="{_escape(status.cluster or "")}",location="{_escape(status.place)}"'
    return _format_metrics("etcd_backup_copy", labels, metrics)


def _escape(label: str) -> str:
    return printable(label).replace("\\", "\\\\").replace('"', '\\"')


def prometheus_metrics(status: ScheduleStatus) -> str:
    """Format the status as a file for node_exporter's textfile collector (Prometheus, "Exposition formats").

    Only `etcd_backup_master_up` has the masters whose status could not be read.
    """
    state = status.state
    master_statuses = list(state.statuses.values())
    responded = {host.name: int(host.name in state.schedules) for host in state.inventory.masters}
    metrics = (
        ("master_up", "Whether the master's backup status could be read.", responded),
        *_backup_metrics(master_statuses),
        *_verification_metrics(master_statuses),
        *_wal_metrics(master_statuses),
        *_upload_metrics(master_statuses),
        *_time_metrics(state),
        *_cluster_metrics(status),
    )
    return _format_metrics("etcd_backup", f'cluster="{state.inventory.cluster}"', metrics)


def _format_metrics(prefix: str, labels: str, metrics: Sequence[_Metric]) -> str:
    lines = []
    for name, help_text, values in metrics:
        metric = f"{prefix}_{name}"
        lines += [f"# HELP {metric} {help_text}", f"# TYPE {metric} gauge"]
        for host, value in values.items():
            host_label = f',host="{host}"' if host else ""
            lines.append(f"{metric}{{{labels}{host_label}}} {value}")
    return "".join(f"{line}\n" for line in lines)


def _time_metrics(state: BackupState) -> Iterator[_Metric]:
    on_masters = {"": state.recoverable_until_s or 0}
    yield "recoverable_until_timestamp_seconds", "Last moment that the masters' disks recover, or 0.", on_masters
    uploaded = {"": state.uploaded_until_s or 0} if state.uploads else {}
    yield "uploaded_until_timestamp_seconds", "Last moment that the uploaded files recover, or 0.", uploaded
    yield "uploads_pieces", "Whether the schedule uploads the open WAL segment.", {"": int(state.uploads_pieces)}


def _cluster_metrics(status: ScheduleStatus) -> Iterator[_Metric]:
    schedules = status.state.schedules.values()
    is_promised = any(schedule.secrets and schedule.upload for schedule in schedules)
    yield "can_rebuild", "Whether the uploaded files could rebuild the masters.", {"": int(status.rebuild.is_possible)}
    yield "rebuild_expected", "Whether the schedule uploads the masters' files.", {"": int(is_promised)}
    yield "status", "The verdict: 0 OK, 1 warning, 2 critical, 3 unknown.", {"": status.verdict.level.code}
    yield "checked_timestamp_seconds", "Time of this check.", {"": int(status.state.now_s)}


def _backup_metrics(master_statuses: Sequence[BackupStatus]) -> Iterator[_Metric]:
    good_at = _good_backup_values(master_statuses, "good_at_s")
    yield "last_success_timestamp_seconds", "Time of the last good backup.", good_at
    yield "size_bytes", "Size of the last good backup.", _good_backup_values(master_statuses, "size_bytes")
    yield "duration_seconds", "How long the last good backup took.", _good_backup_values(master_statuses, "took_s")
    active = {status.host: int(status.timer_active) for status in master_statuses}
    yield "timer_active", "Whether the timers are running.", active
    failed = {status.host: int(status.outcome is JobOutcome.FAILED) for status in master_statuses}
    yield "last_failed", "Whether the last attempt failed.", failed


def _verification_metrics(master_statuses: Sequence[BackupStatus]) -> Iterator[_Metric]:
    verifications = {status.host: status.verification for status in master_statuses if status.verification}
    good_at = {host: status.good_at_s for host, status in verifications.items() if status.good_at_s is not None}
    yield "last_verified_timestamp_seconds", "Time of the last good verification.", good_at
    failed = {host: int(status.failed) for host, status in verifications.items()}
    yield "verify_failed", "Whether the last verification failed.", failed
    overdue = {host: int(status.overdue) for host, status in verifications.items()}
    yield "verify_overdue", "Whether no verification has succeeded for two periods.", overdue


def _wal_metrics(master_statuses: Sequence[BackupStatus]) -> Iterator[_Metric]:
    archives = {status.host: status.wal for status in master_statuses if status.wal}
    windows = {host: wal.windows[-1] for host, wal in archives.items() if wal.windows}
    period = "the newest period that a backup and the WAL can recover"
    starts = {host: window.from_s for host, window in windows.items()}
    yield "wal_window_start_timestamp_seconds", f"Start of {period}.", starts
    ends = {host: window.until_s for host, window in windows.items()}
    yield "wal_window_end_timestamp_seconds", f"End of {period}.", ends
    gaps = {host: len(wal.gaps) for host, wal in archives.items()}
    yield "wal_gaps", "Number of gaps in the WAL archive.", gaps
    failed = {host: int(bool(wal.failure)) for host, wal in archives.items()}
    yield "wal_failed", "Whether the WAL archiver has failed, is stopped or is overdue.", failed


def _upload_metrics(master_statuses: Sequence[BackupStatus]) -> Iterator[_Metric]:
    uploads = {status.host: status.upload for status in master_statuses if status.upload}
    good_at = {host: upload.good_at_s or 0 for host, upload in uploads.items()}
    yield "upload_last_success_timestamp_seconds", "Time of the last complete upload, or 0.", good_at
    failed = {host: int(bool(upload.failure)) for host, upload in uploads.items()}
    yield "upload_failed", "Whether the uploader has failed, is stopped or is overdue.", failed


def _good_backup_values(master_statuses: Sequence[BackupStatus], name: str) -> dict[str, int]:
    return {status.host: getattr(status, name) for status in master_statuses if status.good_at_s is not None}

"""The status of scheduled backups as a Nagios check and as Prometheus metrics."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.backups.rebuild_status import RebuildStatus
from orchestrator.core.backups.schedule_status import BackupStatus, JobOutcome
from orchestrator.core.text import format_duration, format_utc

_Metric = tuple[str, str, Mapping[str, int]]
"""A metric's name, its help text, and its values by host."""


@dataclass(frozen=True, slots=True)
class NagiosResult:
    """The output line and the exit code of a Nagios plugin: 0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN."""

    line: str
    code: int


def nagios_result(
    master_statuses: Sequence[BackupStatus],
    unreachable: Mapping[str, str],
    *,
    warn_after_s: int,
    critical_after_s: int,
    rebuild: RebuildStatus | None = None,
) -> NagiosResult:
    """Return the Nagios result, based on the age of the newest good backup on any master.

    If one master has a problem while another has a fresh backup, the result is a warning.
    """
    ages = [status.age_s for status in master_statuses if status.age_s is not None]
    no_answer = f"no response from {', '.join(unreachable)}"
    if not master_statuses:
        reason = f"{no_answer}; no schedule was found elsewhere" if unreachable else "no master has a schedule"
        return NagiosResult(f"ETCD BACKUP UNKNOWN - {reason}", 3)
    if not ages:
        reason = f"{no_answer}; no other master has a good backup" if unreachable else "no master has a good backup"
        return NagiosResult(f"ETCD BACKUP CRITICAL - {reason}", 2)
    newest_age_s = min(ages)
    problem_hosts = [status.host for status in master_statuses if status.has_problem]
    problem_hosts += [f"{host} (no response)" for host in unreachable]
    if rebuild:
        problem_hosts += [f"{host} (secrets archive)" for host in rebuild.failing]
    if newest_age_s > critical_after_s:
        code = 2
    elif newest_age_s > warn_after_s or problem_hosts:
        code = 1
    else:
        code = 0
    trouble = f"; problems on {', '.join(problem_hosts)}" if problem_hosts else ""
    uploads = {status.host: status.upload for status in master_statuses if status.upload}
    failing = [host for host, upload in uploads.items() if upload.failure]
    if failing:
        trouble += f"; upload failing on {', '.join(failing)}"
    verifications = [status.verification for status in master_statuses if status.verification]
    verified = [verification.age_s for verification in verifications if verification.age_s is not None]
    last = f"; last verified {format_duration(min(verified))} ago" if verified else ""
    window = _describe_wal(master_statuses)
    level = ("OK", "WARNING", "CRITICAL")[code]
    text = f"ETCD BACKUP {level} - newest good backup is {format_duration(newest_age_s)} old{last}{window}{trouble}"
    return NagiosResult(f"{text} | age={newest_age_s}s;{warn_after_s};{critical_after_s}", code)


def _describe_wal(master_statuses: Sequence[BackupStatus]) -> str:
    """Describe the longest window that reaches a live WAL, and any archive problems. Empty without WAL archiving."""
    archives = {status.host: status.wal for status in master_statuses if status.wal}
    windows = [window for wal in archives.values() for window in wal.windows]
    live = [window for window in windows if window.is_live]
    texts = []
    if longest := min(live, key=lambda window: window.from_s, default=None):
        texts.append(f"recoverable from {format_utc(longest.from_s)} to {format_utc(longest.until_s)}")
    elif archives:
        texts.append("the live WAL does not continue any backup")
    texts += [f"WAL gap on {host}" for host, wal in archives.items() if wal.gaps]
    texts += [f"WAL archiver failing on {host}" for host, wal in archives.items() if wal.failure]
    return "".join(f"; {text}" for text in texts)


def prometheus_metrics(
    cluster: str,
    master_statuses: Sequence[BackupStatus],
    is_up: Mapping[str, bool] | None = None,
    rebuild: RebuildStatus | None = None,
) -> str:
    """Format the status as a file for node_exporter's textfile collector (Prometheus, "Exposition formats").

    ``is_up`` says for every master whether its status could be read, and becomes the metric `etcd_backup_master_up`.
    The other metrics omit the unreachable masters.
    """
    responded = {host: int(has_responded) for host, has_responded in (is_up or {}).items()}
    metrics = (
        ("master_up", "Whether the master's backup status could be read.", responded),
        *_backup_metrics(master_statuses),
        *_verification_metrics(master_statuses),
        *_wal_metrics(master_statuses),
        *_upload_metrics(master_statuses),
    )
    lines = []
    for name, help_text, values in metrics:
        metric = f"etcd_backup_{name}"
        lines += [f"# HELP {metric} {help_text}", f"# TYPE {metric} gauge"]
        lines += [f'{metric}{{cluster="{cluster}",host="{host}"}} {value}' for host, value in values.items()]
    if rebuild:
        metric = "etcd_backup_can_rebuild"
        lines += [f"# HELP {metric} Whether the uploaded files could rebuild the masters.", f"# TYPE {metric} gauge"]
        lines.append(f'{metric}{{cluster="{cluster}"}} {int(rebuild.is_possible)}')
    return "".join(f"{line}\n" for line in lines)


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

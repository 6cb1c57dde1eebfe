"""Find what keeps a schedule from taking good backups, and from doing what its options promise."""

from collections.abc import Iterator

from orchestrator.core.backups.catalog import is_backup_of
from orchestrator.core.backups.cluster_schedule import lacking_backups
from orchestrator.core.backups.installed import read_format
from orchestrator.core.backups.schedule_status import JobOutcome
from orchestrator.core.backups.schedules import FREE_DISK_PERCENT, PIECES_FORMAT
from orchestrator.core.backups.upload_command import find_ignored_redirect, find_ignored_refusal
from orchestrator.core.backups.wal_archive import describe_gap
from orchestrator.core.monitor.problem import CHECK, Level, Problem, is_outdated, renew, run_jobs
from orchestrator.core.monitor.state import BackupState, BackupStatus
from orchestrator.core.text import join_names, pluralize, truncate_list
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S, SCHEDULED_BACKUP_S

_OWN_RECORDS_FORMAT = 5
_STRICT_UPLOADS_FORMAT = 6


def check_jobs(state: BackupState) -> Iterator[Problem]:
    for host, status in state.statuses.items():
        yield from _check_verification(state, status)  # its command takes a backup too
        yield from _check_backups(state, status)
        yield from _check_archive(state, status)
        yield from _check_room(state, host)
        if not status.timer_active:
            yield Problem(Level.WARNING, host, "a timer is not running", renew(state))
    for host, schedule in state.schedules.items():
        if schedule.upload and schedule.upload.failure:
            # Only a new file shows that the command works, if the destination refuses the files that it has.
            jobs = ("backup", "upload") if host in state.statuses and host in state.serving else ("upload",)
            what = f"{schedule.upload.failure}; retention deletes old files even if they are not uploaded"
            yield Problem(Level.WARNING, host, what, run_jobs(state, host, *jobs))
        yield from _check_secrets(state, host)
    yield from _check_installation(state)


def _check_backups(state: BackupState, status: BackupStatus) -> Iterator[Problem]:
    """Report only the first fault, because a new backup clears them all."""
    host = status.host
    schedule = state.schedules[host]
    steps = run_jobs(state, host, "backup")
    if schedule.unmounted:
        what = f"{schedule.unmounted[-1]} is not mounted, so the backups go to the disk below it"
        yield Problem(Level.WARNING, host, f"{what}; if it is gone for good, repeat `backup schedule`", steps)
    elif is_outdated(state, host):
        what = "the schedule is outdated: etcd's address, certificates or directory, or the encryption, have changed"
        jobs = ("backup", "wal") if status.wal else ("backup",)
        yield Problem(Level.WARNING, host, what, run_jobs(state, host, *jobs))
    elif status.outcome is JobOutcome.FAILED:
        yield Problem(Level.WARNING, host, f"the last backup {status.last}", steps)
    elif fault := _find_faulty_file(state, host):
        yield Problem(Level.WARNING, host, fault, steps)
    elif status.age_s is None and 0 < (status.good_at_s or 0) <= state.now_s:
        yield Problem(Level.WARNING, host, f"its clock has gone back to before {status.name}; correct it")
    elif any(not backup.has_quorum for backup in state.good(host)[-1:]):
        yield Problem(Level.WARNING, host, f"{status.name} was taken without a quorum, and may lack writes", steps)
    elif status.outcome is JobOutcome.SKIPPED:
        is_over = steps != CHECK
        yield Problem(Level.OK if is_over else Level.WARNING, host, f"the last backup was {status.last}", steps)


def _check_room(state: BackupState, host: str) -> Iterator[Problem]:
    if count := state.schedules[host].deleted_for_room:
        what = (
            f"the last job deleted {pluralize(count, 'backup')} that --keep-days would keep, to leave "
            f"{FREE_DISK_PERCENT}% free in {state.directory(host)}; free some space there, or keep fewer backups"
        )
        yield Problem(Level.WARNING, host, what)


def _find_faulty_file(state: BackupState, host: str) -> str | None:
    """Describe the master's newest backup, if it is damaged or gone."""
    if host not in state.listings:
        return None
    schedule = state.schedules[host]
    newest_s = max((backup.taken_at_s for backup in state.listings[host] if backup.good), default=0)
    for backup in reversed(state.owned[host]):
        # A job stores the metadata after the backup, and its record after that.
        is_unfinished = not (backup.metadata or backup.metadata_error) and backup.name != schedule.name
        if newest_s < backup.taken_at_s <= state.now_s + MAX_CLOCK_AHEAD_S and not is_unfinished:
            return f"the newest backup is not good: {backup.file}: {backup.fault}"
    # Before format 5, the clusters that share a directory also share this record.
    if newest_s < (schedule.good_s or 0) and is_backup_of(f"{schedule.name}.db", state.inventory.cluster):
        return f"the newest backup is gone: {schedule.name}"
    return None


def _check_verification(state: BackupState, status: BackupStatus) -> Iterator[Problem]:
    verification = status.verification
    if verification and verification.failed:
        steps = run_jobs(state, status.host, "backup", "verify")
        yield Problem(Level.WARNING, status.host, f"the verification {verification.last}", steps)
    elif verification and verification.overdue:
        steps = run_jobs(state, status.host, "backup", "verify")
        yield Problem(Level.WARNING, status.host, "the verification is overdue", steps)


def _check_archive(state: BackupState, status: BackupStatus) -> Iterator[Problem]:
    host = status.host
    wal = status.wal
    if wal is None or is_outdated(state, host):
        return
    if wal.failure:
        yield Problem(Level.WARNING, host, wal.failure, run_jobs(state, host, "wal"))
    for gap in wal.gaps:
        what = f"the WAL archive has a {describe_gap(gap)}; that lasts until the backups before it expire or are moved"
        yield Problem(Level.WARNING, host, what)
    if not wal.has_live_window and host in state.listings and state.settings:
        is_due = (status.age_s or 0) > state.settings.period_s + SCHEDULED_BACKUP_S
        what = "`--at` cannot recover the writes since its newest backup until it takes another"
        yield Problem(Level.WARNING if is_due else Level.OK, host, what, run_jobs(state, host, "backup"))


def _check_secrets(state: BackupState, host: str) -> Iterator[Problem]:
    """Ignore an archive that is yet to be made or uploaded, until its job is overdue."""
    if not any(schedule.secrets for schedule in state.schedules.values()):
        return
    secrets = state.schedules[host].secrets
    if secrets is None:
        yield Problem(Level.WARNING, host, "its certificates and keys are not saved", renew(state))
    elif secrets.failure:
        yield Problem(Level.WARNING, host, secrets.failure, run_jobs(state, host, "secrets"))
    elif secrets.new_mounts:
        what = f"its secrets archive lacks files: {'; '.join(truncate_list(secrets.new_mounts))}"
        yield Problem(Level.WARNING, host, what, (*renew(state), *run_jobs(state, host, "secrets")))
    elif secrets.lacks:  # no schedule saves these
        yield Problem(Level.OK, host, "its secrets archive omits files; if a rebuild needs them, keep a copy yourself")


def _check_installation(state: BackupState) -> Iterator[Problem]:
    settings = state.settings
    if settings is None:
        return
    if lacking := lacking_backups(state.inventory, state.schedules):
        masters = pluralize(settings.master_count or 0, "master")
        what = f"the schedule is for {masters}, but is not installed on {join_names(lacking)}"
        yield Problem(Level.WARNING, "", what, renew(state))
    older = _hosts_before_format(state, _OWN_RECORDS_FORMAT)
    if sharing := [host for host in older if _shares_directory(state, host)]:
        what = f"{join_names(sharing)} share one directory, and so their records and their --keep"
        yield Problem(Level.WARNING, "", what, renew(state))
    elif older:
        what = "the schedule is from an older release, and does not record its masters, its mount or holes in the WAL"
        yield Problem(Level.OK, "", what, renew(state))
    elif settings.upload and _hosts_before_format(state, _STRICT_UPLOADS_FORMAT):
        what = "the schedule is from an older release, which may call the uploads complete although some have failed"
        yield Problem(Level.OK, "", what, renew(state))
    elif settings.wal and _hosts_before_format(state, PIECES_FORMAT):
        what = (
            "the schedule is from an older release, which archives only closed WAL segments; "
            "after renewing it, a copy lacks minutes instead of hours"
        )
        yield Problem(Level.OK, "", what, renew(state))
    if not settings.upload:
        yield Problem(Level.OK, "", "the schedule uploads nothing; unless you copy its directory, add --upload")
    elif state.scatters_wal:
        what = "only backups count as uploaded: the date in the upload command separates the WAL from its backup"
        yield Problem(Level.OK, "", f"{what}; upload to one directory")
    if refusal := find_ignored_refusal(settings.upload):
        yield Problem(Level.WARNING, "", refusal)
    elif redirect := find_ignored_redirect(settings.upload):
        yield Problem(Level.OK, "", redirect)


def _hosts_before_format(state: BackupState, number: int) -> list[str]:
    """Leave out a host without a directory: only some of its files are left, which may not show their format."""
    whole = [schedule for schedule in state.scheduled.values() if schedule.directory]
    return [schedule.host for schedule in whole if read_format(schedule.files) < number]


def _shares_directory(state: BackupState, host: str) -> bool:
    """Return whether another master's directory has the same newest backup."""
    newest = max(state.listings.get(host, ()), key=lambda backup: (backup.good, backup.taken_at_s), default=None)
    others = (state.listings.get(other, ()) for other in state.scheduled if other != host)
    return newest is not None and newest.good and any(newest in listing for listing in others)

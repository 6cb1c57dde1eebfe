"""The jobs that `backup schedule` runs once, so that a new schedule is tested and has its first backup."""

from collections.abc import Collection, Sequence

from orchestrator.core.backups.archiver import evaluate_archive
from orchestrator.core.backups.schedule_status import JobOutcome, MasterSchedule
from orchestrator.core.backups.schedules import ScheduleSettings
from orchestrator.core.text import format_size, printable
from orchestrator.frozen import Frozen


class JobResult(Frozen):
    """The first run of a scheduled job on one host.

    Attributes:
        job: `backup`, `verify`, `wal`, `secrets` or `upload`.
        what: What it has done, or why it has failed.
    """

    host: str
    job: str
    is_good: bool
    what: str


def choose_first_jobs(
    installed: ScheduleSettings | None, wanted: ScheduleSettings, before: Collection[str], after: Sequence[str]
) -> tuple[str, ...]:
    """Return the jobs to run on a host that has had the jobs ``before``, and gets those of ``after``.

    Another period or retention runs nothing. All jobs run if the existing backups do not serve the new schedule: they
    are elsewhere or for other keys, no WAL continues them, or a destination that allows only new files has them.
    """
    added = set(after) - set(before)
    if installed is None or added & {"backup", "wal", "upload"}:
        return tuple(after)
    is_moved = installed.directory != wanted.directory
    has_other_keys = set(installed.encrypt_to) != set(wanted.encrypt_to)
    has_other_upload = bool(wanted.upload) and installed.upload != wanted.upload
    if is_moved or has_other_keys or has_other_upload:
        return tuple(after)
    if "secrets" in added:
        added.add("upload")
    return tuple(job for job in after if job in added)


def evaluate_job(job: str, unit: str, has_succeeded: bool, schedule: MasterSchedule) -> JobResult:
    """Combine what systemd and the job's own record say. A job that skips its work succeeds for systemd."""
    failure = _recorded_failure(job, schedule)
    if job == "upload" and not has_succeeded and schedule.upload:  # otherwise only an older file has failed
        failure = schedule.upload.failure
    if not failure and not has_succeeded:
        failure = f"failed; see journalctl -u {unit}"
    what = failure or _describe_success(job, schedule)
    return JobResult(host=schedule.host, job=job, is_good=not failure, what=printable(what))


def _recorded_failure(job: str, schedule: MasterSchedule) -> str:
    if job == "backup" and schedule.outcome is not JobOutcome.GOOD:
        return schedule.last
    if job == "verify" and schedule.verification and schedule.verification.failed:
        return schedule.verification.last
    if job == "wal" and schedule.archiver:
        return evaluate_archive(schedule.archiver, schedule.host, {}, {}).failure
    if job == "secrets" and schedule.secrets:
        return schedule.secrets.failure
    return ""


def _describe_success(job: str, schedule: MasterSchedule) -> str:
    if job == "backup":
        return f"{schedule.name}, {format_size(schedule.size_bytes)}"
    if job == "secrets" and schedule.secrets:
        return schedule.secrets.archive
    if job == "verify" and schedule.verification:
        return schedule.verification.last
    if job == "upload":
        return "the newest files are copied; any others follow in the background"
    return "good"


def newest_files(results: Sequence[JobResult], schedule: MasterSchedule) -> tuple[str, ...]:
    """Return the names of the files that these jobs have made. A backup's metadata is uploaded after the backup."""
    done = {result.job for result in results if result.is_good}
    names = []
    if "secrets" in done and schedule.secrets and schedule.secrets.archive:
        names.append(schedule.secrets.archive)
    if "backup" in done:
        names.append(f"{schedule.name}.json")
    return tuple(names)

"""Which CronJobs repeat a run, or are scheduled again.

Source: kubernetes/kubernetes pkg/controller/cronjob/utils.go.
"""

from collections.abc import Iterator
from typing import NamedTuple

from orchestrator.core.applications.cron import latest_slot
from orchestrator.core.applications.forecast_input import RECREATED, ForecastInput, Harm
from orchestrator.core.applications.job_traces import JobTraces
from orchestrator.core.model.applications import EffectKind, ProtectiveWrite, SecretWriters, WriteKind
from orchestrator.core.text import format_utc
from orchestrator.kubernetes.outlines import Outline, is_terminating, true_conditions

RENEWS_SECRETS = "on purpose: its ServiceAccount may write Secrets, and those are reverted"
_MISSES_RENEWAL = (
    "may have renewed Secrets that are reverted, but its `startingDeadlineSeconds` has passed; start a run yourself"
)


class _Run(NamedTuple):
    """A run that the snapshot lacks. Unless it ``is_certain``, it was only due."""

    at_s: int
    is_certain: bool


def cron_job_harms(forecast_input: ForecastInput, secret_writers: SecretWriters) -> Iterator[Harm]:
    traces = JobTraces(forecast_input)
    for name, cron_job in forecast_input.snapshot.items("CronJob"):
        with forecast_input.failures.examining(f"CronJob {name}"):
            live_object = forecast_input.live_object("CronJob", name)
            if forecast_input.is_replaced("CronJob", name):
                yield Harm(EffectKind.REMOVED, f"CronJob {name}", RECREATED)
            if cron_job.spec.suspend and live_object and not live_object.spec.suspend:
                yield Harm(EffectKind.REMOVED, f"CronJob {name}", "will be suspended again")
            if cron_job.spec.suspend or is_terminating(cron_job):  # it will not start any run
                continue
            yield from _resumption_harms(forecast_input, name)
            run = _forgotten_run(forecast_input, traces, name, cron_job)
            if run is None:
                continue
            writes_secrets = name in secret_writers.cron_jobs
            if _would_repeat(cron_job, run.at_s, forecast_input.now_s):
                yield _repetition_harm(forecast_input, name, run, writes_secrets=writes_secrets)
            elif writes_secrets and not _will_catch_up(cron_job, forecast_input.now_s):
                yield Harm(EffectKind.OLDER_CONFIGURATION, f"CronJob {name}", _MISSES_RENEWAL)
    for name in forecast_input.created("CronJob"):
        yield Harm(EffectKind.REMOVED, f"CronJob {name}", "will be deleted, because it is not in the snapshot")


def _resumption_harms(forecast_input: ForecastInput, name: str) -> Iterator[Harm]:
    subject = f"CronJob {name}"
    live_object = forecast_input.live_object("CronJob", name)
    if forecast_input.is_deleted("CronJob", name):
        yield Harm(EffectKind.RETURNS, subject, "will be recreated and scheduled again")
    elif live_object and live_object.spec.suspend and _was_scheduled(forecast_input, name):
        write = ProtectiveWrite(kind=WriteKind.SUSPEND_CRON_JOB, name=name)  # it may be what has caused the restore
        yield Harm(EffectKind.RUNS_AGAIN, subject, "will be resumed, although it is currently suspended", (write,))


def _was_scheduled(forecast_input: ForecastInput, name: str) -> bool:
    """Return False in a rollback if the restore has left the CronJob suspended, or has deleted it."""
    rolled_back = forecast_input.evidence.rolled_back
    return rolled_back is None or name in rolled_back.cron_jobs


def _repetition_harm(forecast_input: ForecastInput, name: str, run: _Run, *, writes_secrets: bool) -> Harm:
    time = format_utc(run.at_s)
    what = f"will repeat its run of {time}" if run.is_certain else f"may repeat the run that was due at {time}"
    if writes_secrets:
        return Harm(EffectKind.RUNS_AGAIN, f"CronJob {name}", f"{what}, {RENEWS_SECRETS}")
    is_done = _has_succeeded(forecast_input, name, run.at_s)
    write = ProtectiveWrite(kind=WriteKind.SKIP_RUNS, name=name, argument=time, is_done=is_done)
    return Harm(EffectKind.RUNS_AGAIN, f"CronJob {name}", what, (write,))


def _has_succeeded(forecast_input: ForecastInput, name: str, run_s: int) -> bool:
    """Return False for a run that may have failed in the disaster, so that the result offers to start it."""
    if job := forecast_input.live_object("Job", f"{name}-{run_s // 60}"):
        return "Complete" in true_conditions(job)
    # A history limit or a TTL has deleted the Job.
    cron_job = forecast_input.live_object("CronJob", name)
    return cron_job is not None and cron_job.status.lastSuccessfulTime.seconds >= run_s


def _forgotten_run(forecast_input: ForecastInput, traces: JobTraces, name: str, cron_job: Outline) -> _Run | None:
    """Return the last run that the snapshot lacks. Where nothing shows the runs, the last one that was due counts."""
    known_s = last_run_s(cron_job)
    if rolled_back := forecast_input.evidence.rolled_back:  # a run that the restore has only skipped has not happened
        known_s = max(known_s, rolled_back.cron_jobs.get(name, 0))
    ran_s = traces.last_run_s.get(name, 0)
    live_object = forecast_input.live_object("CronJob", name)
    if live_object:
        ran_s = max(ran_s, live_object.status.lastScheduleTime.seconds)
    elif _may_have_run_unseen(forecast_input, traces, name):
        # No controller starts a run once etcd has stopped, so a run that fell due in the outage is still to come.
        due_s = _latest_slot(cron_job, forecast_input.stopped_s or forecast_input.now_s)
        if due_s and due_s > max(ran_s, known_s):
            return _Run(due_s, is_certain=False)
    if ran_s > known_s:
        return _Run(ran_s, is_certain=True)
    return None


def _may_have_run_unseen(forecast_input: ForecastInput, traces: JobTraces, name: str) -> bool:
    if not _was_scheduled(forecast_input, name):
        return False
    return forecast_input.is_deleted("CronJob", name) or not traces.shows_every_run(name)  # its pods go with it


def _would_repeat(cron_job: Outline, run_s: int, now_s: float) -> bool:
    """Apply the controller's rule: it catches up only on the latest missed run, and only within the deadline."""
    spec = cron_job.spec
    if _is_too_late(cron_job, run_s, now_s):
        return False
    fits_schedule = _latest_slot(cron_job, run_s) == run_s  # it does not if the controller has another time zone
    return not (fits_schedule and latest_slot(spec.schedule, spec.timeZone, run_s, now_s))


def _will_catch_up(cron_job: Outline, now_s: float) -> bool:
    """Return whether the controller starts any run as soon as it sees the restored CronJob."""
    due_s = _latest_slot(cron_job, now_s)
    return due_s is not None and not _is_too_late(cron_job, due_s, now_s)


def _is_too_late(cron_job: Outline, run_s: int, now_s: float) -> bool:
    spec = cron_job.spec
    return bool(spec.HasField("startingDeadlineSeconds") and now_s - run_s > spec.startingDeadlineSeconds)


def last_run_s(cron_job: Outline) -> int:
    return int(cron_job.status.lastScheduleTime.seconds or cron_job.metadata.creationTimestamp.seconds)


def _latest_slot(cron_job: Outline, until_s: float) -> int | None:
    return latest_slot(cron_job.spec.schedule, cron_job.spec.timeZone, last_run_s(cron_job), until_s)

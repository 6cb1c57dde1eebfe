"""What has become of a Job since the snapshot, by the live objects and the hosts."""

from collections.abc import Collection

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.job_traces import JobTraces
from orchestrator.core.model.job_work import RunOutcome
from orchestrator.kubernetes.outlines import Outline, is_terminating, true_conditions


def was_scheduled(forecast_input: ForecastInput, cron_job: str) -> bool:
    """Return False in a rollback if the restore has left the CronJob suspended, or has deleted it."""
    rolled_back = forecast_input.evidence.rolled_back
    return rolled_back is None or cron_job in rolled_back.cron_jobs


def is_withdrawn(forecast_input: ForecastInput, cron_job: str) -> bool:
    """Return whether someone has suspended or deleted a CronJob since the snapshot. It may have caused the restore."""
    live_object = forecast_input.live_object("CronJob", cron_job)
    if live_object is None:
        return forecast_input.is_deleted("CronJob", cron_job)
    stored = forecast_input.snapshot.get("CronJob", cron_job)
    was_suspended = stored is not None and stored.spec.suspend  # people start the runs of such a one themselves
    return (live_object.spec.suspend and not was_suspended) or is_terminating(live_object)


def has_idle_successor(forecast_input: ForecastInput, cron_job: str) -> bool:
    """Return whether a CronJob was deleted and recreated, and has not run since. Then nothing records its last run."""
    live_object = forecast_input.live_object("CronJob", cron_job)
    if live_object is None or live_object.status.lastScheduleTime.seconds:
        return False
    return forecast_input.is_replaced("CronJob", cron_job)


def scheduled_run_outcome(forecast_input: ForecastInput, traces: JobTraces, cron_job: str, run_s: int) -> RunOutcome:
    if is_withdrawn(forecast_input, cron_job):
        return RunOutcome.WITHDRAWN
    if has_idle_successor(forecast_input, cron_job):  # it is still wanted, so its token must be renewed
        return RunOutcome.UNKNOWN
    names = (f"{cron_job}-{run_s // 60}", f"{cron_job}-{run_s}")  # up to Kubernetes 1.20, in seconds
    for name in names:
        if not forecast_input.is_deleted("Job", name):
            job = forecast_input.live_object("Job", name)
            return _job_outcome(forecast_input, traces, name, job) if job else RunOutcome.UNKNOWN
    if _has_just_started(forecast_input, cron_job, names, run_s):
        return RunOutcome.INTERRUPTED
    return missing_run_outcome(forecast_input, traces, cron_job, run_s)


def _has_just_started(forecast_input: ForecastInput, cron_job: str, names: Collection[str], run_s: int) -> bool:
    """Return whether a run goes on, although its Job is not among the objects that were read."""
    live_object = forecast_input.live_object("CronJob", cron_job)
    if live_object is None or not forecast_input.evidence.shows_present:
        return False
    namespace = cron_job.partition("/")[0]
    is_active = any(f"{namespace}/{run.name}" in names for run in live_object.status.active)
    return is_active or live_object.status.lastScheduleTime.seconds < run_s


def missing_run_outcome(forecast_input: ForecastInput, traces: JobTraces, cron_job: str, run_s: int) -> RunOutcome:
    """Decide for a CronJob's last run, whose Job the live objects lack."""
    live_object = forecast_input.live_object("CronJob", cron_job)
    if live_object and live_object.status.lastSuccessfulTime.seconds >= run_s:
        return RunOutcome.SUCCEEDED
    if not forecast_input.evidence.shows_present:
        return RunOutcome.UNKNOWN
    # Only a person deletes the last run, unless a TTL or a history limit does. Old controllers record no success.
    if traces.keeps_last_run(cron_job) and not forecast_input.has_old_job_controllers:
        return RunOutcome.WITHDRAWN
    return RunOutcome.UNKNOWN


def _job_outcome(forecast_input: ForecastInput, traces: JobTraces, name: str, job: Outline) -> RunOutcome:
    conditions = true_conditions(job)
    if "Complete" in conditions:
        return RunOutcome.SUCCEEDED
    if job.spec.suspend or is_terminating(job):
        return RunOutcome.WITHDRAWN
    if never_had_pod(forecast_input, traces, name):
        return RunOutcome.NOT_STARTED
    if "Failed" in conditions:
        return RunOutcome.FAILED
    if forecast_input.evidence.has_last_writes or traces.is_running(name):
        return RunOutcome.INTERRUPTED
    return RunOutcome.UNKNOWN  # it may have finished during the outage


def never_had_pod(forecast_input: ForecastInput, traces: JobTraces, name: str) -> bool:
    """Return whether the live Job proves that, as when a quota or a dead webhook has refused its pods."""
    live = forecast_input.live
    if live is None or not forecast_input.evidence.shows_present or traces.has_started(name):
        return False
    job = live.get("Job", name, "JobPods")
    if job is None:
        return False
    status = job.status
    uncounted = status.uncountedTerminatedPods
    counts = (status.active, status.succeeded, status.failed, status.terminating, uncounted.succeeded, uncounted.failed)
    # A suspension deletes pods without counting them. Only a deadline fails a Job without any pod.
    return not any(counts) and all(condition.reason == "DeadlineExceeded" for condition in status.conditions)

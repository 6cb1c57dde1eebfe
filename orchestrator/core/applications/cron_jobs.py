"""Which CronJobs repeat a run, or are scheduled again.

Source: kubernetes/kubernetes pkg/controller/cronjob/utils.go.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import chain

from orchestrator.core.applications.cron import latest_slot
from orchestrator.core.applications.forecast_input import RECREATED, ForecastInput, Harm
from orchestrator.core.model.applications import EffectKind, ProtectiveWrite, WriteKind
from orchestrator.core.text import format_utc
from orchestrator.kubernetes.outlines import Outline, has_finished, is_terminating

_SCHEDULED_POD = re.compile(r"(.+)-([0-9]{8})-[a-z0-9]{5}")
UNTIL_STOP_S = 60
"""How long How long the controllers may keep running after the plan. A longer time would skip runs needlessly."""


def cron_job_harms(forecast_input: ForecastInput) -> Iterator[Harm]:
    seen_runs_s = _runs_on_hosts(forecast_input)
    for name, cron_job in forecast_input.snapshot.items("CronJob"):
        with forecast_input.failures.examining(f"CronJob {name}"):
            live_object = forecast_input.live_object("CronJob", name)
            if forecast_input.is_replaced("CronJob", name):
                yield Harm(EffectKind.REMOVED, f"CronJob {name}", RECREATED)
            if cron_job.spec.suspend and live_object and not live_object.spec.suspend:
                yield Harm(EffectKind.REMOVED, f"CronJob {name}", "will be suspended again")
            elif not (cron_job.spec.suspend or is_terminating(cron_job)):
                yield from _active_cron_job_harms(forecast_input, name, cron_job, seen_runs_s.get(name, 0))
    for name in forecast_input.created("CronJob"):
        yield Harm(EffectKind.REMOVED, f"CronJob {name}", "will be deleted, because it is not in the snapshot")


def _runs_on_hosts(forecast_input: ForecastInput) -> dict[str, int]:
    """Return the time of each CronJob's last run that has left a pod. Its name has that time, in minutes."""
    runs_s: dict[str, int] = {}
    for pod in chain.from_iterable(forecast_input.pods_by_node.values()):
        match = _SCHEDULED_POD.fullmatch(pod.name)
        if match and 60 * int(match[2]) <= forecast_input.now_s:
            name = f"{pod.namespace}/{match[1]}"
            runs_s[name] = max(runs_s.get(name, 0), 60 * int(match[2]))
    return runs_s


def _active_cron_job_harms(forecast_input: ForecastInput, name: str, cron_job: Outline, seen_s: int) -> Iterator[Harm]:
    subject = f"CronJob {name}"
    live_object = forecast_input.live_object("CronJob", name)
    if forecast_input.is_deleted("CronJob", name):
        yield Harm(EffectKind.RETURNS, subject, "will be recreated and scheduled again")
    elif live_object and live_object.spec.suspend:  # it may be what has caused the restore
        write = ProtectiveWrite(kind=WriteKind.SUSPEND_CRON_JOB, name=name)
        yield Harm(EffectKind.RUNS_AGAIN, subject, "will be resumed, although it is currently suspended", (write,))
    run = _forgotten_run(forecast_input, cron_job, live_object, seen_s)
    if run is None:
        return
    run_s, sentence = run
    if _would_repeat(cron_job, run_s, forecast_input.now_s):
        is_done = _has_ended(forecast_input, name, live_object, run_s)
        write = ProtectiveWrite(kind=WriteKind.SKIP_RUNS, name=name, argument=format_utc(run_s), is_done=is_done)
        yield Harm(EffectKind.RUNS_AGAIN, subject, f"{sentence} {write.argument}", (write,))


def _has_ended(forecast_input: ForecastInput, name: str, live_object: Outline | None, run_s: int) -> bool:
    job_name = f"{name}-{run_s // 60}"
    if job := forecast_input.live_object("Job", job_name):
        return has_finished(job)
    has_started = live_object is not None and live_object.status.lastScheduleTime.seconds >= run_s
    # A history limit or a TTL deletes a finished Job.
    return has_started and forecast_input.is_deleted("Job", job_name)


def _forgotten_run(
    forecast_input: ForecastInput, cron_job: Outline, live_object: Outline | None, seen_s: int
) -> tuple[int, str] | None:
    """Return the time of the last run that the snapshot lacks, and the start of a sentence about it."""
    ran_s = seen_s
    if live_object:
        ran_s = max(ran_s, live_object.status.lastScheduleTime.seconds)
    else:
        due_s = _latest_slot(cron_job, forecast_input.stopped_s or forecast_input.now_s)
        if due_s and due_s > ran_s:
            return due_s, "may repeat the run that was due at"
    has_run = ran_s > _last_run_s(cron_job)
    if live_object and forecast_input.stopped_s is None and not live_object.spec.suspend:
        coming_s = _latest_slot(live_object, forecast_input.now_s + UNTIL_STOP_S)
        if coming_s and coming_s > forecast_input.now_s - UNTIL_STOP_S:
            if has_run:
                return coming_s, "will repeat a run; it has run since the snapshot, and is due at"
            return coming_s, "may repeat the run that is due at"
    if has_run:
        return ran_s, "will repeat its run of"
    return None


def _would_repeat(cron_job: Outline, run_s: int, now_s: float) -> bool:
    """Apply the controller's rule: it catches up only on the latest missed run, and only within the deadline."""
    spec = cron_job.spec
    if spec.HasField("startingDeadlineSeconds") and now_s - run_s > spec.startingDeadlineSeconds:
        return False
    fits_schedule = _latest_slot(cron_job, run_s) == run_s  # it does not if the controller has another time zone
    return not (fits_schedule and latest_slot(spec.schedule, spec.timeZone, run_s, now_s))


def _last_run_s(cron_job: Outline) -> int:
    return int(cron_job.status.lastScheduleTime.seconds or cron_job.metadata.creationTimestamp.seconds)


def _latest_slot(cron_job: Outline, until_s: float) -> int | None:
    return latest_slot(cron_job.spec.schedule, cron_job.spec.timeZone, _last_run_s(cron_job), until_s)

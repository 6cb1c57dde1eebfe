"""Which Jobs and CronJobs repeat their work.

Source: kubernetes/kubernetes pkg/controller/job/job_controller.go and pkg/controller/cronjob/utils.go.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import chain

from orchestrator.core.applications.cron import latest_slot
from orchestrator.core.applications.pod_groups import PodGroup, PodGroups, Workload
from orchestrator.core.applications.situation import Harm, Situation
from orchestrator.core.model.applications import EffectKind, ProtectiveWrite, WriteKind
from orchestrator.core.text import format_utc
from orchestrator.kubernetes.outlines import Outline, is_terminating, true_conditions

_SCHEDULED_POD = re.compile(r"(.+)-([0-9]{8})-[a-z0-9]{5}")
UNTIL_STOP_S = 60
"""How long working controllers are expected to go on after the plan. A longer time would skip runs without need."""


def job_harms(situation: Situation, groups: PodGroups) -> Iterator[Harm]:
    for name, job in situation.snapshot.items("Job"):
        if _is_active(job):
            yield from _active_job_harms(situation, name, job, groups.by_workload[Workload("Job", name)])
        elif job.spec.suspend and _is_resumed(situation, "Job", name):
            yield Harm(EffectKind.RUNS_AGAIN, f"Job {name}", "is suspended again, and starts over if it is resumed")
    for name in situation.created("Job"):
        today = situation.live_object("Job", name)
        if today and _is_active(today):
            yield Harm(EffectKind.CUT_OFF, f"Job {name}", "is removed before it has finished")


def _active_job_harms(situation: Situation, name: str, job: Outline, group: PodGroup) -> Iterator[Harm]:
    subject = f"Job {name}"
    what = _describe_repetition(situation, name, job, group)
    if what is None:
        if situation.restarted_nodes and group.kept:
            yield Harm(EffectKind.CUT_OFF, subject, "is interrupted, because the worker policy restarts its pods")
        return
    cron_job = next((owner.name for owner in job.metadata.ownerReferences if owner.kind == "CronJob"), "")
    writes = [ProtectiveWrite(kind=WriteKind.SUSPEND_JOB, name=name, argument=cron_job)]
    # kubelet starts a bound pod without asking the Job's controller.
    pods = sorted((*group.gone, *group.unknown, *group.kept))
    writes += [ProtectiveWrite(kind=WriteKind.REMOVE_POD, name=pod) for pod in pods]
    yield Harm(EffectKind.RUNS_AGAIN, subject, what, tuple(writes))


def _is_resumed(situation: Situation, kind: str, name: str) -> bool:
    today = situation.live_object(kind, name)
    return today is not None and not today.spec.suspend


def _has_finished(job: Outline) -> bool:
    return bool(true_conditions(job) & {"Complete", "Failed"})


def _is_active(job: Outline) -> bool:
    return not (_has_finished(job) or job.spec.suspend or is_terminating(job))


def _describe_repetition(situation: Situation, name: str, job: Outline, group: PodGroup) -> str | None:
    today = situation.live_object("Job", name)
    if situation.is_deleted("Job", name):
        return "runs again: it has finished or was deleted since"
    if today and _has_finished(today):
        return "runs again: it has finished since"
    has_progressed = today is not None and today.status.succeeded != job.status.succeeded
    if group.newer or has_progressed:
        return "repeats the work that it has done since"
    is_seen_unfinished = today is not None or bool(group.kept)
    if group.gone or not is_seen_unfinished:
        return "may run again: it had not finished in the snapshot"
    return None


def cron_job_harms(situation: Situation) -> Iterator[Harm]:
    seen_runs_s = _runs_on_hosts(situation)
    for name, cron_job in situation.snapshot.items("CronJob"):
        if cron_job.spec.suspend and _is_resumed(situation, "CronJob", name):
            yield Harm(EffectKind.REMOVED, f"CronJob {name}", "is suspended again")
        elif not (cron_job.spec.suspend or is_terminating(cron_job)):
            yield from _active_cron_job_harms(situation, name, cron_job, seen_runs_s.get(name, 0))
    for name in situation.created("CronJob"):
        yield Harm(EffectKind.REMOVED, f"CronJob {name}", "is removed: the snapshot does not have it")


def _runs_on_hosts(situation: Situation) -> dict[str, int]:
    """Return the time of each CronJob's last run that has left a pod. Its name has that time, in minutes."""
    runs_s: dict[str, int] = {}
    for pod in chain.from_iterable(situation.pods_by_node.values()):
        match = _SCHEDULED_POD.fullmatch(pod.name)
        if match and 60 * int(match[2]) <= situation.now_s:
            name = f"{pod.namespace}/{match[1]}"
            runs_s[name] = max(runs_s.get(name, 0), 60 * int(match[2]))
    return runs_s


def _active_cron_job_harms(situation: Situation, name: str, cron_job: Outline, seen_s: int) -> Iterator[Harm]:
    subject = f"CronJob {name}"
    today = situation.live_object("CronJob", name)
    if situation.is_deleted("CronJob", name) or (today and today.spec.suspend):
        yield Harm(EffectKind.RETURNS, subject, "is scheduled again")
    run = _forgotten_run(situation, cron_job, today, seen_s)
    if run is None:
        return
    run_s, sentence = run
    if _would_repeat(cron_job, run_s, situation.now_s):
        job = situation.live_object("Job", f"{name}-{run_s // 60}")
        is_done = job is not None and _has_finished(job)
        write = ProtectiveWrite(kind=WriteKind.SKIP_RUNS, name=name, argument=format_utc(run_s), is_done=is_done)
        yield Harm(EffectKind.RUNS_AGAIN, subject, f"{sentence} {write.argument}", (write,))


def _forgotten_run(
    situation: Situation, cron_job: Outline, today: Outline | None, seen_s: int
) -> tuple[int, str] | None:
    """Return the time of the last run that the snapshot lacks, and the start of a sentence about it."""
    ran_s = seen_s
    if today:
        ran_s = max(ran_s, today.status.lastScheduleTime.seconds)
    else:
        due_s = _latest_slot(cron_job, situation.stopped_s or situation.now_s)
        if due_s and due_s > ran_s:
            return due_s, "may run again: it was due at"
    has_run = ran_s > _last_run_s(cron_job)
    if today and situation.stopped_s is None and not today.spec.suspend:
        coming_s = _latest_slot(today, situation.now_s + UNTIL_STOP_S)
        if coming_s and coming_s > situation.now_s - UNTIL_STOP_S:
            return coming_s, "runs again: it has run since, and is due at" if has_run else "may run twice: it is due at"
    if has_run:
        return ran_s, "runs again: it last ran at"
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

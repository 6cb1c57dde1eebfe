"""Which Jobs repeat their work, or are interrupted.

kubelet starts a bound pod without consulting the Job controller. So a write that prevents repeated work also deletes
that work's pods. A pod that may still be working is never deleted, and its Job is not suspended.

A Job that is unfinished in the snapshot gets these edits:

    since then, it                     edit
    has completed                      its status is copied
    ... and the volumes are reverted   suspended, because its work may be reverted too
    ... and its Secret is reverted     suspended, for the same reason, unless it is a CronJob's run
    ... and its other work is          its status is copied, and the result names that work; it loses its TTL
    has failed without any pod         its deadline starts anew
    has failed                         suspended, because the disaster may be the cause
    has completed some indexes         those are copied; suspended if the volumes are reverted, or without indexes
    was suspended                      suspended
    was deleted                        suspended; deleted if it is a CronJob's run, unless a restore may have done that
    may have finished                  suspended

A CronJob's run gets no edit if the table in `cron_jobs` repeats it. Before Kubernetes 1.22, no Job can be suspended,
and Kueue or JobSet would resume one of theirs. Such a Job runs again.

Source: kubernetes/kubernetes pkg/controller/job/job_controller.go and indexed_job_utils.go.
"""

import json
import re
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from copy import replace

from orchestrator.core.applications.cron_jobs import (
    RunDecision,
    RunEvidence,
    decide,
    describe_renewal,
    has_ttl,
    last_run_s,
    suspending_controller,
)
from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.pod_groups import PodGroup, PodGroups, Workload
from orchestrator.core.applications.reverted_work import WorkAtStake
from orchestrator.core.model.applications import EffectReason, ProtectiveWrite, SuspensionCause, WriteKind
from orchestrator.core.model.job_work import RevertedWork, RunOutcome, UnrepeatedRun, Withdrawal
from orchestrator.core.model.settings import PlannedSettings
from orchestrator.core.text import pluralize
from orchestrator.etcd.versions import minor_version
from orchestrator.kubernetes.outlines import (
    Outline,
    as_document,
    has_finished,
    is_terminating,
    qualified_kind,
    true_conditions,
)

_INDEXED_POD = re.compile(r".*-([0-9]+)-[a-z0-9]{5}")
_INTERVAL = re.compile(r"([0-9]+)(?:-([0-9]+))?")
_REPEATS = "will repeat the work that it has done since the snapshot"


def has_old_job_controllers(settings: PlannedSettings) -> bool:
    """Return whether any master has a Kubernetes before 1.22, in which `suspend` is missing, or off by default."""
    minors = map(minor_version, settings.serving_versions or settings.snapshot_versions)
    return any(minor < (1, 22) for minor in minors if minor)


def job_harms(forecast_input: ForecastInput, groups: PodGroups, work: WorkAtStake) -> Iterator[Harm]:
    runs = RunEvidence(forecast_input, work)
    for name, job in forecast_input.snapshot.items("Job"):
        with forecast_input.failures.examining(f"Job {name}"):
            if not (has_finished(job) or is_terminating(job)):
                yield from _UnfinishedJob(runs, groups, name, job).harms()
    may_be_running = {name for kind, name in groups.by_workload if kind == "Job"}
    if forecast_input.live:
        may_be_running.update(forecast_input.live.names("Job"))
    for name in may_be_running:
        with forecast_input.failures.examining(f"Job {name}"):
            if harm := _end_harm(forecast_input, name, groups.by_workload.get(Workload("Job", name), PodGroup())):
                yield harm


def _end_harm(forecast_input: ForecastInput, name: str, group: PodGroup) -> Harm | None:
    is_older = name in forecast_input.snapshot.names("Job")
    if is_older and not forecast_input.is_replaced("Job", name):
        return Harm(EffectReason.RUN_INTERRUPTED, f"Job {name}", describe_cut(group)) if group.newer else None
    live_object = forecast_input.live_object("Job", name)
    if not (group.newer or (live_object and _is_active(live_object))):
        return None
    what = "will be deleted before it finishes"
    if is_older:
        what += ", because the snapshot has an older Job of that name"
    return Harm(EffectReason.RUN_DELETED, f"Job {name}", what)


def describe_cut(group: PodGroup) -> str:
    return f"will be interrupted, because the snapshot lacks {pluralize(len(group.newer), 'running pod')}"


def _is_active(job: Outline) -> bool:
    return not (has_finished(job) or job.spec.suspend or is_terminating(job))


def _is_gone(forecast_input: ForecastInput, name: str) -> bool:
    """Count a deletion in the foreground too. It lasts until the pods have ended, or for ever if their Node is down."""
    live_object = forecast_input.live_object("Job", name)
    if live_object and is_terminating(live_object) and not has_finished(live_object):
        return True
    return forecast_input.is_deleted("Job", name) or forecast_input.is_replaced("Job", name)


def cron_job_of(name: str, job: Outline) -> str | None:
    for owner in job.metadata.ownerReferences:
        if qualified_kind(owner.kind, owner.apiVersion) == "CronJob":
            return f"{name.partition('/')[0]}/{owner.name}"
    return None


class _UnfinishedJob:
    """A Job that has not finished in the snapshot."""

    def __init__(self, runs: RunEvidence, groups: PodGroups, name: str, job: Outline) -> None:
        forecast_input = runs.forecast_input
        self.runs = runs
        self.cron_job = cron_job_of(name, job)
        self.forecast_input = forecast_input
        self.evidence = forecast_input.evidence
        self.name = name
        self.job = job
        self.group = groups.by_workload[Workload("Job", name)]
        self.pods = {pod: forecast_input.snapshot.get("Pod", pod) for pod in sorted(self.group.stored)}
        self.groups = groups
        self.gone = set(self.group.gone)
        self.is_gone = _is_gone(forecast_input, name)
        self.live_object = None if self.is_gone else forecast_input.live_object("Job", name)
        self.controller = suspending_controller(forecast_input.snapshot, name)
        self.withdrawal = self._withdrawal()
        self.work = self._reverted_objects()

    def _reverted_objects(self) -> RevertedWork:
        if self.cron_job is None:
            return RevertedWork() if self.withdrawal else self.runs.work.of("Job", self.name)
        # Lagging objects may lack the end of a run, and what it has written. A deleted namespace shows neither.
        has_ended = self.is_gone or (self.live_object is not None and has_finished(self.live_object))
        is_recorded = (has_ended or self.evidence.has_last_writes) and not self.runs.lost_namespace(self.name)
        return self.runs.work.of("CronJob", self.cron_job, is_recorded=is_recorded)

    def _withdrawal(self) -> Withdrawal | None:
        if self.cron_job and (withdrawal := self.runs.cron_job_withdrawal(self.cron_job)):
            return withdrawal
        if not self.is_gone:
            is_suspended = self._was_suspended() and self._live_suspension() is SuspensionCause.SUSPENDED
            return Withdrawal.JOB_SUSPENDED if is_suspended else None
        if self.cron_job is None:  # unless a TTL or an earlier restore has deleted it
            is_deleted = self.evidence.continues_snapshot and not has_ttl(self.job)
            return Withdrawal.JOB_DELETED if is_deleted and not self.runs.lost_namespace(self.name) else None
        if self._has_later_run():  # it has left the CronJob's history
            return None
        return self.runs.job_withdrawal(self.cron_job, self.name)

    def _has_later_run(self) -> bool:
        stored = self.forecast_input.snapshot.get("CronJob", self.cron_job or "")
        live = self.forecast_input.live_object("CronJob", self.cron_job or "")
        return stored is not None and live is not None and last_run_s(live) > last_run_s(stored)

    def harms(self) -> Iterator[Harm]:
        if self.job.spec.suspend and not self.controller:
            yield from self._suspended_harms()
            return
        if harm := self._repetition():
            yield harm
        if self.live_object and has_finished(self.live_object):
            return
        if self._was_suspended():
            yield self._hold("will run again, although it is currently suspended", self._live_suspension())
        if any(map(self._is_signalled, self.pods)):
            what = "will be interrupted by the restore, and may then be marked Complete without having finished"
            yield Harm(EffectReason.FALSE_SUCCESS, f"Job {self.name}", what)

    def _suspended_harms(self) -> Iterator[Harm]:
        live_object = self.live_object
        if live_object is None:
            return
        if "Complete" in true_conditions(live_object) and not self._undoing_cause():
            yield self._completed_harm(live_object)
        elif not live_object.spec.suspend:
            yield self._harm("will be suspended again, and will start over if it is resumed")

    def _repetition(self) -> Harm | None:
        """Return which work the Job would repeat."""
        live_object = self.live_object
        if self.is_gone and self._was_restored():
            return self._deleted_harm()
        if live_object and "Failed" in true_conditions(live_object):
            return self._failed_harm()
        if live_object and has_finished(live_object):
            return self._completed_harm(live_object)
        if live_object and live_object.status.succeeded > self.job.status.succeeded:
            if self._can_keep_indexes(live_object) and not self._undoing_cause():
                return self._harm(_REPEATS, self._keep_indexes(live_object))
            # A count cannot be copied: nothing says which of the snapshot's pods it includes.
            cause = self._live_suspension() if self._was_suspended() else SuspensionCause.PROGRESSED
            return self._hold(_REPEATS, cause, remains=True)
        if not (self.is_gone or self._was_suspended()) and self._may_have_finished():
            what = "may run again, because it had not finished in the snapshot"
            return self._hold(what, SuspensionCause.UNKNOWN)
        return None

    def _failed_harm(self) -> Harm:
        if not self.pods and not self.withdrawal and self.runs.never_had_pod(self.name):
            write = ProtectiveWrite(kind=WriteKind.RESTART_DEADLINE, name=self.name)
            what = "never had a pod, and will fail again at once, because its `activeDeadlineSeconds` has passed"
            return Harm(EffectReason.DEADLINE_PASSED, f"Job {self.name}", what, (write,))
        return self._hold("will run again, although it has failed", SuspensionCause.FAILED)

    def _completed_harm(self, live_object: Outline) -> Harm:
        what = "will run again, although it has finished"
        if cause := self._undoing_cause():
            return self._hold(what, cause)
        run = None
        if self.work.names and not self._has_later_run():  # the CronJob's own edit names those objects
            run = replace(self._unrepeated(), loses_ttl=self._would_expire())
        # The plan stores the status, because a finished Job may be deleted before `apply` could read it again.
        status = json.dumps(as_document(live_object.status), sort_keys=True)
        write = ProtectiveWrite(kind=WriteKind.FINISH_JOB, name=self.name, argument=status, run=run)
        return self._harm(what, [write, *self._removals(self.pods)])

    def _would_expire(self) -> bool:
        """Return whether a TTL would delete the finished Job, and leave nothing from which to start it again."""
        return has_ttl(self.job) and not self._is_cron_job_restored()

    def _outcome(self) -> RunOutcome:
        conditions = true_conditions(self.live_object) if self.live_object else set()
        if "Complete" in conditions:
            return RunOutcome.SUCCEEDED
        if "Failed" in conditions:
            return RunOutcome.FAILED
        if self.is_gone and self.cron_job and not self._has_later_run():
            created_s = self.job.metadata.creationTimestamp.seconds
            return self.runs.outcome(self.cron_job, self.name, created_s)
        return RunOutcome.UNKNOWN

    def _unrepeated(self) -> UnrepeatedRun:
        return UnrepeatedRun(
            outcome=self._outcome(),
            cron_job=self.cron_job if self._is_cron_job_restored() else None,
            reverted=self.work.names,
            omitted=self.work.omitted,
            withdrawal=self.withdrawal,
            lost_namespace=self.runs.lost_namespace(self.name),
            wait_s=self._wait_s(),
        )

    def _wait_s(self) -> int | None:
        if self.cron_job is None:
            return None
        live = self.forecast_input.live_object("CronJob", self.cron_job)
        return self.runs.wait_s(self.cron_job, last_run_s(live) if live else 0)

    def _undoing_cause(self) -> SuspensionCause | None:
        """Return why the restore may undo what the Job has done, so that it must not stay Complete."""
        if self.forecast_input.restores_volumes:
            return SuspensionCause.VOLUMES_REVERTED
        if self.work.secrets and not (self.cron_job or self.controller):
            return SuspensionCause.SECRETS_REVERTED
        return None

    def _was_restored(self) -> bool:
        """Return False in a rollback if the backup lacked the Job, so that it has not run since."""
        restored = self.evidence.rolled_back
        return restored is None or self.name in restored.jobs or self.name in restored.suspended_jobs

    def _has_had_time_to_run(self) -> bool:
        """Return False in a rollback unless the restore has let the Job run."""
        restored = self.evidence.rolled_back
        return restored is None or self.name in restored.jobs

    def _was_suspended(self) -> bool:
        """Return whether someone has suspended the Job. A rollback takes back a suspension from its restore."""
        if self.controller and self.job.spec.suspend:  # it still waits in its queue
            return False
        return bool(self.live_object and self.live_object.spec.suspend) and self._has_had_time_to_run()

    def _live_suspension(self) -> SuspensionCause:
        """Return why the live Job is suspended. If a restore is repeated, the first one may have done that."""
        if self.evidence.may_be_restored and not self.evidence.rolled_back:
            return SuspensionCause.UNKNOWN
        return SuspensionCause.SUSPENDED

    def _may_have_finished(self) -> bool:
        """Decide for a Job that no live object shows as finished. Those may lag, or be missing.

        the live object   the hosts show                            may have finished
        is current        anything                                  no
        may lag           a newer pod that runs                     no
        may lag           an end that the object does not record    yes
        may lag           none of its newer pods                    yes
        may lag           anything else                             no; kubelet reports the snapshot's pods
        is missing        that a pod of the snapshot has ended      yes
        is missing        a pod of the snapshot that runs or waits  no
        is missing        anything else                             yes
        """
        if not self._has_had_time_to_run() or (self.live_object and self.evidence.has_last_writes):
            return False
        if self.evidence.rolled_back:  # the restore has terminated these pods, so only its own ones count
            return not (self.live_object or self.group.kept or self.group.newer)
        waiting = set(filter(self._is_waiting, self.pods))
        has_lost_pod = bool(self.gone - waiting)
        if self.live_object:
            if self.group.newer:
                return False
            return has_lost_pod or self._has_unrecorded_end(self.live_object) or self._has_unseen_pod()
        return has_lost_pod or not (self.group.kept or waiting)

    def _is_waiting(self, name: str) -> bool:
        """Return whether a pod of the snapshot has still not started, as with a wrong image or a missing Secret."""
        pod = self.pods[name]
        if pod is None or pod.status.phase != "Pending":
            return False
        if pod.metadata.uid in self.forecast_input.unstarted_pods:
            return True
        # etcd may have stopped before kubelet saw the pod.
        live_pod = self.forecast_input.live_object("Pod", name)
        return live_pod is not None and live_pod.metadata.uid == pod.metadata.uid and live_pod.status.phase == "Pending"

    def _has_unrecorded_end(self, live_object: Outline) -> bool:
        """Return whether a pod has ended in the outage, and kubelet cannot report that to the restored data."""
        ended = []
        for node, pod in self.runs.traces.ended_pods(self.name):
            is_restored = pod.uid in self.groups.known_by_node.get(node, ())
            if not is_restored and self.groups.workload_of_host_pod(pod) == Workload("Job", self.name):
                ended.append(pod)
        recorded_failures: int = live_object.status.failed - self.job.status.failed
        return len(ended) > max(recorded_failures, 0)

    def _has_unseen_pod(self) -> bool:
        """Return whether the Job has got its first pod since the snapshot."""
        assert self.forecast_input.live is not None
        stored = self.forecast_input.snapshot.get("Job", self.name, "JobPods")
        live = self.forecast_input.live.get("Job", self.name, "JobPods")
        if stored is None or live is None or self.pods:
            return False
        return bool(live.status.active > stored.status.active)

    def _can_keep_indexes(self, live_object: Outline) -> bool:
        return bool(live_object.status.completedIndexes) and live_object.spec.completions == self.job.spec.completions

    def _keep_indexes(self, live_object: Outline) -> list[ProtectiveWrite]:
        # The controller counts an index once, whatever pods remain, and does not create a pod for a completed one.
        indexes = live_object.status.completedIndexes
        status = json.dumps({"completedIndexes": indexes, "succeeded": live_object.status.succeeded})
        write = ProtectiveWrite(kind=WriteKind.KEEP_INDEXES, name=self.name, argument=status)
        return [write, *self._removals(_pods_of_indexes(self.pods, indexes))]

    def _deleted_harm(self) -> Harm:
        what = "will run again, although it has finished or was deleted"
        # A CronJob deletes its old runs. The deletion of any other Job may be what the restore is to undo.
        is_after_restore = self.evidence.may_be_restored or self.evidence.rolled_back is not None
        if not self._is_cron_job_restored() or is_after_restore or self._may_be_working():
            return self._hold(what, SuspensionCause.DELETED)
        # A run that went with its CronJob is left to the operator. But without a suspension, it would strike again.
        can_suspend = not (self.forecast_input.has_old_job_controllers or self.controller)
        if can_suspend and self.forecast_input.is_deleted("CronJob", self.cron_job or ""):
            return self._hold(what, SuspensionCause.DELETED)
        run = None if self._has_later_run() else self._unrepeated()
        write = ProtectiveWrite(kind=WriteKind.REMOVE_JOB, name=self.name, run=run)
        return self._harm(what, [write, *self._removals(self.pods)])

    def _hold(self, what: str, cause: SuspensionCause, *, remains: bool = False) -> Harm:
        if self._may_be_working() or self._renews_secret():
            return self._harm(what)
        if self.controller:
            what = f"{what}; {self.controller} would resume it if it were suspended"
            return Harm(EffectReason.SUSPENSION_OVERRULED, f"Job {self.name}", what, wait_s=self._wait_s())
        if self.forecast_input.has_old_job_controllers:
            return self._harm(f"{what}; before Kubernetes 1.22, a Job cannot be suspended")
        # A CronJob's next run does the work, and whoever has suspended the live Job wants it so.
        awaits_operator = self.cron_job is None and cause is not SuspensionCause.SUSPENDED
        run = self._unrepeated()
        suspension = ProtectiveWrite(
            kind=WriteKind.SUSPEND_JOB, name=self.name, cause=cause, awaits_operator=awaits_operator, run=run
        )
        writes = [suspension, *self._removals(self.pods)]
        if self.cron_job and self._is_cron_job_restored():  # with `Forbid`, it would wait for the suspended Job
            uid = self.job.metadata.uid
            writes.append(ProtectiveWrite(kind=WriteKind.FORGET_RUN, name=self.cron_job, argument=uid))
        return self._harm(what, writes, remains=remains)

    def _renews_secret(self) -> bool:
        if (self.job.spec.suspend and not self.controller) or self._was_suspended():
            return False
        is_narrow = self.cron_job in self.runs.narrow
        return decide(self.withdrawal, self._outcome(), self.work, is_narrow=is_narrow) is RunDecision.REPEAT

    def _is_cron_job_restored(self) -> bool:
        return self.cron_job is not None and self.forecast_input.snapshot.get("CronJob", self.cron_job) is not None

    def _removals(self, names: Iterable[str]) -> Iterator[ProtectiveWrite]:
        for name in names:
            pod = self.pods[name]
            if pod and pod.metadata.uid not in self.groups.running:
                yield ProtectiveWrite(kind=WriteKind.REMOVE_POD, name=name)

    def _may_be_working(self) -> bool:
        if self.live_object and has_finished(self.live_object):
            return False
        return any(map(self._may_run, self.pods))

    def _may_run(self, name: str) -> bool:
        pod = self.pods[name]
        if pod is None or pod.metadata.uid in self.groups.running:
            return True
        node = pod.spec.nodeName
        if not node or node in self.forecast_input.pods_by_node or self.forecast_input.may_be_gone(node):
            return False
        return name not in self.gone

    def _is_signalled(self, name: str) -> bool:
        """Return whether the run stops a pod that stays in the data. If it exits with 0, it counts as succeeded."""
        pod = self.pods[name]
        if pod is None:
            return True
        has_pvc = any(volume.inlined.HasField("persistentVolumeClaim") for volume in pod.spec.volumes)
        stops_for_pvc = has_pvc and self.forecast_input.stops_for_volumes
        is_stopped = stops_for_pvc or pod.spec.nodeName in self.forecast_input.restarted_nodes
        return is_stopped and self._may_run(name)

    def _harm(self, what: str, writes: Sequence[ProtectiveWrite] = (), *, remains: bool = False) -> Harm:
        subject = f"Job {self.name}"
        if self._renews_secret():
            what = f"{what}, {describe_renewal(self.work)}"
            return Harm(EffectReason.SECRET_RENEWED, subject, what, wait_s=self._wait_s())
        return Harm(EffectReason.RUN_REPEATS, subject, what, tuple(writes), remains, wait_s=self._wait_s())


def _pods_of_indexes(names: Iterable[str], indexes: str) -> Iterator[str]:
    """``indexes`` looks like `1,3-5`, in rising order. A pod's name has its index."""
    intervals = [range(int(first), int(last or first) + 1) for first, last in _INTERVAL.findall(indexes)]
    for name in names:
        if match := _INDEXED_POD.fullmatch(name):
            index = int(match[1])
            following = bisect_right(intervals, index, key=lambda interval: interval.start)
            if following and index in intervals[following - 1]:
                yield name

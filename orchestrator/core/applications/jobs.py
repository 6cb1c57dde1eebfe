"""Which Jobs repeat their work, or are interrupted.

kubelet starts a bound pod without consulting the Job controller. So a write that prevents repeated work also deletes
that work's pods. A pod that may still be working is never deleted, and its Job is not suspended.

Source: kubernetes/kubernetes pkg/controller/job/job_controller.go and indexed_job_utils.go.
"""

from __future__ import annotations

import json
import re
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence

from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.pod_groups import PodGroup, PodGroups, Workload
from orchestrator.core.model.applications import EffectKind, ProtectiveWrite, WriteKind
from orchestrator.core.text import pluralize
from orchestrator.kubernetes.outlines import Outline, as_document, has_finished, is_terminating, qualified_kind

_INDEXED_POD = re.compile(r".*-([0-9]+)-[a-z0-9]{5}")
_INTERVAL = re.compile(r"([0-9]+)(?:-([0-9]+))?")
_REPEATS = "will repeat the work that it has done since the snapshot"


def job_harms(forecast_input: ForecastInput, groups: PodGroups) -> Iterator[Harm]:
    for name, job in forecast_input.snapshot.items("Job"):
        with forecast_input.failures.examining(f"Job {name}"):
            if not (has_finished(job) or is_terminating(job)):
                yield from _UnfinishedJob(forecast_input, groups, name, job).harms()
    with_pods = {name for kind, name in groups.by_workload if kind == "Job"}
    for name in with_pods.union(forecast_input.live.names("Job") if forecast_input.live else ()):
        with forecast_input.failures.examining(f"Job {name}"):
            if what := _describe_end(forecast_input, name, groups.by_workload.get(Workload("Job", name), PodGroup())):
                yield Harm(EffectKind.CUT_OFF, f"Job {name}", what)


def _describe_end(forecast_input: ForecastInput, name: str, group: PodGroup) -> str | None:
    is_older = name in forecast_input.snapshot.names("Job")
    if is_older and not forecast_input.is_replaced("Job", name):
        return describe_cut(group) if group.newer else None
    live_object = forecast_input.live_object("Job", name)
    if not (group.newer or (live_object and _is_active(live_object))):
        return None
    if is_older:
        return "will be deleted before it finishes, because the snapshot has an older Job of that name"
    return "will be deleted before it finishes"


def describe_cut(group: PodGroup) -> str:
    return f"will be interrupted, because the snapshot lacks {pluralize(len(group.newer), 'running pod')}"


def _is_active(job: Outline) -> bool:
    return not (has_finished(job) or job.spec.suspend or is_terminating(job))


class _UnfinishedJob:
    """A Job that has not finished in the snapshot."""

    def __init__(self, forecast_input: ForecastInput, groups: PodGroups, name: str, job: Outline) -> None:
        self.forecast_input = forecast_input
        self.name = name
        self.job = job
        self.group = groups.by_workload[Workload("Job", name)]
        self.pods = {pod: forecast_input.snapshot.get("Pod", pod) for pod in sorted(self.group.stored)}
        self.running = groups.running
        self.gone = set(self.group.gone)
        self.is_gone = forecast_input.is_deleted("Job", name) or forecast_input.is_replaced("Job", name)
        self.live_object = None if self.is_gone else forecast_input.live_object("Job", name)

    def harms(self) -> Iterator[Harm]:
        if self.live_object and has_finished(self.live_object):
            yield self._finished_harm(self.live_object)
        elif not self.job.spec.suspend:
            yield from self._repetition_harms()
            if any(map(self._is_signalled, self.pods)):
                what = "will be interrupted by the restore, and may then be marked Complete without having finished"
                yield Harm(EffectKind.FALSE_SUCCESS, f"Job {self.name}", what)
        elif self.live_object and not self.live_object.spec.suspend:
            yield self._harm("will be suspended again, and will start over if it is resumed")

    def _finished_harm(self, live_object: Outline) -> Harm:
        # The plan stores the status, because a finished Job may be deleted before `apply` could read it again.
        status = json.dumps(as_document(live_object.status), sort_keys=True)
        write = ProtectiveWrite(kind=WriteKind.FINISH_JOB, name=self.name, argument=status)
        return self._harm("will run again, although it has finished", [write, *self._removals(self.pods)])

    def _repetition_harms(self) -> Iterator[Harm]:
        live_object = self.live_object
        if self.is_gone:
            yield self._harm("will run again, although it has finished or was deleted", self._end_deleted())
            return
        has_progressed = live_object is not None and live_object.status.succeeded > self.job.status.succeeded
        if has_progressed and self._can_keep_indexes(live_object):
            yield self._harm(_REPEATS, self._keep_indexes(live_object))
        elif has_progressed:
            # A count cannot be copied: nothing says which of the snapshot's pods it includes.
            yield self._harm(_REPEATS, self._hold(), remains=True)
        if live_object and live_object.spec.suspend:
            yield self._harm("will run again, although it is currently suspended", self._hold())
        elif not has_progressed and self._may_have_finished():
            yield self._harm("may run again, because it had not finished in the snapshot", self._hold())

    def _may_have_finished(self) -> bool:
        if self.live_object and self.forecast_input.has_current_objects:
            return False
        is_seen_unfinished = self.live_object is not None or bool(self.group.kept)
        return bool(self.group.gone) or not is_seen_unfinished

    def _can_keep_indexes(self, live_object: Outline) -> bool:
        return bool(live_object.status.completedIndexes) and live_object.spec.completions == self.job.spec.completions

    def _keep_indexes(self, live_object: Outline) -> list[ProtectiveWrite]:
        # The controller counts an index once, whatever pods remain, and does not create a pod for a completed one.
        indexes = live_object.status.completedIndexes
        status = json.dumps({"completedIndexes": indexes, "succeeded": live_object.status.succeeded})
        write = ProtectiveWrite(kind=WriteKind.KEEP_INDEXES, name=self.name, argument=status)
        return [write, *self._removals(_pods_of_indexes(self.pods, indexes))]

    def _end_deleted(self) -> list[ProtectiveWrite]:
        # A CronJob deletes its old runs. The deletion of any other Job may be what the restore is to undo.
        cron_job = self._cron_job()
        if not cron_job or self.forecast_input.is_deleted("CronJob", cron_job) or self._may_be_working():
            return self._hold()
        return [ProtectiveWrite(kind=WriteKind.REMOVE_JOB, name=self.name), *self._removals(self.pods)]

    def _hold(self) -> list[ProtectiveWrite]:
        if self._may_be_working():
            return []
        writes = [ProtectiveWrite(kind=WriteKind.SUSPEND_JOB, name=self.name), *self._removals(self.pods)]
        if cron_job := self._cron_job():  # with `Forbid`, it would wait for the suspended Job
            writes.append(ProtectiveWrite(kind=WriteKind.FORGET_RUN, name=cron_job, argument=self.job.metadata.uid))
        return writes

    def _cron_job(self) -> str | None:
        for owner in self.job.metadata.ownerReferences:
            name = f"{self.name.partition('/')[0]}/{owner.name}"
            is_cron_job = qualified_kind(owner.kind, owner.apiVersion) == "CronJob"
            if is_cron_job and self.forecast_input.snapshot.get("CronJob", name):
                return name
        return None

    def _removals(self, names: Iterable[str]) -> Iterator[ProtectiveWrite]:
        for name in names:
            pod = self.pods[name]
            if pod and pod.metadata.uid not in self.running:
                yield ProtectiveWrite(kind=WriteKind.REMOVE_POD, name=name)

    def _may_be_working(self) -> bool:
        return any(map(self._may_run, self.pods))

    def _may_run(self, name: str) -> bool:
        pod = self.pods[name]
        if pod is None or pod.metadata.uid in self.running:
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
        return Harm(EffectKind.RUNS_AGAIN, f"Job {self.name}", what, tuple(writes), remains)


def _pods_of_indexes(names: Iterable[str], indexes: str) -> Iterator[str]:
    """``indexes`` looks like `1,3-5`, in rising order. A pod's name has its index."""
    intervals = [range(int(first), int(last or first) + 1) for first, last in _INTERVAL.findall(indexes)]
    for name in names:
        if match := _INDEXED_POD.fullmatch(name):
            index = int(match[1])
            following = bisect_right(intervals, index, key=lambda interval: interval.start)
            if following and index in intervals[following - 1]:
                yield name

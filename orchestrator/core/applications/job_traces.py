"""What the hosts show of Jobs. kubelet keeps the logs of a finished pod until that pod's object is deleted."""

import re
from collections import defaultdict

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.hosts.pods import HostPod
from orchestrator.kubernetes.outlines import Outline

_SCHEDULED_POD = re.compile(r"(.+)-([0-9]{8}|[0-9]{10})(-[0-9]+)?-[a-z0-9]{5}")
_JOB_POD = re.compile(r"((.+?)(?:-[0-9]+)?)-[a-z0-9]{5}")
_LONGEST_JOB_NAME = 52
"""A pod's name has at most 63 characters. A longer Job's name may be cut to make room for its index and its suffix."""
_SLOT_SUFFIX = "-12345678"


class JobTraces:
    """``last_run_s`` has the time of each CronJob's last run that has left a pod. The pod's name has that time."""

    def __init__(self, forecast_input: ForecastInput) -> None:
        self._snapshot = forecast_input.snapshot
        self._has_old_controllers = forecast_input.has_old_job_controllers
        self._has_all_hosts = bool(forecast_input.pods_by_node) and not forecast_input.silent_nodes
        self._pods_by_job: dict[str, list[tuple[str, HostPod]]] = defaultdict(list)
        self.last_run_s: dict[str, int] = {}
        for node, pods in forecast_input.pods_by_node.items():
            for pod in pods:
                if pod.uid not in forecast_input.unstarted_pods:
                    self._add_started_pod(node, pod)
                self._add_run(pod, forecast_input.now_s)

    def _add_started_pod(self, node: str, pod: HostPod) -> None:
        if match := _JOB_POD.fullmatch(pod.name):
            for job in set(match.groups()):  # the number may be an index, or the end of the Job's name
                self._pods_by_job[f"{pod.namespace}/{job}"].append((node, pod))

    def _add_run(self, pod: HostPod, now_s: float) -> None:
        match = _SCHEDULED_POD.fullmatch(pod.name)
        if match is None:
            return
        is_in_seconds = len(match[2]) == 10  # up to Kubernetes 1.20
        run_s = int(match[2]) if is_in_seconds else 60 * int(match[2])
        # People name their own Jobs after `date +%s` too, but seldom on the minute.
        is_scheduled = run_s % 60 == 0 or self._has_old_controllers
        if is_scheduled and run_s <= now_s:
            name = f"{pod.namespace}/{match[1]}"
            self.last_run_s[name] = max(self.last_run_s.get(name, 0), run_s)

    def shows_every_run(self, name: str) -> bool:
        """Return whether a CronJob's last run would have left a pod on a host that has responded."""
        return self._would_show(name + _SLOT_SUFFIX) and self.keeps_last_run(name)

    def keeps_last_run(self, name: str) -> bool:
        """Return False if a TTL or a history limit may delete a CronJob's last Job."""
        cron_job = self._snapshot.get("CronJob", name, "CronJobRuns")
        if cron_job is None or has_ttl(cron_job.spec.jobTemplate):
            return False
        limits = ("successfulJobsHistoryLimit", "failedJobsHistoryLimit")
        return not any(cron_job.spec.HasField(limit) and getattr(cron_job.spec, limit) == 0 for limit in limits)

    def has_started(self, name: str) -> bool:
        return name in self._pods_by_job

    def is_running(self, name: str) -> bool:
        return any(pod.containers for _, pod in self._pods_by_job.get(name, ()))

    def ended_pods(self, name: str) -> list[tuple[str, HostPod]]:
        """Return the pods that have run and whose names fit a Job, each with its Node."""
        return [(node, pod) for node, pod in self._pods_by_job.get(name, ()) if not pod.containers]

    def has_not_started(self, name: str, job: Outline, cron_job: str | None) -> bool:
        """Return whether the hosts prove that no pod of a Job has started."""
        if self.has_started(name) or has_ttl(job) or not self._would_show(name):
            return False
        if cron_job is None:
            return True
        # Later runs would have pushed this one out of the CronJob's history.
        has_later_run = self.last_run_s.get(cron_job, 0) > job.metadata.creationTimestamp.seconds
        return self.shows_every_run(cron_job) and not has_later_run

    def _would_show(self, name: str) -> bool:
        is_recognizable = len(name.partition("/")[2]) <= _LONGEST_JOB_NAME
        return self._has_all_hosts and is_recognizable


def has_ttl(job: Outline) -> bool:
    return bool(job.spec.HasField("ttlSecondsAfterFinished"))

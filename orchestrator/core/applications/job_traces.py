"""What the hosts show of Jobs. kubelet keeps the logs of a finished pod until that pod's object is deleted.

So a log proves that a pod has run. Its absence proves nothing: a TTL, a drain or the pod collector may have removed it.
"""

import re
from collections import defaultdict

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.hosts.pods import HostPod

_SCHEDULED_POD = re.compile(r"(.+)-([0-9]{8}|[0-9]{10})(-[0-9]+)?-[a-z0-9]{5}")
_JOB_POD = re.compile(r"((.+?)(?:-[0-9]+)?)-[a-z0-9]{5}")


class JobTraces:
    """``last_run_s`` has the time of each CronJob's last run that has left a pod. The pod's name has that time."""

    def __init__(self, forecast_input: ForecastInput) -> None:
        self._has_old_controllers = forecast_input.has_old_job_controllers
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

    def has_started(self, name: str) -> bool:
        return name in self._pods_by_job

    def is_running(self, name: str) -> bool:
        return any(pod.containers for _, pod in self._pods_by_job.get(name, ()))

    def ended_pods(self, name: str) -> list[tuple[str, HostPod]]:
        """Return the pods that have run and whose names fit a Job, each with its Node."""
        return [(node, pod) for node, pod in self._pods_by_job.get(name, ()) if not pod.containers]

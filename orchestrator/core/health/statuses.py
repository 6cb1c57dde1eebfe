"""The status of workloads and pods in the API. After a restore, it may still be the status from the snapshot."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from orchestrator.core.health.lists import Object, name_of, quote_message, selector_text
from orchestrator.core.times import to_unix_time
from orchestrator.kubernetes.outlines import qualified_kind, short_kind
from orchestrator.kubernetes.parked_pods import SCHEDULER

WORKLOAD_KINDS = ("Deployment", "StatefulSet", "DaemonSet")

_STARTING_REASONS = ("ContainerCreating", "PodInitializing")
_STOPPED_CODES = (0, 137, 143, 255)
"""The exit codes of a container that was terminated, or whose host rebooted."""


class WorkloadName(NamedTuple):
    kind: str
    namespace: str
    name: str


@dataclass(frozen=True, slots=True)
class LiveWorkload:
    """``failure`` says why its controller cannot create pods."""

    key: WorkloadName
    desired: int
    selector: str
    failure: str | None


@dataclass(frozen=True, slots=True)
class Crash:
    """The last run of a container that has failed."""

    started_s: float
    lasted_s: float
    cause: str


@dataclass(frozen=True, slots=True)
class LiveContainer:
    """``started_s`` is None unless it runs. ``obstacle`` says why it cannot be created."""

    name: str
    id: str
    started_s: float | None
    restarts: int
    crash: Crash | None
    obstacle: str | None


@dataclass(frozen=True, slots=True)
class LivePod:
    """``ready_s`` is when it became ready, or None. ``unscheduled`` says why it has no Node."""

    name: str
    workload: WorkloadName | None
    node: str
    is_parked: bool
    is_terminating: bool
    ready_s: float | None
    unscheduled: str | None
    containers: tuple[LiveContainer, ...]
    claims: tuple[str, ...] = ()


class WarningEvent(NamedTuple):
    at_s: float
    pod: str
    text: str


def read_warning(event: Object) -> WarningEvent:
    text = quote_message(f"{event.get('reason')}: {event.get('message')}")
    return WarningEvent(unix_time(event.get("lastTimestamp")), str(event["involvedObject"].get("name")), text)


def read_workload(kind: str, value: Object) -> LiveWorkload:
    spec = value["spec"]
    desired = value["status"]["desiredNumberScheduled"] if kind == "DaemonSet" else spec["replicas"]
    return LiveWorkload(
        key=WorkloadName(kind, str(value["metadata"]["namespace"]), name_of(value)),
        desired=int(desired),
        selector=selector_text(spec["selector"]),
        failure=_message(find_condition(value, "ReplicaFailure", "True")),
    )


def read_pod(value: Object) -> LivePod:
    status = value["status"]
    ready = find_condition(value, "Ready", "True")
    containers = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
    has_ended = status.get("phase") in ("Succeeded", "Failed")  # its controller replaces it
    node = str(value["spec"].get("nodeName", ""))
    return LivePod(
        name=name_of(value),
        workload=None if has_ended else _owner(value["metadata"]),
        node=node,
        is_parked=not node and value["spec"].get("schedulerName") == SCHEDULER,
        is_terminating="deletionTimestamp" in value["metadata"],
        ready_s=unix_time(ready.get("lastTransitionTime")) if ready else None,
        unscheduled=_message(find_condition(value, "PodScheduled", "False")),
        containers=tuple(map(_read_container, containers)),
        claims=tuple(_claims(value)),
    )


def _claims(pod: Object) -> Iterator[str]:
    for volume in pod["spec"].get("volumes", ()):
        if source := volume.get("persistentVolumeClaim"):
            yield f"{pod['metadata']['namespace']}/{source['claimName']}"


def _owner(metadata: Object) -> WorkloadName | None:
    namespace = str(metadata["namespace"])
    for owner in metadata.get("ownerReferences", ()):
        name = str(owner["name"])
        kind = short_kind(qualified_kind(str(owner["kind"]), owner.get("apiVersion", "")))
        template_hash = metadata.get("labels", {}).get("pod-template-hash")
        if kind == "ReplicaSet" and template_hash:  # a Deployment names its ReplicaSets NAME-HASH
            return WorkloadName("Deployment", namespace, name.removesuffix(f"-{template_hash}"))
        if kind in WORKLOAD_KINDS or owner.get("controller"):
            return WorkloadName(kind, namespace, name)
    return None


def _read_container(status: Object) -> LiveContainer:
    running = status["state"].get("running")
    waiting = status["state"].get("waiting", {})
    obstacle = None
    if waiting.get("reason") not in (None, "CrashLoopBackOff", *_STARTING_REASONS):
        obstacle = quote_message(f"{waiting['reason']}: {waiting.get('message', 'no details')}")
    return LiveContainer(
        name=str(status["name"]),
        id=status.get("containerID", "").rpartition("/")[2],
        started_s=unix_time(running["startedAt"]) if running else None,
        restarts=int(status["restartCount"]),
        crash=_last_crash(status),
        obstacle=obstacle,
    )


def _last_crash(status: Object) -> Crash | None:
    end = status["state"].get("terminated") or status.get("lastState", {}).get("terminated")
    if not end:
        return None
    is_looping = status["state"].get("waiting", {}).get("reason") == "CrashLoopBackOff"
    if end.get("reason") == "OOMKilled":
        cause = "out of memory"
    elif is_looping or end["exitCode"] not in _STOPPED_CODES:
        cause = f"exit code {int(end['exitCode'])}"
    else:
        return None
    finished_s = unix_time(end.get("finishedAt"))
    started_s = unix_time(end.get("startedAt")) or finished_s  # a program that cannot be executed never starts
    return Crash(started_s, finished_s - started_s, cause)


def find_condition(value: Object, kind: str, status: str) -> Object:
    conditions = value["status"].get("conditions", ())
    return next((one for one in conditions if one["type"] == kind and one["status"] == status), {})


def _message(condition: Object) -> str | None:
    return quote_message(condition["message"]) if "message" in condition else None


def unix_time(time: str | None) -> float:
    return to_unix_time(time) if time else 0

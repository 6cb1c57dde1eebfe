"""What Kubernetes reports of its own control plane: the state of its static pods, and of its APIServices."""

import math
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from orchestrator.core.hosts.api_calls import read_api_response
from orchestrator.core.hosts.logs import parse_log
from orchestrator.core.text import printable
from orchestrator.core.times import to_unix_time

_MALFORMED = (LookupError, TypeError, AttributeError, ValueError, OverflowError)


@dataclass(frozen=True, slots=True)
class PodWarning:
    """An Event that has occurred ``count`` times, most recently ``age_s`` ago."""

    message: str
    count: int
    age_s: float


@dataclass(frozen=True, slots=True)
class PodReport:
    """``unready_s`` is for how long the pod has not been Ready, or None if it is Ready."""

    name: str
    unready_s: float | None = None
    restarts: int = 0
    warnings: tuple[PodWarning, ...] = ()


@dataclass(frozen=True, slots=True)
class UnavailableApi:
    """An APIService. ``service`` is the `NAMESPACE/NAME` of the Service that backs it."""

    name: str
    service: str
    reason: str
    unavailable_s: float


def pod_reports(pod_lists: Sequence[str], event_lists: Sequence[str], now_s: int) -> tuple[PodReport, ...] | None:
    """Return None if the pods could not be read. The Events only add the reason, so they may be missing."""
    with suppress(*_MALFORMED):
        if pod_lists:
            return tuple(_pod_report(pod, event_lists, now_s) for pod in _items(pod_lists))
    return None


def _items(lists: Sequence[str]) -> Iterator[Any]:
    for body in lists:
        yield from read_api_response(200, body).body["items"] or ()


def _pod_report(pod: Any, event_lists: Sequence[str], now_s: int) -> PodReport:
    metadata = pod["metadata"]
    conditions = {condition["type"]: condition for condition in pod["status"].get("conditions", ())}
    ready = conditions.get("Ready", {})
    unready_s = None
    if ready.get("status") != "True":
        unready_s = _age_s(ready.get("lastTransitionTime") or metadata["creationTimestamp"], now_s)
    restarts = sum(int(container["restartCount"]) for container in pod["status"].get("containerStatuses", ()))
    # kubelet's Events identify a static pod by the hash of its manifest, and not by the uid of its mirror pod.
    uid = metadata.get("annotations", {}).get("kubernetes.io/config.mirror")
    return PodReport(str(metadata["name"]), unready_s, restarts, tuple(_warnings(uid, event_lists, now_s)))


def _warnings(uid: str | None, event_lists: Sequence[str], now_s: int) -> Iterator[PodWarning]:
    with suppress(*_MALFORMED):
        for event in _items(event_lists):
            if event["involvedObject"].get("uid") == uid:
                message = parse_log(printable(event["message"])).last
                yield PodWarning(message, int(event["count"]), _age_s(event["lastTimestamp"], now_s))


def _age_s(time: str, now_s: int) -> float:
    return now_s - to_unix_time(time)


def read_unavailable_apis(body: str, now_s: int) -> tuple[UnavailableApi, ...] | None:
    """Return None unless the response is a Table of APIServices.

    Its columns are defined in kube-aggregator's pkg/registry/apiservice/etcd/etcd.go, ConvertToTable.
    """
    with suppress(*_MALFORMED):
        unavailable = []
        for row in read_api_response(200, body).body["rows"]:
            name, service, available = (printable(cell[:300]) for cell in row["cells"][:3])
            if available != "True":
                reason = available.removeprefix("False (").removesuffix(")")
                unavailable.append(UnavailableApi(name, service, reason, _unavailable_s(row, now_s)))
        return tuple(unavailable)
    return None


def _unavailable_s(row: Any, now_s: int) -> float:
    with suppress(*_MALFORMED):
        (available,) = row["object"]["status"]["conditions"]
        return abs(_age_s(available["lastTransitionTime"], now_s))  # another master's clock may have dated it
    return math.inf

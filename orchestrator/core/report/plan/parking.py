"""Sentences about parked pods, and the command that releases one."""

from __future__ import annotations

import json
from collections.abc import Sequence

from orchestrator.core.model.parking import ParkedPod
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.documents import ParkedPodEntry
from orchestrator.core.report.output import Lines
from orchestrator.core.runs.parked_pods import left_parked, planned_pods
from orchestrator.core.runs.result import StillParked
from orchestrator.core.text import MAX_LISTED, agree, join_names, printable, shell_line
from orchestrator.kubernetes.parked_pods import SCHEDULER


def planned_lines(plan: Plan, *, shows_all: bool) -> Lines:
    """Return what the plan says about the pods that it parks."""
    lines = list(_parked_lines(planned_pods(plan), shows_all=shows_all))
    if plan.parking and plan.parking.unscheduled:
        names = join_names(plan.parking.unscheduled)
        risk = "they may take a parked pod's resources on its Node, and kubelet would then reject the parked pod"
        lines.append(("", f"warning: the snapshot has unscheduled pods ({names}); {risk}"))
    if left := [entry.pod.name for entry in left_parked(plan)]:
        lines.append(("parked", f"{join_names(left)} will stay parked; the result will list the release commands"))
    return tuple(lines)


def released_lines(plan: Plan, parked: Sequence[StillParked]) -> Lines:
    """Advise recreating the released pods, because a pod's scheduler name is immutable."""
    waiting = {entry.pod.uid for entry in parked}
    bound = [pod for pod in planned_pods(plan) if pod.node]
    names = [pod.name for pod in bound if pod.uid not in waiting]
    if not names:
        return ()
    advice = f"recreate {agree(len(names), 'this pod', 'these pods')} when convenient"
    reason = f"a released pod keeps the scheduler name {SCHEDULER}, so a copy that Velero restores would stay Pending"
    return (
        ("released", f"{join_names(names)}: {advice}; {reason}"),
        ("", f"kubectl get pods -A --field-selector spec.schedulerName={SCHEDULER}"),
    )


def _parked_lines(pods: Sequence[ParkedPod], *, shows_all: bool) -> Lines:
    if not pods:
        return ()
    if shows_all:
        return tuple(("" if number else "parked", describe_parking(pod)) for number, pod in enumerate(pods))
    names = join_names([pod.name for pod in pods])
    each = agree(len(pods), "it", "each")
    return (("parked", f"{names}: {each} starts only when the newer pod in its place has ended"),)


def describe_parking(pod: ParkedPod) -> str:
    release = f"starts on {pod.node}" if pod.node else "is made anew, because its Node has left,"
    if hosts := sorted({replacement.host for replacement in pod.rivals}):
        return f"pod {pod.name} {release} when its newer pod on {join_names(hosts)} has ended"
    return f"pod {pod.name} {release} when the API is back"


def still_parked_lines(parked: Sequence[StillParked]) -> Lines:
    """Name each pod with its command. The others are only named, because `--json` has every command."""
    lines = []
    for entry in parked[:MAX_LISTED]:
        lines += [("parked", printable(f"pod {entry.pod.name}: {entry.reason}")), ("", release_command(entry.pod))]
    if rest := parked[MAX_LISTED:]:
        names = ", ".join(entry.pod.name for entry in rest)
        lines.append(("parked", printable(f"{names}; `status --json` has the command for each")))
    if parked:
        lines.append(("", "Run such a command only if the newer pod has ended, or its host is off."))
    return tuple(lines)


def parked_entries(parked: Sequence[StillParked]) -> tuple[ParkedPodEntry, ...]:
    return tuple(
        ParkedPodEntry(
            name=entry.pod.name, node=entry.pod.node, reason=entry.reason, command=release_command(entry.pod)
        )
        for entry in parked
    )


def release_command(pod: ParkedPod) -> str:
    """Return a shell line. It names the pod's UID, so it cannot reach another pod of that name."""
    namespace, _, name = pod.name.partition("/")
    path = f"/api/v1/namespaces/{namespace}/pods/{name}"
    if pod.node:
        body: dict[str, object] = {"metadata": {"name": name, "uid": pod.uid}, "target": {"name": pod.node}}
        kubectl = ["kubectl", "create", "--raw", f"{path}/binding", "-f", "-"]
    else:
        body = {"preconditions": {"uid": pod.uid}}
        kubectl = ["kubectl", "delete", "--raw", path, "-f", "-"]
    echo = ["echo", json.dumps(body, separators=(",", ":"))]
    return printable(f"{shell_line(echo)} | {shell_line(kubectl)}")

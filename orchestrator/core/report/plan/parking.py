"""Sentences about parked pods, and the command that releases one."""

from __future__ import annotations

import json
from collections.abc import Sequence

from orchestrator.core.model.parking import ParkedPod
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.documents import ParkedPodEntry
from orchestrator.core.report.output import Lines
from orchestrator.core.runs.parked_pods import planned_pods
from orchestrator.core.runs.result import StillParked
from orchestrator.core.text import MAX_LISTED, agree, join_names, printable, shell_line


def planned_lines(plan: Plan, *, shows_all: bool) -> Lines:
    """Return what the plan says about the pods that it parks."""
    pods = planned_pods(plan)
    if not pods:
        return ()
    if shows_all:
        return tuple(("" if number else "parked", describe_parking(pod)) for number, pod in enumerate(pods))
    names = join_names([pod.name for pod in pods])
    each = agree(len(pods), "it", "each")
    return (("parked", f"{names}: {each} starts only when the newer pod in its place has ended"),)


def describe_parking(pod: ParkedPod) -> str:
    release = f"starts on {pod.node}" if pod.node else "is made anew, because its Node has left,"
    if hosts := sorted({rival.host for rival in pod.rivals}):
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

"""Sentences about parked pods, and the command that releases one."""

import json
from collections.abc import Sequence

from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.model.parking import ParkedPod
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.documents import ParkedPodEntry
from orchestrator.core.report.output import Lines, labelled
from orchestrator.core.runs.parked_pods import left_parked, planned_pods
from orchestrator.core.runs.result import StillParked
from orchestrator.core.text import MAX_LISTED, ShellLine, agree, join_names, printable, shell_line
from orchestrator.kubernetes.parked_pods import SCHEDULER


def planned_lines(plan: Plan, *, shows_all: bool) -> Lines:
    """Return what the plan says about the pods that it parks. Those that the run releases need ``shows_all``."""
    lines = list(labelled("parked", map(describe_parking, planned_pods(plan)))) if shows_all else []
    if plan.parking and plan.parking.unscheduled:
        names = join_names(plan.parking.unscheduled)
        risk = "they may take a parked pod's resources on its Node, and kubelet would then reject the parked pod"
        lines.append(("warning", f"the snapshot has unscheduled pods ({names}); {risk}"))
    if left := [entry.pod.name for entry in left_parked(plan)]:
        lines.append(("parked", f"{join_names(left)} will stay Pending; the result will list the release commands"))
    return tuple(lines)


def released_lines(plan: Plan, parked: Sequence[StillParked], kubectl: KubectlCommand, *, is_verbose: bool) -> Lines:
    """Advise recreating the released pods, because a pod's scheduler name is immutable."""
    waiting = {entry.pod.uid for entry in parked}
    bound = [pod for pod in planned_pods(plan) if pod.node]
    names = [pod.name for pod in bound if pod.uid not in waiting]
    if not names:
        return ()
    advice = f"recreate {agree(len(names), 'this pod', 'these pods')} when convenient"
    if not is_verbose:
        return (("released", f"{join_names(names, 1)}: {advice}"),)
    reason = f"a released pod keeps the scheduler name {SCHEDULER}, so a copy that Velero restores would stay Pending"
    return (
        ("released", f"{join_names(names)}: {advice}; {reason}"),
        ("", ShellLine(kubectl.line("get", "pods", "-A", "--field-selector", f"spec.schedulerName={SCHEDULER}"))),
    )


def describe_parking(pod: ParkedPod) -> str:
    condition = "the API is ready"
    if hosts := sorted({replacement.host for replacement in pod.rivals}):
        condition = f"its replacement pod on {join_names(hosts)} has terminated"
    if pod.node:
        return f"pod {pod.name} will stay Pending until {condition}, then start on {pod.node}"
    return f"pod {pod.name} will stay Pending until {condition}, then be recreated, because its Node is gone"


def still_parked_lines(parked: Sequence[StillParked], kubectl: KubectlCommand) -> Lines:
    """List the first few pods with their release commands, and the rest by name. `--json` has every command."""
    lines = []
    for entry in parked[:MAX_LISTED]:
        lines += [
            ("parked", printable(f"pod {entry.pod.name}: {entry.reason}")),
            ("", ShellLine(release_command(entry.pod, kubectl))),
        ]
    if rest := parked[MAX_LISTED:]:
        names = ", ".join(entry.pod.name for entry in rest)
        lines.append(("parked", printable(f"{names}; `status --json` has the command for each")))
    if parked:
        lines.append(("", "Release a pod only if its replacement pod has terminated, or that pod's host is off."))
    return tuple(lines)


def parked_entries(parked: Sequence[StillParked], kubectl: KubectlCommand) -> tuple[ParkedPodEntry, ...]:
    return tuple(
        ParkedPodEntry(
            name=entry.pod.name, node=entry.pod.node, reason=entry.reason, command=release_command(entry.pod, kubectl)
        )
        for entry in parked
    )


def release_command(pod: ParkedPod, kubectl: KubectlCommand) -> str:
    """Return a shell line. It includes the pod's UID, so it cannot affect another pod of that name."""
    namespace, _, name = pod.name.partition("/")
    path = f"/api/v1/namespaces/{namespace}/pods/{name}"
    if pod.node:
        body: dict[str, object] = {"metadata": {"name": name, "uid": pod.uid}, "target": {"name": pod.node}}
        request = kubectl.call("create", "--raw", f"{path}/binding", "-f", "-")
    else:
        body = {"preconditions": {"uid": pod.uid}}
        request = kubectl.call("delete", "--raw", path, "-f", "-")
    echo = ["echo", json.dumps(body, separators=(",", ":"))]
    return kubectl.script(f"{shell_line(echo)} | {request}")

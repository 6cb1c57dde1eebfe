"""After a rebuild, find the static pods that do not run. The plan's own probes see only the control plane."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import replace

from orchestrator.app.session.cluster import Cluster
from orchestrator.core import timeouts
from orchestrator.core.model.rebuild import Rebuild
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.plans.steps import query_script
from orchestrator.core.report.result import CompletedRun
from orchestrator.core.text import group_reasons, one_per_line, printable
from orchestrator.engine.observe import unreachable_reason
from orchestrator.errors import UnprovenError

_NO_LOG = "it has logged nothing; see journalctl -u kubelet"


async def with_static_pods(cluster: Cluster, rebuild: Rebuild, completed: CompletedRun) -> CompletedRun:
    faults = await find_stopped_pods(cluster, rebuild, timeouts.STATIC_PODS_WAIT_S)
    if not faults:
        return completed
    error = UnprovenError(one_per_line("the cluster is restored, but", group_reasons(faults)))
    return replace(completed, static_pods=faults, error=completed.error or error)


async def find_stopped_pods(cluster: Cluster, rebuild: Rebuild, wait_s: int) -> dict[str, str]:
    """Return a sentence for each host on which a static pod does not run, or is not known to."""
    pods = {name: host.other_pods for name, host in rebuild.hosts.items() if host.other_pods}
    faults = await asyncio.gather(*(_ask(cluster, name, pods[name], wait_s) for name in pods))
    return {name: printable(fault) for name, fault in zip(pods, faults, strict=True) if fault}


async def _ask(cluster: Cluster, host: str, pods: Mapping[str, int], wait_s: int) -> str:
    wanted = tuple(f"{name}={count}" for name, count in pods.items())
    values: ScriptValues = {"seconds": str(wait_s), "pods": wanted}
    script = query_script("observe/static_pods.sh", values, timeout_s=wait_s + timeouts.QUERY_S)
    output = await cluster.query(host, script)
    if output.exit_code != 0:
        return f"its static pods were not checked: {unreachable_reason(output)}"
    logs = dict(line.partition(" ")[::2] for line in output.text.splitlines())
    stopped = [name for name in pods if name in logs]
    return "; ".join(f"the static pod {name} does not run ({logs[name][:300] or _NO_LOG})" for name in stopped)

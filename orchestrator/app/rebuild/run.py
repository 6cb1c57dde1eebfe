"""What a rebuild adds to its run: the hosts' files, and a verification that every static pod runs."""

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from typing import override

from orchestrator.app.put_back.bundles import BundleRun, unchanged_files
from orchestrator.app.rebuild.derived_archive import open_planned_archive
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.app.sources.archives import Archive
from orchestrator.core import timeouts
from orchestrator.core.backups.host_files import HostFile
from orchestrator.core.model.plan import Plan, Push
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.plans.rebuild.planner import ControlPlaneFiles
from orchestrator.core.plans.steps import query_script
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.text import group_reasons, one_per_line, printable
from orchestrator.distros.rebuild.kubeadm_archive import adapt_files
from orchestrator.errors import UnverifiedError
from orchestrator.ports import PushSource

_NO_LOG = "it has logged nothing; see journalctl -u kubelet"


class RebuildRun(BundleRun):
    @override
    async def open_push(self, push: Push, session: Session) -> PushSource | None:
        if any(push.sha256 == host.sha256 for host in self.plan.rebuilt_hosts.values()):
            return await super().open_push(push, session)
        return None

    @override
    async def archive(self) -> Archive:
        return await open_planned_archive(self.cluster, self.plan, self.identity, self.snapshot)

    @override
    def files(self, archive: Archive) -> Mapping[str, tuple[HostFile, ...]]:
        return planned_outfit(self.plan, archive).files

    @override
    async def explain_halt(self) -> list[str]:
        # A step that times out waiting for a Node cannot tell that the API servers' load balancer is down.
        return group_reasons(await self._find_stopped_pods(0))

    @override
    async def verify(self, completed: CompletedRun) -> CompletedRun:
        faults = await self._find_stopped_pods(timeouts.STATIC_PODS_WAIT_S)
        if not faults:
            return completed
        error = UnverifiedError(one_per_line("the cluster is restored, but", group_reasons(faults)))
        return replace(completed, static_pods=faults, error=completed.error or error)

    async def _find_stopped_pods(self, wait_s: int) -> dict[str, str]:
        """Return a sentence for each host on which a static pod does not run, or is not known to.

        The plan's own probes see only the control plane.
        """
        pods = {name: host.other_pods for name, host in self.plan.rebuilt_hosts.items() if host.other_pods}
        faults = await asyncio.gather(*(_ask(self.cluster, name, pods[name], wait_s) for name in pods))
        return {name: printable(fault) for name, fault in zip(pods, faults, strict=True) if fault}


def planned_outfit(plan: Plan, archive: Archive) -> ControlPlaneFiles:
    """Return the files from which the plan was made."""
    if plan.rebuild and plan.rebuild.move:
        files, issued = adapt_files(archive.files, plan.rebuild.move)
        return ControlPlaneFiles(files, issued, move=plan.rebuild.move)
    return ControlPlaneFiles(unchanged_files(plan, archive))


async def _ask(cluster: Cluster, host: str, pods: Mapping[str, int], wait_s: int) -> str:
    wanted = tuple(f"{name}={count}" for name, count in pods.items())
    values: ScriptValues = {"seconds": str(wait_s), "pods": wanted}
    script = query_script("observe/static_pods.sh", values, timeout_s=wait_s + timeouts.QUERY_S)
    output = await cluster.query(host, script)
    if output.exit_code != 0:
        return f"its static pods were not checked: {output.reason}"
    logs = dict(line.partition(" ")[::2] for line in output.text.splitlines())
    stopped = [name for name in pods if name in logs]
    return "; ".join(f"the static pod {name} is not running ({logs[name][:300] or _NO_LOG})" for name in stopped)

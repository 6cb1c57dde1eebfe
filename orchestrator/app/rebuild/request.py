"""`--with-secrets` as a variant of the restore, which is planned from the facts that the hosts will have."""

from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import override

from orchestrator.app.rebuild.preparation import HostsToRebuild, prepare_rebuild
from orchestrator.app.rebuild.run import RebuildRun
from orchestrator.app.restore.request import BlockedRestore, PlanRequest, PreparedRestore
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.session.checking import PreflightResult
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.refusals import describe_blockers
from orchestrator.core.applications.scope import Purpose
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.model.plan import Phase
from orchestrator.core.model.rebuild import Move, Rebuild, after_move
from orchestrator.core.model.settings import PlannedSettings
from orchestrator.core.plans.restore import RestorePlanner
from orchestrator.errors import RefusedError, UsageError


@dataclass(frozen=True, kw_only=True)
class RebuildRequest(PlanRequest):
    def __post_init__(self) -> None:
        if isinstance(self.snapshot, SalvageRequest):
            raise UsageError("--with-secrets does not work with --salvage: run `put-back` first, then salvage")
        # The runbook's files are not encrypted, and the cluster's keys must not be stored with them.
        if Purpose.RUNBOOK in self.purpose:
            raise UsageError("--runbook does not work with --with-secrets: run `put-back` first, and plan without it")

    @override
    async def prepare(self, source: ReadableSnapshot, cluster: Cluster) -> PreparedRestore:
        scan, hosts = await prepare_rebuild(cluster, source, self.snapshot.identity, self.overrides)
        return PreparedRebuild(self, source, scan, hosts)


@dataclass(frozen=True)
class PreparedRebuild(PreparedRestore):
    hosts: HostsToRebuild

    extension = RebuildRun
    needs_diagnosis = False

    @property
    @override
    def move(self) -> Move | None:
        return self.hosts.outfit.move

    @override
    def default_strategy(self, cluster: Cluster) -> str:
        # If an agent's restore failed on empty disks, an empty cluster would start together with its API servers.
        return "manual"

    @override
    def assuming(self, cluster: Cluster) -> AbstractContextManager[None]:
        return cluster.assuming_files(self.hosts.assumed)

    @override
    async def check(self, method: RestoreMethod, cluster: Cluster) -> tuple[PreflightResult, PlannedSettings]:
        preflight = await self._run_preflight(after_move(self.scan.facts, self.move), method, cluster)
        own = self.hosts.check(cluster, preflight.observation.facts_by_host)
        return preflight.with_findings(own, self.request.overrides), self._compare_settings(preflight, cluster)

    @override
    def plan(self, planner: RestorePlanner) -> tuple[tuple[Phase, ...], Rebuild | None]:
        return self.hosts.plan(planner)

    @override
    async def refusal(self, blocked: BlockedRestore, cluster: Cluster) -> RefusedError:
        step = self._suggest_next(blocked, cluster)
        if step and step.command == "check":  # it would only repeat these blockers
            step = None
        return RefusedError(describe_blockers(blocked.findings), step)

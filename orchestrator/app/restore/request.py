"""A restore to plan, and the few places at which its variants differ.

A plain restore replaces only etcd's data. `app.rebuild` and `app.old_settings` also change the masters' files, and
subclass both classes for that.
"""

from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace
from pathlib import Path
from typing import ClassVar

from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.session.checking import PreflightResult, run_preflight
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.refusals import describe_blockers, suggest_past_blockers
from orchestrator.app.session.snapshot_scan import SnapshotScan, scan_snapshot
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.core.applications.scope import RUN_AT_ONCE, Purpose
from orchestrator.core.checks import blockers
from orchestrator.core.checks.key_trial import key_blockers
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.settings import CURED_BY_SETTINGS
from orchestrator.core.hosts.bare import is_bare
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.stored_data import SNAPSHOT_NAME
from orchestrator.core.model.applications import RestoredObjects
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.plan import Phase, StrategyName
from orchestrator.core.model.rebuild import Move, Rebuild
from orchestrator.core.model.settings import PlannedSettings
from orchestrator.core.settings.since_snapshot import compare_with_snapshot
from orchestrator.errors import Change, NextStep, RefusedError, UsageError, suggest_retry, suggest_variant
from orchestrator.etcd.snapshot import SnapshotFacts
lazy from orchestrator.app.sources.archived_keys import describe_archived_keys
lazy from orchestrator.app.sources.archives import NoArchiveError, find_archive
lazy from orchestrator.core.plans.restore import RestorePlanner


@dataclass(frozen=True, kw_only=True)
class PlanRequest:
    """A restore to plan.

    Attributes:
        strategy: "aided" (the distribution's agent restores the data), "manual" (etcd's own tool does), or empty for
            the default.
        tool: A local etcdutl binary to upload.
        take_over: The id of an unfinished run that this restore replaces.
        lists_objects: Whether to list every object that the restore deletes, reverts or recreates.
        protects: False with `--no-protect`.
        will_prompt: Whether the operator will be asked to confirm the plan.
    """

    snapshot: SnapshotRequest | SalvageRequest
    overrides: frozenset[str] = frozenset()
    strategy: str = ""
    tool: Path | None = None
    take_over: str = ""
    lists_objects: bool = False
    protects: bool = True
    will_prompt: bool = False
    purpose: Purpose = RUN_AT_ONCE

    async def prepare(self, source: ReadableSnapshot, cluster: Cluster) -> PreparedRestore:
        return PreparedRestore(self, source, await scan_snapshot(cluster, source.path, self.overrides))


@dataclass(frozen=True, slots=True)
class BlockedRestore:
    findings: tuple[Finding, ...]
    strategy: StrategyName
    settings: PlannedSettings
    masters: Mapping[str, HostFacts]

    @property
    def has_lost_masters(self) -> bool:
        masters = self.masters.values()
        return any(map(is_bare, masters)) and not any(facts.member.has_quorum for facts in masters)

    @property
    def needs_old_settings(self) -> bool:
        is_curable = any(finding.name in CURED_BY_SETTINGS for finding in blockers(self.findings))
        return is_curable and self.settings.offers_restore


@dataclass(frozen=True)
class PreparedRestore:
    """A request whose snapshot has been read."""

    request: PlanRequest
    source: ReadableSnapshot
    scan: SnapshotScan

    extension: ClassVar[type[RunExtension]] = RunExtension
    data_name: ClassVar[str] = SNAPSHOT_NAME
    needs_diagnosis: ClassVar[bool] = True
    """False if the cause of the outage is obvious from the request."""

    @property
    def move(self) -> Move | None:
        """Which other machines replace the snapshot's masters."""
        return None

    @property
    def rolled_back(self) -> RestoredObjects | None:
        """If the snapshot is the data from before a restore, what that restore has restored."""
        return None

    def default_strategy(self, cluster: Cluster) -> str:
        """Return the strategy to use unless the operator chooses one. If it is empty, the distribution's is used."""
        return "manual" if self.source.salvage_losses and _needs_manual_strategy(cluster) else ""

    def assuming(self, cluster: Cluster) -> AbstractContextManager[None]:
        """Return a context in which the cluster shows the hosts in the state that the plan assumes."""
        return nullcontext()

    async def check(self, method: RestoreMethod, cluster: Cluster) -> tuple[PreflightResult, PlannedSettings]:
        """Run the checks on the hosts as they will be when the restore starts them."""
        preflight = await self._run_preflight(self.scan.facts, method, cluster)
        return preflight, self._compare_settings(preflight, cluster)

    def plan(self, planner: RestorePlanner) -> tuple[tuple[Phase, ...], Rebuild | None]:
        return planner.phases(), None

    async def refusal(self, blocked: BlockedRestore, cluster: Cluster) -> RefusedError:
        """Return the error for the blockers, with the variant of this restore that would get past them."""
        message = describe_blockers(blocked.findings)
        step = self._suggest_next(blocked, cluster)
        if blocked.needs_old_settings:
            step = suggest_variant("plan", with_settings=True, **self._choices)
        if key_blockers(blocked.findings) and self.scan.contents.encryption:
            message += "\n  " + await describe_archived_keys(
                self.source, self.scan, self.request.snapshot.identity, cluster
            )
        if not blocked.has_lost_masters or isinstance(self.request.snapshot, SalvageRequest):
            return RefusedError(message, step)
        try:
            await find_archive(self.source, self.request.snapshot.identity, cluster)
        except NoArchiveError:
            message += "\n  --with-secrets rebuilds empty masters, also from your own copy of pki next to the snapshot"
        except (RefusedError, UsageError) as error:
            return RefusedError(f"{message}\n  --with-secrets would rebuild empty masters, but {error.message}", step)
        return RefusedError(message, suggest_retry(with_secrets=True, with_settings=None))

    @property
    def _choices(self) -> dict[str, Change]:
        return {"snapshot": self.source.address, "at": self.source.point, "salvage": None}

    def _suggest_next(self, blocked: BlockedRestore, cluster: Cluster) -> NextStep | None:
        if step := suggest_past_blockers(blocked.findings, self._choices):
            return step
        if blocked.strategy == "aided" and _needs_manual_strategy(cluster):
            return suggest_variant("plan", strategy="manual", **self._choices)
        return None

    async def _run_preflight(self, snapshot: SnapshotFacts, method: RestoreMethod, cluster: Cluster) -> PreflightResult:
        return await run_preflight(
            cluster,
            snapshot,
            self.request.overrides,
            method,
            backup_metadata=self.source.metadata,
            nodes=self.scan.nodes,
            settings=self.scan.settings,
        )

    def _compare_settings(self, preflight: PreflightResult, cluster: Cluster) -> PlannedSettings:
        recorded = replace(self.scan.settings, backup_versions=self.scan.versions(self.source.metadata).kubernetes)
        return compare_with_snapshot(recorded, cluster.inventory, preflight.observation.facts_by_host, cluster.distro)


def _needs_manual_strategy(cluster: Cluster) -> bool:
    # An agent would keep the lost masters in the member list, where a minority has no quorum.
    return bool(cluster.inventory.masters) and cluster.inventory.has_too_few_masters

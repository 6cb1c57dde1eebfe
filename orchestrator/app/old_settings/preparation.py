"""Prepare `--with-settings` and its undo.

Both examine the hosts as if the other manifests were already in place. So every check of a restore, from the images to
the encryption keys, evaluates what the run will start, and not what it will stop.
"""

import asyncio
import posixpath
from collections.abc import Iterator, Mapping
from copy import replace
from dataclasses import dataclass, field
from pathlib import Path
from typing import override

from orchestrator.app.old_settings.manifests import (
    OldSettingsRun,
    PlannedManifests,
    archived_manifests,
    kubeadm_backups,
    read_manifests,
)
from orchestrator.app.restore.request import PlanRequest, PreparedRestore
from orchestrator.app.session.checking import PreflightResult
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import scan_snapshot
from orchestrator.app.sources.archives import Archive, find_archive
from orchestrator.core.applications.scope import Purpose
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.old_settings import check_encryption_stays, check_mirror_pods, check_same_place
from orchestrator.core.checks.settings import check_kubelet_versions
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.settings import ManifestChange, PlannedSettings
from orchestrator.core.plans.master import RunHost
from orchestrator.core.plans.steps import query_script
from orchestrator.core.report.plan.settings import differences_by_hosts
from orchestrator.core.settings.since_snapshot import compare_with_snapshot, kubernetes_versions
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.core.text import join_names
from orchestrator.distros.old_manifests import choose_manifests
from orchestrator.errors import OrchestratorError, RefusedError, UsageError

ManifestTexts = dict[str, dict[str, str]]
"""By host and file name."""


@dataclass(frozen=True, kw_only=True)
class OldSettingsRequest(PlanRequest):
    def __post_init__(self) -> None:
        if Purpose.RUNBOOK in self.purpose:
            raise UsageError(
                "--runbook does not work with --with-settings: a runbook omits manifests, which may contain secrets"
            )

    @override
    async def prepare(self, source: ReadableSnapshot, cluster: Cluster) -> PreparedRestore:
        return PreparedOldSettings(self, source, await scan_snapshot(cluster, source.path, self.overrides))


class PreparedOldSettings(PreparedRestore):
    extension = OldSettingsRun

    @override
    async def check(self, method: RestoreMethod, cluster: Cluster) -> tuple[PreflightResult, PlannedSettings]:
        snapshot = self.scan.settings
        old = await find_old_settings(cluster, snapshot, self.source, self.request.snapshot.identity)
        with cluster.assuming(old.texts):
            preflight = await self._run_preflight(self.scan.facts, method, cluster)
        restored = preflight.observation.facts_by_host
        preflight = preflight.with_findings(old.check(snapshot, cluster.inventory, restored), self.request.overrides)
        return preflight, old.planned(snapshot, cluster, restored)


@dataclass(frozen=True, slots=True)
class OldSettings:
    """The manifests to restore. ``current`` has the hosts' facts with their current manifests."""

    current: Mapping[str, HostFacts]
    changes: tuple[ManifestChange, ...]
    texts: ManifestTexts = field(repr=False)

    def check(
        self, snapshot: SnapshotSettings, inventory: Inventory, restored: Mapping[str, HostFacts]
    ) -> Iterator[Finding]:
        """Run the checks that only `--with-settings` needs. ``restored`` has the facts with the old manifests."""
        for host in inventory.hosts_to_stop:
            yield from check_mirror_pods(snapshot, host, self.current[host.name])
            yield from check_same_place(self.current[host.name], restored[host.name])
            yield from check_encryption_stays(self.current[host.name], restored[host.name])
        servers = kubernetes_versions(restored[host.name] for host in inventory.hosts_to_stop)
        yield from check_kubelet_versions(snapshot, inventory, restored, next(iter(servers), ""))

    def planned(
        self, snapshot: SnapshotSettings, cluster: Cluster, restored: Mapping[str, HostFacts]
    ) -> PlannedSettings:
        settings = compare_with_snapshot(snapshot, cluster.inventory, self.current, cluster.distro)
        servers = kubernetes_versions(restored[host.name] for host in cluster.inventory.hosts_to_stop)
        return replace(settings, are_restored=True, manifests=self.changes, serving_versions=servers)


async def find_old_settings(
    cluster: Cluster, snapshot: SnapshotSettings, source: ReadableSnapshot, identity: Path | None
) -> OldSettings:
    """Choose the manifests for the snapshot. Raises RefusedError if this cluster has none to replace."""
    cluster.reporter.note("looking for the manifests that match the snapshot")
    current = (await cluster.observe([host.name for host in cluster.inventory.hosts_to_stop])).facts_by_host
    _require_manifests(compare_with_snapshot(snapshot, cluster.inventory, current, cluster.distro), cluster)
    hosts = cluster.inventory.hosts_to_stop
    archive = await _archive_beside(source, identity, cluster)
    backups = await asyncio.gather(*(kubeadm_backups(cluster, host) for host in hosts))
    changes = []
    texts: ManifestTexts = {}
    for host, on_host in zip(hosts, backups, strict=True):
        archived = archived_manifests(archive, host) if archive else []
        mirrors = snapshot.pods.get(host.node, ())
        for change, text in choose_manifests(host.role, current[host.name], mirrors, archived + on_host):
            changes.append(change)
            texts.setdefault(host.name, {})[change.file] = text
    return OldSettings(current, tuple(changes), texts)


def _require_manifests(settings: PlannedSettings, cluster: Cluster) -> None:
    if settings.has_manifests:
        return
    reason = cluster.distro.settings_instructions
    reason = reason or "the snapshot has no readable mirror pods: put the old manifests in place first"
    lines = [f"--with-settings cannot be used, because {reason}, then restore without the option"]
    for hosts, differences in differences_by_hosts(settings).items():
        lines += (f"{join_names(hosts)}: {difference}" for difference in differences)
    refuse_blocked([block(Check.OLD_SETTINGS, "", "\n  ".join(lines), "")])


async def _archive_beside(source: ReadableSnapshot, identity: Path | None, cluster: Cluster) -> Archive | None:
    """Return the backup's secrets archive if it exists and can be decrypted. The restore can do without it."""
    if not source.address.endswith(".age"):  # only an encrypted backup has an archive
        return None
    try:
        return await find_archive(source, identity, cluster)
    except OrchestratorError as error:
        cluster.reporter.note(f"continuing without a secrets archive: {error.message}")
        return None


async def planned_manifests(plan: Plan, session: Session, identity: Path | None) -> ManifestTexts:
    """Return the manifests that a saved plan will restore."""
    manifests = PlannedManifests(plan, session, None, identity)
    texts: ManifestTexts = {}
    for change in plan.manifests:
        texts.setdefault(change.host, {})[change.file] = await manifests.text(change)
    return texts


async def returning_manifests(cluster: Cluster, undone: Plan, kind: PlanKind) -> ManifestTexts:
    """Return the manifests that the run has replaced so far, if an undo of this kind restores them."""
    texts: ManifestTexts = {}
    for host in cluster.inventory.hosts_to_stop:
        wanted = _returning_files(undone, host.name)
        if wanted and kind.reverts_a_run:
            kept = await read_manifests(cluster, host.name, RunHost(host, undone.run).kept_manifests)
            by_name = {posixpath.basename(path): text for path, text in kept.items()}
            texts[host.name] = {name: by_name[name] for name in wanted & by_name.keys()}
    return texts


async def staged_replacements(cluster: Cluster, undone: Plan) -> ManifestTexts:
    """Return the run's copies of the manifests that were missing or broken. Only they say where etcd's data is."""
    texts: ManifestTexts = {}
    for change in undone.manifests:
        if change.has_predecessor:
            continue
        prefix = RunHost(cluster.inventory.host(change.host), undone.run).staged_manifest_prefix
        output = await cluster.query(change.host, query_script("recover/keys.sh", {"file": prefix + change.file}))
        if output.exit_code == 0:
            texts.setdefault(change.host, {})[change.file] = output.text
    return texts


def require_kept_manifests(inventory: Inventory, undone: Plan, texts: ManifestTexts) -> None:
    """Raise RefusedError if a rollback would stop the cluster, and then lack a manifest."""
    for host, kept in texts.items():
        if missing := sorted(_returning_files(undone, host) - kept.keys()):
            directory = RunHost(inventory.host(host), undone.run).kept_manifests
            raise RefusedError(
                f"{host}: {directory} lacks {join_names(missing)} from before run {undone.run}; "
                "copy the files there, or restore a snapshot with --with-settings"
            )


def _returning_files(undone: Plan, host: str) -> set[str]:
    on_host = [change for change in undone.manifests if change.host == host]
    return {change.file for change in on_host if change.has_predecessor}

"""Run the rebuild checks that do not need a new machine, for `rehearse`. The live masters do not affect them."""

import posixpath
from collections.abc import Iterator, Sequence
from copy import replace
from functools import partial
from pathlib import Path

from orchestrator.adapters.certificates import read_certificate
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.stores.age import require_identity
from orchestrator.app.rebuild.move import examine_lost_cluster, find_stranded_volumes
from orchestrator.app.rebuild.preparation import adopt_archive
from orchestrator.app.rebuild.webhooks import propose_pass
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.key_trial import EncryptedValues, try_archived_keys
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import SnapshotScan, scan_snapshot
from orchestrator.app.sources.archives import Archive, find_archive, has_archive
from orchestrator.core.backups.catalog import cluster_of_backup, recorded_kubernetes_versions
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.backups.locations import HostLocation, parse_location
from orchestrator.core.checks.rebuild.archive import check_all_archived, check_archived_cluster, check_archived_needs
from orchestrator.core.checks.rebuild.move import ONLY_KUBEADM_MOVES, check_lost_cluster, find_move_obstacle
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.rebuild.lost_cluster import LostCluster
from orchestrator.core.inventory.declared import Policies, Units
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked
from orchestrator.core.rehearsal.rebuild import RebuildTrial
from orchestrator.core.scripts import Scripts
from orchestrator.distros import DISTROS
from orchestrator.distros.rebuild.archived_host import ArchivedHost
from orchestrator.distros.rebuild.host_needs import find_needs
from orchestrator.distros.recognition import DEFAULT_DISTRIBUTION, distribution_of_files
from orchestrator.errors import OrchestratorError, RefusedError, UsageError
from orchestrator.ports import Connections


async def try_archive(source: ReadableSnapshot, identity: Path | None, session: Session) -> RebuildTrial | None:
    """Return None if the backup has no secrets archive."""
    finder = await _cluster_with_archive(source, session)
    try:
        if finder is None or not await has_archive(source, finder):
            return None
        require_identity(identity, "the secrets archive")
    except OrchestratorError as error:
        return RebuildTrial(findings=(unchecked(Check.REBUILD, "", error.message, ""),))
    try:
        archive = await find_archive(source, identity, finder)
        return await _check(source, archive, _unconnected(_complete(finder.inventory, archive), session))
    except (RefusedError, UsageError) as error:
        reasons = (line.strip() for line in error.message.splitlines())
        return RebuildTrial().with_findings(block(Check.REBUILD, "", reason, "") for reason in reasons)


async def _cluster_with_archive(source: ReadableSnapshot, session: Session) -> Cluster | None:
    """Return None if the backup's cluster is unknown. Archives are named after their cluster."""
    if isinstance(parse_location(source.address), HostLocation):
        return await session.cluster()
    if session.has_inventory:
        return _unconnected(session.inventory, session)
    name = cluster_of_backup(posixpath.basename(source.address), source.metadata)
    if name is None:
        return None
    inventory = Inventory.model_construct(
        format=1, cluster=name, distribution=DEFAULT_DISTRIBUTION, policies=Policies(), hosts=()
    )
    return _unconnected(inventory, session)


def _unconnected(inventory: Inventory, session: Session) -> Cluster:
    distro = DISTROS[inventory.distribution]
    return Cluster(inventory, distro, Scripts({}), Connections(), SystemClock(), session.reporter)


def _complete(inventory: Inventory, archive: Archive) -> Inventory:
    """Without an inventory, the archive's hosts are the masters, with the default paths and units."""
    if inventory.hosts:
        return inventory
    distribution = distribution_of_files(file.path for files in archive.files.values() for file in files)
    units = Units.model_validate(dict(DISTROS[distribution].default_units))
    hosts = tuple(
        Host.model_construct(name=name, role=Role.MASTER, address=name, node=name, units=units)
        for name in archive.files
    )
    return replace(inventory, distribution=distribution, hosts=hosts)


async def _check(source: ReadableSnapshot, archive: Archive, cluster: Cluster) -> RebuildTrial:
    adopt_archive(cluster, archive)
    scan = await scan_snapshot(cluster, source.path, frozenset({Check.UNHASHED}))
    encrypted = EncryptedValues.of(scan.parsed.keys, scan.contents.prefix)
    lost, objects = await examine_lost_cluster(cluster, archive, scan)
    obstacle = _find_obstacle(lost)
    hosts = [host for host in cluster.inventory.hosts_to_stop if host.name in archive.files]
    if not hosts:
        raise RefusedError(f"{archive.address} does not contain files for any master in the inventory")
    archived = {host.name: _archived_host(host, archive, lost, cluster) for host in hosts}
    facts_by_host = {name: _facts_with_files(each, cluster) for name, each in archived.items()}

    findings = list(_check_files(archive, list(archived.values()), facts_by_host, encrypted))
    findings += _check_against_snapshot(cluster, facts_by_host, scan, source.metadata)
    expected = (*archive.hosts, *(host.name for host in cluster.inventory.hosts_to_stop))
    findings += check_all_archived(sorted(set(expected) - archive.files.keys()), can_move=not obstacle)
    if lost:
        findings += check_lost_cluster(lost, sorted(find_stranded_volumes(lost.nodes, objects)))
    passing, remarks = await propose_pass(cluster, scan, archive.files)
    findings += remarks
    if passing.obstacles:
        findings.append(passing.announce())
    trial = RebuildTrial(archive=archive.address, hosts=tuple(archive.files), same_addresses_only=obstacle)
    return trial.with_findings(findings)


def _find_obstacle(lost: LostCluster | None) -> str:
    if lost is None:
        return ONLY_KUBEADM_MOVES
    return find_move_obstacle(lost.masters.values(), lost.minor) or ""


def _archived_host(host: Host, archive: Archive, lost: LostCluster | None, cluster: Cluster) -> ArchivedHost:
    master = lost.masters.get(host.name) if lost else None
    issued = master.issued_paths if master and master.has_expired else ()
    tree = FileTree(file for file in archive.files[host.name] if file.path not in issued)
    read = partial(read_certificate, tree, now_s=cluster.clock.time())
    return ArchivedHost(host, tree, read, issued, cluster.distro.etcd.aided)


def _facts_with_files(archived: ArchivedHost, cluster: Cluster) -> HostFacts:
    """Return the facts of a machine that reports nothing but the archive's files."""
    distro = replace(cluster.distro, assumed_files={archived.host.name: archived})
    return distro.read_volume(distro.read_host(archived.host, {"hostname": archived.host.node}, 0.0), {})


def _check_files(
    archive: Archive, hosts: Sequence[ArchivedHost], facts_by_host: dict[str, HostFacts], encrypted: EncryptedValues
) -> Iterator[Finding]:
    for archived in hosts:
        name = archived.host.name
        if not archived.has_agent:  # an agent writes kubelet's settings and the files of its pods when it starts
            yield from check_archived_needs(name, find_needs(archived.host, archive.files[name], archived.issued))
        path = facts_by_host[name].api.encryption
        if configuration := archived.tree.content(path):
            yield from try_archived_keys(encrypted, name, configuration, path)


def _check_against_snapshot(
    cluster: Cluster, facts_by_host: dict[str, HostFacts], scan: SnapshotScan, metadata: bytes
) -> Iterator[Finding]:
    inventory = replace(
        cluster.inventory, hosts=tuple(host for host in cluster.inventory.hosts if host.name in facts_by_host)
    )
    settings = replace(scan.settings, backup_versions=recorded_kubernetes_versions(metadata, scan.facts))
    return check_archived_cluster(inventory, cluster.distro, facts_by_host, scan.facts, settings, metadata)

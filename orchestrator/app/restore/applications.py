"""Read the cluster's current state, to forecast the effects on its applications. This is read-only."""

import asyncio
from collections.abc import Collection
from dataclasses import replace

from orchestrator.adapters.objects.kubernetes_schema import verify_whole
from orchestrator.adapters.stores.snapshot_file import release_mapped_pages
from orchestrator.app.restore.checks import CheckedRestore
from orchestrator.app.restore.cost import DetailedCost
from orchestrator.app.restore.live_state import is_after_restore, open_restore, read_live, read_successors
from orchestrator.app.runs.live_objects import NoRoomForDatabaseError
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.core import timeouts
from orchestrator.core.applications.configuration import rewritten_sources
from orchestrator.core.applications.departed import departed_workers
from orchestrator.core.applications.earlier_restore import with_earlier_restore
from orchestrator.core.applications.forecast import ApplicationForecast, forecast_applications, no_forecast
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.jobs import has_old_job_controllers
from orchestrator.core.applications.kept_pods import may_keep_pods
from orchestrator.core.applications.live_evidence import LiveEvidence
from orchestrator.core.applications.scope import CopyScope
from orchestrator.core.cost.comparison import stopped_at_latest
from orchestrator.core.hosts.history import is_of_other_cluster
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import HostWorkloads
from orchestrator.core.inventory.declared import Restart, Volumes
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.cost import ChangeKind
from orchestrator.core.model.parking import Parking
from orchestrator.core.plans.services import managed_units
from orchestrator.core.times import to_unix_time
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, without_keys
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.registry import parse_key
lazy from orchestrator.app.session.encryption_keys import collect_master_keys


async def forecast_restore(
    cluster: Cluster,
    checked: CheckedRestore,
    costing: DetailedCost,
    workloads: HostWorkloads,
    scope: CopyScope,
    began_s: float,
) -> ApplicationForecast:
    """Return the forecast. If it fails, the result says why, and holds back what is unknown."""
    alone = _input_without_live_objects(cluster, checked, costing, workloads, scope)

    async def work() -> ApplicationForecast:
        return forecast_applications(await _add_live_objects(cluster, checked, costing, workloads, alone, began_s))

    timeout_s = timeouts.reading_s(checked.scan.facts.size_bytes)
    if not costing.cost.compared_with:  # the download of a database has a limit of its own
        timeout_s += timeouts.LIVE_OBJECTS_S
    forecast = await optional(work(), timeout_s)
    if isinstance(forecast, Unavailable):
        return no_forecast(alone, forecast.reason)
    return forecast


def _own_masters(checked: CheckedRestore) -> dict[str, HostFacts]:
    """Omit a master that has started a new cluster, which knows nothing of the applications."""
    return {
        name: facts for name, facts in checked.masters.items() if not is_of_other_cluster(facts, checked.scan.facts)
    }


def _input_without_live_objects(
    cluster: Cluster, checked: CheckedRestore, costing: DetailedCost, workloads: HostWorkloads, scope: CopyScope
) -> ForecastInput:
    scan = checked.scan
    now_s = cluster.clock.time()
    policies = cluster.inventory.policies
    master_count = len(checked.masters) + len(cluster.inventory.left_out)
    lost_hosts = (*cluster.inventory.skipped, *cluster.inventory.left_out)
    lost_hosts += cluster.inventory.hosts_with_role(Role.RESET)
    move = checked.prepared.move
    # A new machine may take the name of a Node that the run deletes.
    replaced_masters = set(move.gone_nodes if move else ()).difference(host.node for host in cluster.inventory.hosts)
    pods_by_node = {cluster.inventory.host(name).node: pods for name, pods in workloads.pods.items()}
    disks_by_node = {cluster.inventory.host(name).node: disks for name, disks in workloads.disks.items()}
    taken_utc = scan.contents.newest_renewal_utc
    worker_nodes = [host.node for host in cluster.inventory.workers]
    hosts_by_node = {host.node: host.name for host in cluster.inventory.hosts}
    inventory_nodes = [host.node for host in cluster.inventory.hosts]
    lost_nodes = {host.node for host in lost_hosts} | replaced_masters
    restores_volumes = policies.volumes is not Volumes.NONE
    inherited = checked.predecessor.parking if checked.predecessor else Parking()
    stopped_s = stopped_at_latest(_own_masters(checked), master_count, now_s)
    evidence = LiveEvidence(
        may_be_restored=is_after_restore(checked, costing), rolled_back=checked.prepared.rolled_back
    )
    return ForecastInput(
        snapshot=scan.outlines,
        now_s=now_s,
        evidence=evidence,
        pods_by_node=pods_by_node,
        unstarted_pods=workloads.unstarted,
        disks_by_node=disks_by_node,
        snapshot_s=to_unix_time(taken_utc) if taken_utc else 0,
        workers=worker_nodes,
        masters=[host.node for host in (*cluster.inventory.hosts_to_stop, *cluster.inventory.left_out)],
        hosts_by_node=hosts_by_node,
        scope=scope,
        listed_nodes=[*inventory_nodes, *replaced_masters],
        lost_nodes=lost_nodes,
        restarted_nodes=_restarted_nodes(cluster),
        rebooted_nodes=worker_nodes if policies.workers.restart is Restart.REBOOT else (),
        restores_volumes=restores_volumes,
        stops_for_volumes=policies.pods.stop_for_volumes and restores_volumes,
        stopped_s=stopped_s,
        lacks_majority=stopped_s is not None and not checked.source.has_wal_majority,
        changed_resources=_changed_resources(scan, costing),
        has_old_job_controllers=has_old_job_controllers(checked.settings),
        inherited=inherited,
    )


async def _add_live_objects(
    cluster: Cluster,
    checked: CheckedRestore,
    costing: DetailedCost,
    workloads: HostWorkloads,
    forecast_input: ForecastInput,
    began_s: float,
) -> ForecastInput:
    scan = checked.scan
    own = _own_masters(checked)
    try:
        live, lag = await read_live(cluster, checked, own, costing, workloads.pods, began_s)
    except ResponseError as error:
        evidence = replace(forecast_input.evidence, lacks_room=isinstance(error, NoRoomForDatabaseError))
        evidence = evidence.missing(str(error))
    else:
        # A salvage and a replay list the writes that they may lack among their losses.
        remark = None if checked.source.salvage_losses or live is scan.outlines else lag
        is_from_member = live.has_base_of(scan.outlines)
        if not is_from_member:  # the copy of the snapshot may need the room of the downloaded database
            live = live.without_file(scan.outlines, release_mapped_pages)
            await asyncio.sleep(0)  # until now, the event loop refers to the download's result
        evidence = replace(forecast_input.evidence, is_from_member=is_from_member)
        evidence = evidence.current(live) if lag is None else evidence.lagging(live, remark)
        if _needs_keys(scan, live):
            found = await collect_master_keys(cluster, avoids_sudo_log=True)  # the plan can do without them
            if found.keys:
                scan.outlines.decrypt = found.decrypt
        live.decrypt = scan.outlines.decrypt
        live.verify = verify_whole
    forecast_input = replace(forecast_input, evidence=evidence)
    forecast_input = with_earlier_restore(forecast_input, costing.cost, open_restore(checked))
    member = own.get(costing.cost.compared_with)
    if evidence.objects and member and evidence.is_from_member and may_keep_pods(forecast_input):
        live, unread_newer = await read_successors(cluster, member, costing, scan.outlines, evidence.objects)
        evidence = replace(forecast_input.evidence, objects=live, unread_successors=unread_newer)
        forecast_input = replace(forecast_input, evidence=evidence)
    unread_changed = _count_unread_pods(scan.outlines, evidence.objects, costing)
    return _skip_departed(cluster, replace(forecast_input, unread_changed_pods=unread_changed))


def _skip_departed(cluster: Cluster, forecast_input: ForecastInput) -> ForecastInput:
    departed = departed_workers(forecast_input, cluster.inventory, cluster.silent_workers)
    cluster.pass_over(dict.fromkeys(departed, Role.DEPARTED))
    return replace(forecast_input, workers=[host.node for host in cluster.inventory.workers])


def _needs_keys(scan: SnapshotScan, live: OutlineStore) -> bool:
    """Return whether only the masters' keys can tell if the data of a Secret or a ConfigMap has changed."""
    if scan.outlines.decrypt is not without_keys or not scan.contents.encryption:
        return False
    return any(live.value(*source).startswith(ENCRYPTED_PREFIX) for source in rewritten_sources(scan.outlines, live))


def _restarted_nodes(cluster: Cluster) -> set[str]:
    inventory = cluster.inventory
    nodes = set()
    for host in inventory.hosts_to_stop:
        if f"{host.units.runtime}.service" in managed_units(cluster.distro, host):
            nodes.add(host.node)
    if inventory.policies.workers.restart in (Restart.PODS, Restart.REBOOT):
        nodes.update(host.node for host in inventory.workers)
    return nodes


def _count_unread_pods(snapshot: OutlineStore, live: OutlineStore | None, costing: DetailedCost) -> int:
    if live is None or live is snapshot or not costing.outlined_changes:
        return 0
    changed = (key for key, change in costing.outlined_changes.items() if change is ChangeKind.CHANGED)
    keys = (parse_key(snapshot.prefix, key) for key in changed)
    return sum(live.shares(snapshot, "Pod", key.full_name) for key in keys if key.resource == "pods")


def _changed_resources(scan: SnapshotScan, costing: DetailedCost) -> Collection[str]:
    if costing.cost.compared_with and costing.cost.one_history:
        resources = {row.resource for row in costing.cost.resources}
    else:
        resources = {row.resource for row in scan.contents.objects}
    return resources.union(scan.contents.tenants)

"""Read the cluster's current state, to forecast the effects on its applications. This is read-only."""

from __future__ import annotations

import asyncio
import re
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain

from orchestrator.app.restore.checks import CheckedRestore
from orchestrator.app.restore.cost import DetailedCost
from orchestrator.app.runs.live_objects import LargeDatabaseError, read_from_disks
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import read_live_values
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.core import timeouts
from orchestrator.core.applications.configuration import rewritten_sources
from orchestrator.core.applications.departed import departed_workers
from orchestrator.core.applications.earlier_restore import may_be_restored, pods_to_verify, with_earlier_restore
from orchestrator.core.applications.forecast import ApplicationForecast, forecast_applications, no_forecast
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.kept_pods import may_keep_pods
from orchestrator.core.applications.parking import unseen_replacements
from orchestrator.core.applications.successors import possible_successors
from orchestrator.core.cost.comparison import stopped_at_latest
from orchestrator.core.cost.live_keys import VALUES_PER_PAGE
from orchestrator.core.hosts.history import is_of_other_cluster
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import HostPod, HostWorkloads
from orchestrator.core.inventory.declared import Restart, Volumes
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.cost import ChangeKind
from orchestrator.core.model.parking import Parking
from orchestrator.core.plans.services import managed_units
from orchestrator.core.runs.timeline import to_unix_time
from orchestrator.errors import RefusedError, suggest_retry
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, without_keys
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import CONFIGURATION_KINDS
from orchestrator.kubernetes.registry import parse_key

_MAX_DEFAULT_DOWNLOAD_BYTES = 64 << 20
"""The largest database that is downloaded without `--protect`. A larger one would delay the restore."""
_MAX_RESIZE_CANDIDATES = 256
"""The number of changed pods that are read only to find a resize. They take about 2 MB."""
_OPTIONAL_READ_S = 10
_NUMBERED = re.compile(r".*-\d+")


async def forecast_restore(
    cluster: Cluster,
    checked: CheckedRestore,
    costing: DetailedCost,
    workloads: HostWorkloads,
    *,
    protects: bool,
    can_park: bool,
) -> ApplicationForecast:
    """Return the forecast, or one that says why it failed. Only `--protect` depends on it, and raises RefusedError."""

    async def work() -> ApplicationForecast:
        forecast_input = await _gather_forecast_input(cluster, checked, costing, workloads, protects=protects)
        return forecast_applications(replace(forecast_input, can_park=can_park), protects=protects)

    timeout_s = timeouts.COPY_S if protects else timeouts.reading_s(checked.scan.facts.size_bytes)
    forecast = await optional(work(), timeout_s)
    if not isinstance(forecast, Unavailable):
        return forecast
    if protects:
        raise RefusedError(f"--protect cannot examine the applications: {forecast.reason}", suggest_retry(protect=None))
    return no_forecast(checked.scan.outlines, forecast.reason, may_edit=checked.prepared.may_edit(cluster))


async def _gather_forecast_input(
    cluster: Cluster,
    checked: CheckedRestore,
    costing: DetailedCost,
    workloads: HostWorkloads,
    *,
    protects: bool,
) -> ForecastInput:
    scan = checked.scan
    masters = checked.masters
    # A master that has started a new cluster knows nothing of the applications.
    own = {name: facts for name, facts in masters.items() if not is_of_other_cluster(facts, scan.facts)}
    skipped_database = False
    try:
        live, note = await _read_live(cluster, checked, own, costing, workloads.pods, protects=protects)
    except ResponseError as error:
        live = None
        note = str(error)
        skipped_database = isinstance(error, LargeDatabaseError)
    if live:
        if _needs_keys(scan, live):
            from orchestrator.app.session.encryption_keys import collect_master_keys

            scan.outlines.decrypt = (await collect_master_keys(cluster)).decrypt
        live.decrypt = scan.outlines.decrypt
    now_s = cluster.clock.time()
    policies = cluster.inventory.policies
    master_count = len(masters) + len(cluster.inventory.left_out)
    lost_hosts = (*cluster.inventory.skipped, *cluster.inventory.left_out)
    request = checked.prepared.request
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
    restores_volumes = policies.volumes not in (None, Volumes.NONE)
    inherited = checked.predecessor.parking if checked.predecessor else Parking()
    forecast_input = ForecastInput(
        snapshot=scan.outlines,
        now_s=now_s,
        live=live,
        live_note=note,
        skipped_database=skipped_database,
        unread_changed_pods=_count_unread_pods(scan.outlines, live, costing),
        pods_by_node=pods_by_node,
        disks_by_node=disks_by_node,
        snapshot_s=to_unix_time(taken_utc) if taken_utc else 0,
        workers=worker_nodes,
        masters=[host.node for host in (*cluster.inventory.hosts_to_stop, *cluster.inventory.left_out)],
        hosts_by_node=hosts_by_node,
        may_edit=checked.prepared.may_edit(cluster),
        listed_nodes=[*inventory_nodes, *replaced_masters],
        lost_nodes=lost_nodes,
        restarted_nodes=_restarted_nodes(cluster),
        rebooted_nodes=worker_nodes if policies.workers.restart is Restart.REBOOT else (),
        restores_volumes=restores_volumes,
        is_saved=request.is_saved,
        has_member=live is not None and live.has_base_of(scan.outlines),
        is_for_runbook=request.is_for_runbook,
        stops_for_volumes=policies.pods.stop_for_volumes and restores_volumes,
        stopped_s=stopped_at_latest(own, master_count, now_s),
        changed_resources=_changed_resources(scan, costing),
        may_be_restored=is_after_restore(checked, costing),
        inherited=inherited,
    )
    forecast_input = with_earlier_restore(forecast_input, costing.cost, _open_restore(checked))
    member = own.get(costing.cost.compared_with)
    if live and member and forecast_input.has_member and may_keep_pods(forecast_input):
        successors = await _read_successors(cluster, member, costing, scan.outlines, live)
        forecast_input = replace(forecast_input, live=live.with_changes(successors))
    return _skip_departed(cluster, forecast_input)


async def _read_successors(
    cluster: Cluster, member: HostFacts, costing: DetailedCost, snapshot: OutlineStore, live: OutlineStore
) -> dict[bytes, bytes | None]:
    """Read as many as the time allows. The others restart."""
    pods = defaultdict(list)
    start = snapshot.etcd_key("Pod", "")
    for key, change in (costing.outlined_changes or {}).items():
        if key.startswith(start):
            pods[change].append(key.removeprefix(start).decode(errors="replace"))
    names = possible_successors(snapshot, pods[ChangeKind.CREATED], pods[ChangeKind.DELETED], pods[ChangeKind.CHANGED])
    keys = [snapshot.etcd_key("Pod", name) for name in names if live.shares(snapshot, "Pod", name)]
    values: dict[bytes, bytes | None] = {}
    with suppress(ResponseError, TimeoutError):
        async with asyncio.timeout(_OPTIONAL_READ_S):
            for first in range(0, len(keys), VALUES_PER_PAGE):
                page = keys[first : first + VALUES_PER_PAGE]
                values |= await read_live_values(cluster, member, page, costing.cost.live_revision)
    return values


def _skip_departed(cluster: Cluster, forecast_input: ForecastInput) -> ForecastInput:
    departed = departed_workers(forecast_input, cluster.inventory, cluster.silent_workers)
    cluster.pass_over(dict.fromkeys(departed, Role.DEPARTED))
    return replace(forecast_input, workers=[host.node for host in cluster.inventory.workers])


def _open_restore(checked: CheckedRestore) -> str | None:
    if checked.predecessor and checked.predecessor.may_have_replaced_data:
        return checked.predecessor.run
    return None


def is_after_restore(checked: CheckedRestore, costing: DetailedCost) -> bool:
    return bool(_open_restore(checked)) or may_be_restored(checked.masters.values(), checked.scan.facts, costing.cost)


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


async def _read_live(
    cluster: Cluster,
    checked: CheckedRestore,
    masters: Mapping[str, HostFacts],
    costing: DetailedCost,
    host_pods: Mapping[str, Sequence[HostPod]],
    *,
    protects: bool,
) -> tuple[OutlineStore, str]:
    """Return the live objects, and why they may lack the last writes. Raises ResponseError."""
    source = checked.source
    scan = checked.scan
    if member := masters.get(costing.cost.compared_with):
        live = await _read_changes(cluster, member, checked, costing, list(chain(*host_pods.values())))
        # A member without any Namespace has started empty, and knows nothing of the applications.
        if live.names("Namespace") or not scan.outlines.names("Namespace"):
            return live, "" if member.member.has_quorum else f"{member.host} has no quorum, and may lack them"
    if source.salvage_losses:
        raise ResponseError("no master has later data")
    replay = source.replay
    if replay and replay.ends_in_live_wal and replay.revision == replay.end_revision:
        return scan.outlines, replay.end_note
    max_bytes = None if protects else _MAX_DEFAULT_DOWNLOAD_BYTES
    try:
        async with asyncio.timeout(None if protects else timeouts.ADVICE_S):
            live, host = await read_from_disks(cluster, masters.values(), scan.facts, max_bytes)
    except TimeoutError as error:
        raise LargeDatabaseError("only --protect waits for a slow download of the database") from error
    return live, f"the database on {host} may lack them"


async def _read_changes(
    cluster: Cluster, member: HostFacts, checked: CheckedRestore, costing: DetailedCost, host_pods: Sequence[HostPod]
) -> OutlineStore:
    if costing.outlined_changes is None:
        raise ResponseError(f"{member.host} has too many newer objects")
    snapshot = checked.scan.outlines
    values: dict[bytes, bytes | None] = {}
    wanted = []
    other_pods = {}
    for key, change in costing.outlined_changes.items():
        if change is ChangeKind.DELETED:
            values[key] = None
        elif _is_worth_reading(snapshot.prefix, key, change):
            wanted.append(key)
        elif (place := parse_key(snapshot.prefix, key)).resource == "pods":
            other_pods[place.full_name] = key
        elif place.resource in CONFIGURATION_KINDS and change is ChangeKind.CREATED:
            values[key] = b""  # only its name matters
    created = other_pods.keys() - snapshot.names("Pod")
    names = set(unseen_replacements(snapshot, created, host_pods))
    if is_after_restore(checked, costing):
        names.update(pods_to_verify(snapshot, other_pods, host_pods))
    wanted += [other_pods[name] for name in sorted(names)]
    try:
        values |= await read_live_values(cluster, member, wanted, costing.cost.live_revision)
    except ResponseError as error:
        raise ResponseError(f"the objects on {member.host} cannot be read: {error}") from error
    candidates = [other_pods[name] for name in sorted(other_pods.keys() - created - names)[:_MAX_RESIZE_CANDIDATES]]
    with suppress(ResponseError, TimeoutError):  # the plan reports unread pods
        async with asyncio.timeout(_OPTIONAL_READ_S):
            values |= await read_live_values(cluster, member, candidates, costing.cost.live_revision)
    return snapshot.with_changes(values)


def _is_worth_reading(prefix: bytes, etcd_key: bytes, change: ChangeKind) -> bool:
    key = parse_key(prefix, etcd_key)
    # Pods are most of the data, and the hosts report them. But a StatefulSet's new pod has the old pod's name, so only
    # the object shows that it was replaced.
    if key.resource == "pods":
        return change is ChangeKind.CHANGED and bool(_NUMBERED.fullmatch(key.name))
    if key.resource in CONFIGURATION_KINDS:  # Helm's records are large, and no pod uses them
        return change is ChangeKind.CHANGED and not key.name.startswith("sh.helm.release.")
    if key.resource == "replicasets":  # only its owner matters
        return change is ChangeKind.CREATED
    return key.resource != "endpoints"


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

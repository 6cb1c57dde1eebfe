"""Prepare `--with-secrets` for kubeadm's masters, whose machines may be new. This changes nothing."""

import asyncio
import json
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import replace
from functools import partial
from itertools import chain

from orchestrator.adapters.certificates import read_certificate
from orchestrator.app.join.empty_machine import query_facts
from orchestrator.app.rebuild.snapshot_objects import decode_objects, read_objects
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.app.sources.archives import Archive
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.checks.bindings import check_bindings, issued_subjects
from orchestrator.core.checks.rebuild.hosts import has_lost_files
from orchestrator.core.checks.rebuild.move import (
    check_balancer,
    check_configuration,
    check_endpoint,
    check_interfaces,
    check_leftovers,
    check_old_cluster_gone,
    check_provider_id,
    check_successors,
)
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.join.kubeadm import KubeadmCluster
from orchestrator.core.hosts.network import https_url, is_address
from orchestrator.core.hosts.rebuild.lost_cluster import EndpointView, LostCluster, LostMaster, NewMachine
from orchestrator.core.hosts.start_requirements import KUBELET_KUBECONFIG
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.rebuild import Move, Successor
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.plans.rebuild.move import MovePlanner
from orchestrator.core.plans.rebuild.planner import ControlPlaneFiles
from orchestrator.core.plans.rebuild.successors import changes_nothing, choose_successors
from orchestrator.distros.join.kubeadm_facts import read_machine, read_routes
from orchestrator.distros.rebuild.balancers import find_lost_addresses
from orchestrator.distros.rebuild.kubeadm_archive import ArchivedFiles, adapt_files, read_lost_master
from orchestrator.distros.rebuild.lost_cluster import read_endpoint, read_lost_cluster
from orchestrator.distros.rebuild.serving_pair import choose_serving_pair
from orchestrator.kubernetes.store import ObjectQuery, StoredObject

_KUBEADM_CONFIG = ObjectQuery("configmaps", "kube-system", "kubeadm-config")
_NODES = ("nodes", "csinodes")
_REWRITTEN = ("kube-system/kubeadm-config", "kube-system/kube-proxy", "kube-public/cluster-info")
_REWRITTEN_LINE = re.compile(rb"(controlPlaneEndpoint:|server:|-) [^\s\\]+")
_WITH_ADDRESSES = ("configmaps", "daemonsets", "deployments", "networkpolicies")
"""Where add-ons keep the API server's address, as Cilium and Calico do without kube-proxy."""


async def plan_move(
    cluster: Cluster, archive: Archive, scan: SnapshotScan, present: Mapping[str, HostFacts]
) -> ControlPlaneFiles | None:
    """Return None unless kubeadm has set up the archived masters together with their etcd."""
    inventory = cluster.inventory
    lost, objects = await examine_lost_cluster(cluster, archive, scan)
    if lost is None:
        return None
    machines = [NewMachine(host, present[host.name]) for host in inventory.masters]
    move = choose_successors(lost, machines, inventory)
    if archive.is_derived and changes_nothing(move):  # every master has its own files
        return ControlPlaneFiles({}, move=move)
    if not changes_nothing(move):
        cluster.reporter.note("the archive must be adapted to these machines: checking what kubeadm needs")
    elif not any(master.balancer.interfaces for master in lost.masters.values()):
        return ControlPlaneFiles(archive.files, findings=await _check_endpoint(cluster, lost, move, machines))
    findings, machines = await asyncio.gather(
        _check_endpoint(cluster, lost, move, machines),
        asyncio.gather(*(_examine(cluster, machine, lost) for machine in machines)),
    )
    move = choose_successors(lost, machines, inventory)
    findings += tuple(check_interfaces(lost, move, machines))
    if changes_nothing(move):  # a machine may have shown the old providerID as its own
        return ControlPlaneFiles(archive.files, findings=findings)
    read = partial(read_certificate, now_s=cluster.clock.time())
    successors = tuple(choose_serving_pair(each, archive.files[each.model], read) for each in move.successors)
    move = replace(move, successors=successors)
    files, issued = adapt_files(archive.files, move)
    findings += tuple(check_successors(lost, move, machines, scan.nodes, inventory))
    stranded = sorted(find_stranded_volumes(move.gone_nodes, objects))
    findings += tuple(check_leftovers(_find_old_addresses(lost, move, files, objects), stranded))
    findings += tuple(_check_balancers(lost, move, files, archive))
    findings += await _validate_configurations(cluster, MovePlanner(lost, move), machines)
    for machine in machines:
        if machine.host.name in issued:
            subjects = issued_subjects(machine.kubeadm.kubeadm_version)
            for finding in check_bindings(inventory, machine.host.name, subjects, scan.settings.grants):
                remedy = f"install the kubeadm patch that the old masters had, or {finding.remedy}"
                findings += (replace(finding, remedy=remedy),)
    planner = MovePlanner(lost, move)
    move = replace(move, summary=tuple(planner.describe()))
    return ControlPlaneFiles(files, issued, planner.steps, findings, move)


async def check_provider_ids(
    cluster: Cluster, scan: SnapshotScan, present: Mapping[str, HostFacts]
) -> tuple[Finding, ...]:
    """Warn about stale providerIDs in a rebuild for which `plan_move` has no plan."""
    lost = {
        host.node: host.name for host in cluster.inventory.hosts_to_stop if has_lost_files(host, present[host.name])
    }
    nodes = [each for each in await read_objects(cluster, scan, ["nodes"]) if each.key.name in lost]
    findings = []
    for node in decode_objects(nodes):
        name = node["metadata"]["name"]
        if provider_id := node.get("spec", {}).get("providerID"):
            findings.append(check_provider_id(lost[name], name, provider_id, cluster.inventory))
    return tuple(findings)


async def examine_lost_cluster(
    cluster: Cluster, archive: Archive, scan: SnapshotScan
) -> tuple[LostCluster | None, list[StoredObject]]:
    """Return the cluster if kubeadm can move it, and the snapshot's objects that may refer to its masters."""
    masters = {master.host: master for master in _read_masters(archive, cluster.clock.time())}
    if not masters or cluster.inventory.api_hosts or cluster.distro.etcd.aided:
        return None, []
    objects = await read_objects(cluster, scan, ("persistentvolumes", *_NODES, *_WITH_ADDRESSES))
    described = list(decode_objects(filter(_describes_cluster, objects)))
    return read_lost_cluster(masters, described, scan.settings.kubernetes_versions), objects


def _describes_cluster(stored: StoredObject) -> bool:
    return stored.key.resource in _NODES or _KUBEADM_CONFIG.matches(stored.key)


def _read_masters(archive: Archive, now_s: float) -> Iterator[LostMaster]:
    for host, files in archive.files.items():
        master = read_lost_master(host, files)
        if master is None:
            continue
        tree = FileTree(files)
        paths = (path for path in master.issued_paths if path.endswith((".crt", ".conf")))
        certificates = list(filter(None, (read_certificate(tree, path, now_s) for path in paths)))
        certified = re.search(r"system:node:([a-z0-9.-]+)", " ".join(each.subject for each in certificates))
        node = certified[1] if certified else master.node
        alt_names = {certificate.path: tuple(certificate.names) for certificate in certificates}
        has_expired = any(certificate.state == "expired" for certificate in certificates)
        yield replace(master, node=node, alt_names=alt_names, has_expired=has_expired, is_derived=archive.is_derived)


def _check_balancers(lost: LostCluster, move: Move, files: ArchivedFiles, archive: Archive) -> Iterator[Finding]:
    for successor in move.successors:
        # A surviving master keeps its own files, which the archive shows as they were.
        own = files.get(successor.host) or archive.files.get(successor.host, ())
        places = find_lost_addresses(own, lost.masters[successor.model].balancer, move)
        yield from check_balancer(successor, move, places)


async def _validate_configurations(
    cluster: Cluster, planner: MovePlanner, machines: Sequence[NewMachine]
) -> tuple[Finding, ...]:
    async def validate(successor: Successor) -> Iterator[Finding]:
        values = {"configuration": planner.configuration(successor)}
        facts = await query_facts(cluster, successor.host, Script(file="observe/kubeadm_accepts.sh", values=values))
        return check_configuration(successor.host, facts.get("objection", "").strip())

    # Another check reports a kubeadm that is missing, or of another version.
    able = {machine.host.name for machine in machines if machine.kubeadm.minors.get("kubeadm") == planner.lost.minor}
    issued = [each for each in planner.move.successors if each.is_issued]
    findings = await asyncio.gather(*(validate(each) for each in issued if each.host in able))
    return tuple(chain(*findings))


def _find_old_addresses(
    lost: LostCluster, move: Move, files: ArchivedFiles, objects: Sequence[StoredObject]
) -> list[str]:
    addresses = [re.escape(name) for name in move.heirs if is_address(name)]
    if not addresses:
        return []
    pattern = re.compile(rf"(?<![\d.])({'|'.join(addresses)})(?!\d)".encode())
    places = {file.path for file in chain(*files.values()) if pattern.search(file.content)}
    places.difference_update(*(master.balancer.paths for master in lost.masters.values()))  # they have their own check
    for key, value, *_ in objects:
        remaining = _REWRITTEN_LINE.sub(b"", value) if key.full_name in _REWRITTEN else value
        if key.resource in _WITH_ADDRESSES and pattern.search(remaining):
            places.add(f"{key.resource} {key.full_name}")
    return sorted(places)


def find_stranded_volumes(nodes: Collection[str], objects: Sequence[StoredObject]) -> Iterator[str]:
    volumes = [each for each in objects if each.key.resource == "persistentvolumes"]
    for volume in decode_objects(volumes):
        affinity = json.dumps(volume.get("spec", {}).get("nodeAffinity"))
        if any(f'"{node}"' in affinity for node in nodes):
            yield volume["metadata"]["name"]


async def _examine(cluster: Cluster, machine: NewMachine, lost: LostCluster) -> NewMachine:
    model = next(iter(lost.masters.values()))
    values: ScriptValues = {
        "format": KubeadmCluster(lost.minor, "").api_version,
        "address": machine.candidates[0],
        "port": str(model.port),
        "services": model.api_flags.get("service-cluster-ip-range", ""),
        "data": model.etcd_flags.get("data-dir", "/"),
        "paths": (),
    }
    further: set[str] = set()
    for master in lost.masters.values():
        further |= set(master.addresses) - {master.address}
    route_values: ScriptValues = {"port": str(model.port), "addresses": tuple(sorted(further))}
    found, routes = await asyncio.gather(
        query_facts(cluster, machine.host.name, Script(file="observe/kubeadm_machine.sh", values=values)),
        query_facts(cluster, machine.host.name, Script(file="observe/routes.sh", values=route_values)),
    )
    return replace(machine, kubeadm=read_machine(found), routes=read_routes(routes))


async def _check_endpoint(
    cluster: Cluster, lost: LostCluster, move: Move, machines: Sequence[NewMachine]
) -> tuple[Finding, ...]:
    port = next(iter(lost.masters.values())).port
    old_urls = tuple(https_url(name, port) for name in move.heirs if is_address(name))
    views = await _look_for_cluster(cluster, move.endpoint, old_urls)
    still_there = tuple(check_old_cluster_gone(machines, list(filter(None, views.values()))))
    # While the old cluster responds, advice to move its endpoint would be wrong.
    if any(not finding.can_override for finding in still_there):
        return still_there
    return (*still_there, *check_endpoint(lost, move, machines, views))


async def refuse_returned_cluster(cluster: Cluster, move: Move, present: Mapping[str, HostFacts]) -> None:
    """Raise RefusedError if the old cluster is running at its endpoint again, after a plan was saved."""
    machines = [NewMachine(host, present[host.name]) for host in cluster.inventory.masters]
    views = await _look_for_cluster(cluster, move.endpoint, ())
    refuse_blocked(tuple(check_old_cluster_gone(machines, list(filter(None, views.values())))))


async def _look_for_cluster(cluster: Cluster, endpoint: str, urls: tuple[str, ...]) -> dict[str, EndpointView | None]:
    async def look_from(host: Host) -> EndpointView | None:
        kubeconfig = KUBELET_KUBECONFIG if host.role is Role.WORKER else ""
        values: ScriptValues = {"endpoint": endpoint, "kubeconfig": kubeconfig, "urls": urls}
        output = await cluster.query(host.name, Script(file="observe/endpoint.sh", values=values))
        return read_endpoint(parse_facts(output.text))

    await cluster.connect_workers()
    hosts = (*cluster.inventory.masters, *cluster.inventory.workers)
    views = await asyncio.gather(*map(look_from, hosts))
    return {host.name: view for host, view in zip(hosts, views, strict=True)}

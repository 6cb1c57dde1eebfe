"""Checks for a `join` in which kubeadm sets up an empty machine."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from orchestrator.core.checks.etcd import check_etcd_settings
from orchestrator.core.checks.hosts import check_host_usable
from orchestrator.core.checks.join.member import check_join, check_join_disk_space
from orchestrator.core.checks.join.settings import check_can_join
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.join.kubeadm import (
    KubeadmMachine,
    Replacement,
    bound_addresses,
    choose_address,
    generated_paths,
    needed_paths,
)
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.network import url_host
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.core.text import join_names, parent_directories, printable

OLDEST_MINOR = 22
"""The first kubeadm that reads the configuration format v1beta3."""


def check_replacement(new: Replacement, inventory: Inventory, peers: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """``peers`` are the masters that have a quorum."""
    yield from _check_old_machines(new, inventory)
    yield from _check_quorum(new, inventory, peers)
    yield from _check_address(new)
    yield from _check_disk(new, peers)
    yield from check_can_join(new.expected_facts, list(peers.values()))
    yield from check_etcd_settings(inventory.host(new.sponsor.host), new.sponsor)  # the machine inherits them
    yield from _check_endpoint(new)
    yield from _check_packages(new)
    yield from _check_files(new)
    yield from _check_manifests(new)
    for name, facts in {**peers, new.host.name: new.facts}.items():
        yield from check_host_usable(inventory.host(name), facts)


def unexplained_members(new: Replacement, inventory: Inventory) -> list[str]:
    """Return the dead members that belong to no host of the inventory, and that `--gone` does not name."""
    others = (host for host in inventory.hosts if host.name != new.host.name)
    known = {name for host in others for name in (host.name, host.node, host.address)}.union(new.old_members)
    return [
        key
        for key, urls in new.live.members.items()
        if known.isdisjoint((key, *map(url_host, urls))) and new.cluster.answering.isdisjoint(urls)
    ]


def _check_old_machines(new: Replacement, inventory: Inventory) -> Iterator[Finding]:
    """Block unless everything that the run would remove belongs to a dead master."""
    name = new.host.name
    remedy = "check --gone and the new machine's name (`node:` in the inventory)"
    for key, url in new.old_members.items():
        if url in new.cluster.answering:
            what = printable(f"it would replace the member {key}, which still responds at {url}")
            yield block(Check.MEMBERS, name, what, f"power that machine off, or {remedy}")
    in_use = {host.node for host in (*inventory.masters, *inventory.workers) if host.name != name}
    for node in new.old_nodes:
        is_own = node == new.node and node in (new.host.name, new.host.node)
        if node in in_use or not (is_own or node in new.cluster.master_nodes):
            yield block(Check.MEMBERS, name, f"the Node {printable(node)} does not belong to a lost master", remedy)
    for node in sorted(new.cluster.master_nodes.keys() - {*new.old_nodes, *(host.node for host in inventory.hosts)}):
        what = f"the Node {printable(node)} does not match any host in the inventory, and will be kept"
        yield warn(Check.OLD_MEMBERS, "", what, "if it is permanently lost, remove it with --gone")
    for unknown in sorted(set(new.gone) - {*new.old_members, *new.old_members.values(), *new.old_nodes}):
        yield warn(Check.OLD_MEMBERS, "", f"no member or Node is named {printable(unknown)}", "check --gone")


def _check_quorum(new: Replacement, inventory: Inventory, peers: Mapping[str, HostFacts]) -> Iterator[Finding]:
    if unexplained := unexplained_members(new, inventory):
        what = printable(f"etcd lists {join_names(unexplained)}, which is down and not in the inventory")
        yield block(Check.UNKNOWN_MEMBER, "", what, "if it is permanently lost, remove it with --gone")
        return
    remaining = {name: _without_old_members(facts, new) for name, facts in peers.items()}
    membership = Membership(inventory, {**remaining, new.host.name: new.expected_facts})
    yield from check_join(membership, new.host.name, aided=False)
    if len(peers) == 1 and not new.cluster.adds_learner:
        yield block(
            Check.JOIN_VOTES,
            "",
            "kubeadm adds the second member as a voter: etcd loses its quorum until that member starts successfully",
            "from 1.27 on, enable the feature gate EtcdLearnerMode in kubeadm-config; "
            "otherwise take a backup, and add --override join-votes",
            can_override=True,
        )


def _without_old_members(facts: HostFacts, new: Replacement) -> HostFacts:
    live = facts.member.live
    assert live is not None
    members = {key: urls for key, urls in live.members.items() if key not in new.old_members}
    return replace(facts, member=replace(facts.member, live=replace(live, members=members)))


def _check_address(new: Replacement) -> Iterator[Finding]:
    name = new.host.name
    sponsor = new.sponsor.host
    remedy = "in the inventory, set `advertise_address:` to the IP address at which the other masters reach it"
    if choose_address(new.host, new.facts, new.sponsor, new.routes) is None:
        yield block(Check.PEERS, name, f"its address is unknown: it has no route to etcd on {sponsor}", remedy)
    elif new.address not in new.facts.machine.own_addresses:
        yield block(Check.PEERS, name, f"{new.address} is not one of its IP addresses", remedy)
    elif unrouted := [address for address in bound_addresses(new.sponsor)[1:] if address not in new.routes]:
        what = f"it has no route to {join_names(unrouted)}, which the settings of {sponsor} use"
        yield block(Check.PEERS, name, what, "give it an address in that network, and install iproute2")


def _check_disk(new: Replacement, peers: Mapping[str, HostFacts]) -> Iterator[Finding]:
    if new.machine.data_disk is None:
        what = f"the disk for {printable(new.etcd.data)} is not mounted"
        yield block(Check.DATA_VOLUME, new.host.name, what, "mount it, or correct /etc/fstab")
    # Like an agent, kubeadm needs no copy of etcd's binary, and keeps no old data.
    yield from check_join_disk_space(new.host, {**peers, new.host.name: new.expected_facts}, aided=True)


def _check_endpoint(new: Replacement) -> Iterator[Finding]:
    endpoint = new.cluster.endpoint
    change = (
        "set a new controlPlaneEndpoint in kubeadm-config, cluster-info, the API servers' certificates and kubeconfigs"
    )
    if not endpoint:
        yield block(Check.API_ENDPOINT, "", "kubeadm cannot add a master to a cluster without an endpoint", change)
        return
    dead = {new.address, *map(url_host, new.old_members.values())}
    for name, machine, report in ((new.host.name, new.machine, block), (new.sponsor.host, new.sponsor_machine, warn)):
        if machine.reaches_endpoint:
            continue
        what = f"the control plane's endpoint {endpoint} does not respond"
        if own := sorted(machine.endpoint_addresses & dead):
            what += f": {printable(own[0])} was the dead machine's own address"
        remedy = f"point it to {new.sponsor.host} (DNS, hosts file, load balancer or forwarding), or {change}"
        yield report(Check.API_ENDPOINT, name, what, remedy)


def _check_packages(new: Replacement) -> Iterator[Finding]:
    name = new.host.name
    wanted = new.cluster.minor
    if wanted < OLDEST_MINOR:
        yield block(
            Check.TOOLS, name, f"kubeadm 1.{wanted} is too old to be run by `join`", "run `kubeadm join` yourself"
        )
    yield from check_programs(name, new.machine, wanted, "kubeadm", "kubelet")
    if new.machine.minors.get("kubeadm") == wanted and not new.machine.was_checked:
        what = "whether kubeadm accepts the machine: its checks did not start"
        yield unchecked(Check.KUBEADM_PREFLIGHT, name, what, "the run will retry them before it changes the cluster")
    for check, text in new.machine.objections.items():
        what = printable(f"kubeadm preflight error ({check}): {text}")
        if check in new.sponsor_machine.objections and not check.startswith("Port-"):
            yield warn(
                Check.KUBEADM_PREFLIGHT, name, what, f"ignored, because {new.sponsor.host} runs with the same fault"
            )
        else:
            remedy = "correct that; otherwise: --override kubeadm-preflight"
            yield block(Check.KUBEADM_PREFLIGHT, name, what, remedy, can_override=True)


def check_programs(name: str, machine: KubeadmMachine, wanted: int, *programs: str) -> Iterator[Finding]:
    for program in programs:
        minor = machine.minors.get(program)
        if minor != wanted:
            what = f"{program} is version 1.{minor}" if minor else f"{program} is not installed"
            yield block(Check.TOOLS, name, what, f"install the cluster's version, 1.{wanted}")


def _check_files(new: Replacement) -> Iterator[Finding]:
    name = new.host.name
    sponsor = new.sponsor.host
    present = new.machine.paths
    model = new.sponsor_machine.paths
    shared = new.cluster.shared_paths
    generated = generated_paths(new.cluster.pki, new.etcd.member_path)
    foreign = [path for path in shared if path in present and present[path] != model.get(path)]
    if leftovers := [*(path for path in generated if path in present), *foreign]:
        what = printable(f"it has files of an earlier installation: {', '.join(leftovers)}")
        yield block(Check.NOT_EMPTY, name, what, "move them away, or restore its manifests")
    if absent := [path for path in shared if path not in model]:
        what = printable(f"kubeadm cannot issue certificates without {join_names(absent)}")
        yield block(Check.MISSING_FILE, sponsor, what, "with an external CA, run `kubeadm join` yourself")
    needed = needed_paths(new.sponsor)
    extras = sorted(needed.keys() - {*shared, *generated, *_created_with_encryption(new)})
    if missing := [f"{path} ({needed[path]})" for path in extras if path not in present]:
        what = printable(f"kubeadm does not create files that the control plane needs: {', '.join(missing)}")
        yield block(Check.MISSING_FILE, name, what, f"copy them from {sponsor}", can_override=True)


def _created_with_encryption(new: Replacement) -> list[str]:
    """Return the copied file and its directories, one of which the API server mounts."""
    if new.copied_encryption is None:
        return []
    return [new.copied_encryption, *parent_directories(new.copied_encryption)]


def _check_manifests(new: Replacement) -> Iterator[Finding]:
    """Report the sponsor's static pods that are not part of the control plane."""
    name = new.host.name
    sponsor = new.sponsor.host
    present = {pod.file for pod in new.facts.pods}
    for pod in new.sponsor.pods:
        if not pod.component and pod.file not in present:
            what = f"kubeadm does not create {printable(pod.path)}, which {sponsor} runs"
            yield warn(Check.STATIC_POD_MISSING, name, what, "if every master needs it, copy and adapt it")

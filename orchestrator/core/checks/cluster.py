"""Checks of the cluster as a whole: its Nodes, its lost masters and its peer addresses."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from copy import replace

from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.network import (
    is_address,
    is_loopback,
    needs_resolving,
    peer_address,
    peer_addresses,
    url_host,
)
from orchestrator.core.inventory.inventory import UNCONTACTED_ROLES, Host, Inventory, Role
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, on_hosts, unchecked, warn
from orchestrator.core.model.outcome import Failure, Output
from orchestrator.core.text import agree, bracketed, join_names, pluralize, shell_line

NOT_RESTARTED = "a restore would not restart them"


def check_unlisted_nodes(
    inventory: Inventory,
    nodes: Collection[str] | None,
    unseen: Collection[str],
    new_file: str,
    snapshot: str = "",
    *,
    effect: str = NOT_RESTARTED,
) -> Iterator[Finding]:
    """Warn about Nodes that the inventory lacks.

    ``nodes`` is None if they could not be read. ``snapshot`` is their source, if etcd's data does not have them.
    """
    hosts = [host for host in inventory.hosts if host.role is not Role.BASTION]
    if nodes is None:
        if not any(host.role in (Role.WORKER, *UNCONTACTED_ROLES) for host in hosts):
            what = "whether the cluster has workers: the inventory has none, and the Nodes cannot be read"
            yield unchecked(Check.OTHER_NODES, "", what, "add --snapshot to compare it with a backup's Nodes")
        return
    unlisted = sorted(set(nodes) - {host.node for host in hosts} - set(inventory.gone))
    if not unlisted:
        return
    what = f"the inventory lacks these Nodes, so {effect}: {join_names(unlisted)}"
    unmatched = [host for host in hosts if host.name in unseen and host.node not in nodes]
    if names := [host.name for host in unmatched if host not in inventory.passed_over]:
        what += f" (unless {join_names(names)}, which did not respond, {agree(len(names), 'is', 'are')} among them)"
    if join_names(unlisted) != ", ".join(unlisted):
        what += "; `check --json` lists all"
    finding = warn(Check.OTHER_NODES, "", what, _advise_init(inventory, unseen, new_file, snapshot))
    yield replace(finding, nodes=tuple(unlisted))


def _advise_init(inventory: Inventory, unseen: Collection[str], new_file: str, snapshot: str) -> str:
    master = next((host for host in inventory.masters if host.name not in unseen), None)
    if master is None or master.jump or master.config not in (None, "none"):  # `init` has no options for these
        return "add the hosts that still exist to the inventory, or repeat `init` as you ran it before"
    login = bracketed(master.address)
    if master.user:
        login = f"{master.user}@{login}"
    if master.port:
        login += f":{master.port}"
    argv = ["orchestrator", "init", login, "--name", inventory.cluster, "-o", new_file]
    if master.key:
        argv += ["--key", master.key]
    if snapshot:
        argv += ["--snapshot", snapshot]
    return f"write a new inventory, and copy your settings into it: `{shell_line(argv)}`"


def stranger_finding(facts: HostFacts) -> Finding:
    reason = "it has no kubelet" if facts.kubelet.is_absent else "its kubelet trusts none of this cluster's CAs"
    remedy = "another machine may have got its address: correct or remove its entry in the inventory"
    return warn(Check.WORKER_SKIPPED, facts.host, f"skipped, because {reason}", remedy)


def reset_worker_finding(facts: HostFacts, distribution: str) -> Finding:
    what = "skipped, because its kubelet has no kubeconfig, as after `kubeadm reset`"
    if facts.kubelet.running_on:
        what += "; reboot it, because containers of its old pods still run"
    return warn(Check.WORKER_SKIPPED, facts.host, what, rejoin_advice(distribution))


def rejoin_advice(distribution: str) -> str:
    """Say how to join a worker that was reset. kubeadm refuses while a Node of that name is Ready."""
    if distribution != "kubeadm":
        return "to join it again, repeat its installation; or else remove it from the inventory"
    return (
        "to join it again once the API is up and its Node is not Ready, run "
        "`kubeadm token create --print-join-command` on a master, and the printed command on this worker; "
        "or else remove it from the inventory"
    )


def with_departed_workers(findings: Iterable[Finding], inventory: Inventory) -> Iterator[Finding]:
    """Replace what the checks have said about these workers, before it was known that their Nodes have left."""
    departed = [host.name for host in inventory.hosts_with_role(Role.DEPARTED)]
    yield from (finding for finding in findings if finding.host not in departed)
    if departed:
        what = "skipped, because it does not respond and its Node has left the cluster"
        yield on_hosts(warn(Check.WORKER_SKIPPED, "", what, "remove it from the inventory"), departed)


def missing_hook_finding(host: str, program: str) -> Finding:
    """Return the blocker for a volumes hook that cannot be executed.

    ``host`` is empty if the hook runs on the operator's laptop.
    """
    where = "on this host" if host else "on this laptop"
    return block(
        Check.VOLUMES_HOOK,
        host,
        f"{program} of `policies.volumes` is not an executable program {where}",
        "copy the program there and make it executable, or correct `policies.volumes`",
        can_override=True,
    )


def check_enough_masters(inventory: Inventory, method: RestoreMethod) -> Iterator[Finding]:
    """Block if the remaining masters cannot form a quorum of the restored cluster.

    In the aided strategy, the distribution's agent restores the data and keeps the lost masters in the member list, so
    a majority must remain. The manual strategy uses etcd's own tool and lists only the remaining masters, so one master
    is enough.
    """
    if not inventory.has_too_few_masters:
        return
    remaining = len(inventory.masters)
    lost = len(inventory.left_out)
    if remaining and method.strategy == "manual":
        return
    remedy = "use `restore --strategy manual`: its cluster has only the masters that remain, and one is enough"
    if not remaining:
        remedy = "set up a master again with an empty disk, and restore on it"
    masters = f"{remaining} of {pluralize(remaining + lost, 'master')} {agree(remaining, 'remains', 'remain')}"
    yield block(Check.LEFT_OUT, "", f"{masters}, which is not a quorum", remedy)


def check_left_out_masters(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Block if an excluded master is not really lost, because its member runs or its disk still has etcd data."""
    for host in inventory.left_out:
        facts = facts_by_host.get(host.name)
        if facts and (facts.member.live or facts.volume.members_on_disk):
            what = (
                "its member responds"
                if facts.member.live
                else f"it still has etcd data in {facts.volume.members_on_disk[0]}"
            )
            remedy = "restore on all masters, or remove that disk permanently"
            yield block(Check.LEFT_OUT, host.name, f"{what}: only a lost master can be excluded", remedy)
        elif facts and facts.member.config is None:
            what = "whether it still has etcd data: the host is reachable, but its etcd configuration cannot be read"
            yield unchecked(Check.LEFT_OUT, host.name, what, "make sure that etcd never starts on its disk again")


def check_unexamined_left_out(inventory: Inventory, failures: Mapping[str, Output]) -> Iterator[Finding]:
    """Report an excluded master that responds, but was not examined.

    A slow host is a blocker. A host that refuses the login or has another host key may be a replacement machine.
    """
    for host in inventory.left_out:
        output = failures.get(host.name)
        if output is None or output.failure is Failure.UNREACHABLE:
            continue
        what = f"whether it still has etcd data: it responds, but cannot be examined ({output.detail})"
        if output.failure is Failure.TIMEOUT:
            yield block(Check.LEFT_OUT, host.name, f"unknown {what}", "power it off, or add --host-timeout SECONDS")
        else:
            yield unchecked(Check.LEFT_OUT, host.name, what, "make sure that etcd never starts on its disk again")


def check_active_members(membership: Membership, active_ids: Collection[str] | None) -> Iterator[Finding]:
    """Warn about an excluded master whose member still talks to its peers, but not from the inventory's address.

    ``active_ids`` is None if no running member has listed its active peers.
    """
    ids = membership.view.ids if membership.view else {}
    for host in membership.inventory.left_out:
        key = membership.keys.get(host.name, "")
        facts = membership.facts.get(host.name)
        is_blocker = bool(facts and facts.member.live)
        if is_blocker or key not in ids:
            continue
        if active_ids is None:
            what = f"whether its etcd member {key} is active at a new address: etcd's metrics do not say"
            yield unchecked(Check.LEFT_OUT, host.name, what, "make sure that the machine is off")
        elif ids[key] in active_ids:
            what = f"its etcd member {key} is still active, perhaps at a new address: it would keep the old data"
            remedy = "correct its address in the inventory and restore it too, or power it off for good first"
            yield warn(Check.LEFT_OUT, host.name, what, remedy)


def presumed_lost_finding(host: str) -> Finding:
    what = "no response so far: the run will wait for it before changing anything, and stop if it has etcd data"
    return warn(Check.LEFT_OUT, host, what, "")


def check_peer_addresses(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Block if the name in a master's peer URL resolves to another host, or if the master's address is ambiguous."""
    masters = {host.name: host for host in inventory.masters}
    for name, facts in facts_by_host.items():
        peer = url_host(facts.member.config.peer_url) if name in masters and facts.member.config else ""
        candidates = peer_addresses(masters[name], facts) if peer and needs_resolving(peer) else ()
        if len(candidates) > 1:
            what = f"{peer} does not resolve, and other masters may reach this host at {' or '.join(candidates)}"
            yield block(Check.PEERS, name, what, f"add the right one to the hosts file on this host: `ADDRESS {peer}`")
    master_by_peer_name = {
        url_host(facts.member.config.peer_url): name
        for name, facts in facts_by_host.items()
        if name in masters and facts.member.config
    }
    for peer, name in master_by_peer_name.items():
        present = facts_by_host[name].machine.own_addresses
        if is_address(peer) and not is_loopback(peer) and present and peer not in {masters[name].address, *present}:
            remedy = "give it that address again, or change etcd's URLs and certificates to its new one"
            yield block(Check.PEERS, name, f"the host no longer has {peer}, which is its member's peer address", remedy)
    for resolver, facts in facts_by_host.items():
        for peer, addresses in facts.machine.resolves.items():
            owner = master_by_peer_name.get(peer)
            if owner is None or not addresses or is_address(peer):
                continue
            # The inventory's address may be that of a NAT gateway.
            own = {masters[owner].address, *facts_by_host[owner].machine.own_addresses}
            expected = {peer_address(masters[owner], facts_by_host[owner]), *(ip for ip in own if not is_loopback(ip))}
            if resolver == owner and any(is_loopback(address) for address in addresses):
                continue
            for other in master_by_peer_name.values():
                if other != owner and peer_address(masters[other], facts_by_host[other]) in addresses:
                    expected = set()  # the peer name resolves to another master
            if not expected & set(addresses):
                yield block(
                    Check.PEERS,
                    resolver,
                    f"{peer} resolves to {', '.join(addresses)}, which is not {owner}",
                    "correct DNS or the hosts file on this host",
                )


def check_client_ports(masters: Iterable[tuple[Host, HostFacts]]) -> Iterator[Finding]:
    """Warn about members that respond only on the peer port, which does not reveal whether there is a quorum."""
    for host, facts in masters:
        if facts.member.live and not facts.member.live.answers_clients:
            yield warn(
                Check.CLIENT_PORT,
                host.name,
                "its member responds to peers but not to clients: it has no quorum, or rejects our certificates",
                "make sure that the cluster is really down before you continue",
            )

"""Checks of the whole cluster: do the hosts match the inventory, and does the cluster need a restore."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from orchestrator.core.checks.options import Method
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import is_loopback, name_of, needs_resolving, peer_address, peer_addresses
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.model.finding import Finding, block, unchecked, warn


def policy(inventory: Inventory) -> Iterator[Finding]:
    """Blocks if the inventory leaves a decision open that only the operator can make."""
    if inventory.policies.volumes is None:
        yield block(
            "volumes-policy",
            "",
            "`policies.volumes` is not set: an etcd snapshot does not hold persistent volumes",
            "set `policies.volumes` in the inventory: pause (restore them while the run waits), none, or a hook",
        )


def hook_missing(host: str, program: str) -> Finding:
    """The finding for a hook of the volumes policy that cannot run. ``host`` is empty for the laptop."""
    where = "on this host" if host else "on this laptop"
    return block(
        "volumes-hook",
        host,
        f"{program} of `policies.volumes` is not an executable program {where}",
        "copy the program there and make it executable, or correct `policies.volumes`",
        can_override=True,
    )


def enough_masters(inventory: Inventory, method: Method) -> Iterator[Finding]:
    """Blocks if the remaining masters cannot be a quorum of the restored cluster. The vendor's agent keeps the lost
    ones in its list; the manual strategy lists the remaining masters alone, and one is enough."""
    left, gone = len(inventory.masters), len(inventory.left_out)
    if left and (left > gone or method.strategy == "manual"):
        return
    remedy = "restore with `--strategy manual`: its cluster has only the masters that remain, and one is enough"
    if not left:
        remedy = "set up a master again with an empty disk, and restore on it"
    yield block("left-out", "", f"{left} of {left + gone} masters remain, which is not a quorum", remedy)


def left_out(inventory: Inventory, views: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Blocks if a master that is left out is not lost."""
    for host in inventory.left_out:
        view = views.get(host.name)
        if view and (view.member.live or view.volume.members_on_disk):
            what = (
                "its member answers"
                if view.member.live
                else f"it still has etcd data in {view.volume.members_on_disk[0]}"
            )
            remedy = "restore on all masters, or remove that disk for good"
            yield block("left-out", host.name, f"{what}: only a lost master can be left out", remedy)
        elif view and view.member.config is None:
            what = "whether it still has etcd data: it answers, but etcd's configuration there cannot be read"
            yield unchecked("left-out", host.name, what, "make sure that its old data can never start again")


def addresses_fit(inventory: Inventory, views: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Blocks if a peer URL resolves to another host than the one that declares it, or to none that is known."""
    masters = {host.name: host for host in inventory.masters}
    for name, view in views.items():
        peer = name_of(view.member.config.peer_url) if name in masters and view.member.config else ""
        found = peer_addresses(masters[name], view) if peer and needs_resolving(peer) else ()
        if len(found) > 1:
            what = f"{peer} does not resolve, and other masters may reach this host at {' or '.join(found)}"
            yield block("peers", name, what, f"add the right one to the hosts file on this host: `ADDRESS {peer}`")
    claims = {
        name_of(view.member.config.peer_url): name
        for name, view in views.items()
        if name in masters and view.member.config
    }
    for asking, view in views.items():
        for peer, addresses in view.machine.resolves.items():
            owner = claims.get(peer)
            if owner is None or not addresses:
                continue
            own = {masters[owner].address, *views[owner].machine.own_addresses}  # the first may be a gateway's
            right = {peer_address(masters[owner], views[owner]), *(it for it in own if not is_loopback(it))}
            if asking == owner and any(is_loopback(address) for address in addresses):
                continue
            for other in claims.values():
                if other != owner and peer_address(masters[other], views[other]) in addresses:
                    right = set()  # it resolves to another master
            if not right & set(addresses):
                yield block(
                    "peers",
                    asking,
                    f"{peer} resolves to {', '.join(addresses)}, which is not {owner}",
                    "correct DNS or the hosts file on this host",
                )


def clients_answered(masters: Iterable[tuple[Host, HostFacts]]) -> Iterator[Finding]:
    """Findings for members that answer on the peer port only: they do not show whether there is a quorum."""
    for host, view in masters:
        if view.member.live and not view.member.live.answers_clients:
            yield warn(
                "client-port",
                host.name,
                "its member answers peers but not clients: it has no quorum, or refuses our certificates",
                "make sure that the cluster is really down before you continue",
            )

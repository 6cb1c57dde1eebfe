"""In which phases of a restore a quorum may go on without a late master. Pure; `core.runs.late` carries it out.

Only the manual strategy allows it: its cluster has a new id, so an old member can never join.

From phase start on it is always safe. Every master has the restored data, and nothing of its old control plane is
alive: it can only stay down or join the others.

Earlier, its old etcd and its old API server may live on. They do no harm if the master is self-contained: the old etcd
has no quorum, so it takes no write; the old API server knows no other etcd, and the old controllers no other API
server. It fails /readyz, but still answers reads from its cache. On any other master, old caches would meet the
restored data, and old controllers would write there: then all wait until the barrier of commit has seen them dead.
"""

from __future__ import annotations

from collections.abc import Sequence

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import is_loopback, name_of, port_of
from orchestrator.core.hosts.static_pods import CONTROLLERS, Part
from orchestrator.core.inventory.declared import LateMaster
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.plan import Phase
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import Master
from orchestrator.core.runs.late import balancer_advice

_STARTING = (PhaseName.START, PhaseName.API)
_STOPPING = (PhaseName.STOP, PhaseName.DOWN, PhaseName.KEEP, PhaseName.COMMIT)


def mark_by_quorum(
    phases: Sequence[Phase], inventory: Inventory, masters: Sequence[Master], *, bumps: bool
) -> tuple[Phase, ...]:
    """The phases of a manual restore, with a mark on each that a quorum may go through without a late master.

    Without a revision bump, a client that has read from an old API server would never list again. Persistent volumes
    are put back while all masters are down: nobody can do that later for one of them.
    """
    has_volumes = any(phase.steps for phase in phases if phase.name is PhaseName.VOLUMES)
    is_early = bumps and not has_volumes and _are_self_contained(inventory, masters)
    names = (*_STOPPING, *_STARTING) if is_early else _STARTING
    marked = [phase.model_copy(update={"by_quorum": phase.name in names}) for phase in phases]
    if inventory.policies.late_master is LateMaster.WAIT:
        return tuple(marked)
    note = f"from here on, a quorum goes on without a late master, and `resume` restores it; {balancer_advice(marked)}"
    return tuple(phase.model_copy(update={"note": note}) if phase.name is names[0] else phase for phase in marked)


def _are_self_contained(inventory: Inventory, masters: Sequence[Master]) -> bool:
    """If the old cluster has the same members as the restored one, late masters are a minority of it, too."""
    restored = {url for master in masters for url in master.etcd.peer_urls.split(",")}
    old = [live.members.values() for master in masters if (live := master.view.member.live)]
    return (
        not inventory.api_hosts
        and not inventory.left_out
        and all({url for urls in members for url in urls} == restored for members in old)
        and all(map(_is_self_contained, masters))
    )


def _is_self_contained(master: Master) -> bool:
    """Whether its API server is known to use only its member, and its controllers only its API server."""
    view, etcd = master.view, master.etcd
    member_address = "" if is_loopback(etcd.client_address) else etcd.client_address
    return _are_here(view.api.etcd_servers, member_address, port_of(etcd.client_url), view) and all(
        _are_here(_api_servers_of(part, view), view.api.address, view.api.port, view) for part in CONTROLLERS
    )


def _api_servers_of(part: Part, view: HostFacts) -> Sequence[str]:
    flags = dict(flag for pod in view.pods if pod.part is part for flag in pod.flags)
    if "master" in flags:  # it overrides the kubeconfig
        return [flags["master"]]
    return [url for path, url in view.needs.servers if path == flags.get("kubeconfig")]


def _are_here(urls: Sequence[str], bound: str, port: int, view: HostFacts) -> bool:
    """Whether there are URLs, and all lead to the server at that port of this host. If it is ``bound`` to one address,
    a proxy to other hosts may have the same port at another one."""

    def is_here(name: str) -> bool:
        addresses = ("127.0.0.1",) if name == "localhost" else view.machine.resolves.get(name) or (name,)
        return all(it == bound if bound else is_loopback(it) or it in view.machine.own_addresses for it in addresses)

    try:
        return bool(urls) and all(is_here(name_of(url)) and port_of(url) == port for url in urls)
    except ValueError:  # not a URL
        return False

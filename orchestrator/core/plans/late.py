"""In which phases of a restore a quorum may go on without a late master. Pure; `core.runs.late` carries it out.

Only the manual strategy allows it: its cluster has a new id, so an old member can never join.

From phase start on it is always safe. Every master has the restored data, and nothing of its old control plane is
alive: it can only stay down or join the others.

Earlier, its old etcd and its old API server may live on. They do no harm if the master is self-contained: the old etcd
has no quorum, so it takes no write, and the old API server knows no other etcd. It fails /readyz, but still answers
reads from its cache. An old API server that knows other members would serve that cache on the restored data, and let
its controllers write there: then all wait until the barrier of commit has seen it dead.
"""

from __future__ import annotations

from collections.abc import Sequence

from orchestrator.core.hosts.network import is_loopback, name_of, port_of
from orchestrator.core.inventory.declared import LateMaster
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.plan import Phase
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import Master
from orchestrator.core.runs.late import balancer_advice

_STARTING = (PhaseName.START, PhaseName.API)
_STOPPING = (PhaseName.STOP, PhaseName.DOWN, PhaseName.KEEP, PhaseName.COMMIT)


def by_quorum(phases: Sequence[Phase], inventory: Inventory, masters: Sequence[Master]) -> tuple[Phase, ...]:
    """The phases of a manual restore, with a mark on each that a quorum may go through without a late master.

    Persistent volumes are put back while all masters are down: nobody can do that later for one of them.
    """
    has_volumes = any(phase.steps for phase in phases if phase.name is PhaseName.VOLUMES)
    names = (*_STOPPING, *_STARTING) if are_self_contained(inventory, masters) and not has_volumes else _STARTING
    marked = [phase.model_copy(update={"by_quorum": phase.name in names}) for phase in phases]
    if inventory.policies.late_master is LateMaster.WAIT:
        return tuple(marked)
    note = f"from here on, a quorum goes on without a late master, and `resume` restores it; {balancer_advice(marked)}"
    return tuple(phase.model_copy(update={"note": note}) if phase.name is names[0] else phase for phase in marked)


def are_self_contained(inventory: Inventory, masters: Sequence[Master]) -> bool:
    """Whether each API server uses the member on its own host alone, and the old cluster has no other members than the
    restored one: then a minority of these masters is a minority of the old cluster, too."""
    restored = {master.etcd.peer_url for master in masters}
    old = [live.members.values() for master in masters if (live := master.view.member.live)]
    return (
        inventory.stopped == inventory.masters
        and not inventory.left_out
        and all({url for urls in members for url in urls} == restored for members in old)
        and all(map(_uses_own_member, masters))
    )


def _uses_own_member(master: Master) -> bool:
    """A proxy on the same host may lead to all members, but has a port of its own."""
    machine, urls = master.view.machine, master.view.api.etcd_servers

    def is_here(name: str) -> bool:
        addresses = machine.resolves.get(name) or (name,)
        return name == "localhost" or all(is_loopback(it) or it in machine.own_addresses for it in addresses)

    return bool(urls) and all(is_here(name_of(url)) and port_of(url) == port_of(master.etcd.client_url) for url in urls)

"""Selection of the restore phases in which a quorum may continue without a late master.

`resume` restores the late master afterwards. `core.runs.late` applies this selection while a plan is executed.

Only the manual strategy, which restores with etcd's own tool, allows late masters. It gives the restored cluster a new
id, so an old member can never join that cluster.

From the start phase on, continuing is always safe. Every master has the restored data, and none of its old control
plane is running, so a late master can only stay down or join the others.

Before the start phase, a late master's old etcd and old API server may still be running. They are harmless if the
master is self-contained, which means that its API server uses only the local etcd, and its controllers use only the
local API server. The old etcd has no quorum, so it accepts no writes. The old API server fails /readyz, although it
still serves reads from its cache. If a master is not self-contained, its old caches would mix with the restored data,
and its old controllers would write to the restored cluster. In that case, the restore waits for all masters until the
final check of the commit phase, which puts the restored data in place, has confirmed that those processes are gone.
"""

from collections.abc import Sequence
from copy import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CONTROLLERS, ControlPlaneComponent
from orchestrator.core.hosts.network import are_local, uses_only_own_member
from orchestrator.core.inventory.declared import LateMaster
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.plan import Phase
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import Master
from orchestrator.core.runs.late import balancer_advice

_START_PHASES = (PhaseName.START, PhaseName.API)
_STOP_TO_COMMIT_PHASES = (PhaseName.STOP, PhaseName.DOWN, PhaseName.KEEP, PhaseName.COMMIT)


def mark_quorum_phases(
    phases: Sequence[Phase],
    inventory: Inventory,
    masters: Sequence[Master],
    *,
    has_bump: bool,
    swaps_manifests: bool = False,
) -> tuple[Phase, ...]:
    """Return the phases of the manual strategy, with ``by_quorum`` set on those that may run without a late master.

    The phases from stop to commit allow a late master only if all of these conditions are met:

    - All masters are self-contained.
    - The restore bumps etcd's revision (``has_bump``). Without a bump, a client that has read from an old API server
      would never relist.
    - The restore leaves the persistent volumes alone. They are restored while all masters are down, which cannot be
      repeated later for one master.
    - The manifests are not replaced. Otherwise the facts describe what will run, and not what a late master still runs.
    """
    has_volumes = any(phase.steps for phase in phases if phase.name is PhaseName.VOLUMES)
    changes_only_etcd = not has_volumes and not swaps_manifests
    can_start_early = has_bump and changes_only_etcd and _are_self_contained(inventory, masters)
    names = (*_STOP_TO_COMMIT_PHASES, *_START_PHASES) if can_start_early else _START_PHASES
    marked = [replace(phase, by_quorum=phase.name in names) for phase in phases]
    if inventory.policies.late_master is LateMaster.WAIT:
        return tuple(marked)
    note = (
        "from here on, a quorum can continue without a late master, and `resume` restores it later; "
        f"{balancer_advice(marked)}"
    )
    return tuple(replace(phase, note=note) if phase.name is names[0] else phase for phase in marked)


def _are_self_contained(inventory: Inventory, masters: Sequence[Master]) -> bool:
    """Return whether every master is self-contained, and the old cluster has the same members as the restored one.

    With the same members, the late masters are also a minority of the old cluster.
    """
    if inventory.api_hosts or inventory.left_out:
        return False
    restored_urls = {*master.etcd.peer_urls.split(",") for master in masters}
    for master in masters:
        if live := master.facts.member.live:
            old_urls = {*urls for urls in live.members.values()}
            if old_urls != restored_urls:
                return False
    return all(map(_is_self_contained, masters))


def _is_self_contained(master: Master) -> bool:
    """Return whether the master's API server uses only the local etcd, and its controllers use only that API server."""
    facts = master.facts
    return uses_only_own_member(facts) and all(
        are_local(_api_server_urls(component, facts), facts.api.address, facts.api.port, facts)
        for component in CONTROLLERS
    )


def _api_server_urls(component: ControlPlaneComponent, facts: HostFacts) -> Sequence[str]:
    flags = facts.pod_flags(component)
    if "master" in flags:  # --master overrides the kubeconfig
        return [flags["master"]]
    return [url for path, url in facts.needs.servers if path == flags.get("kubeconfig")]

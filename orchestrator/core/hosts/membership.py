"""Find the cluster among the running members, and match etcd's list of its members to the inventory.

The checks, the diagnosis and the guards of `join`, `backup` and `salvage` use ``Membership`` to identify the cluster.

A cluster id alone does not tell clusters apart: `--force-new-cluster` keeps it, and so does a restore or an empty start
of the member that founded the cluster.
"""

import ipaddress
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property

from orchestrator.core.hosts.host_facts import HostFacts, LiveMember
from orchestrator.core.hosts.network import is_address, is_loopback, url_host
from orchestrator.core.inventory.inventory import Host, Inventory, Role

Groups = tuple[tuple[str, ...], ...]
"""The names of masters, by the cluster whose data they have."""


@dataclass(frozen=True, slots=True)
class Side:
    """Masters whose running members form one cluster, with the best informed one's view. A split brain has several."""

    view: LiveMember
    masters: dict[str, HostFacts]

    @property
    def serving(self) -> dict[str, HostFacts]:
        return {name: facts for name, facts in self.masters.items() if facts.member.has_quorum}

    @property
    def serving_views(self) -> list[LiveMember]:
        return [facts.member.live for facts in self.serving.values() if facts.member.live]

    def includes(self, facts: HostFacts, live: LiveMember) -> bool:
        """Return whether this side and a running member list each other."""
        if live.cluster_id != self.view.cluster_id or not facts.member.key_in(self.view):
            return False
        return any(fellow.member.key_in(live) for fellow in self.masters.values())

    def supersedes(self, others: Collection[HostFacts]) -> bool:
        """Return whether this side runs on a restore that has left the ``others`` behind."""
        restored_to = max(facts.markers.bumped_to for facts in self.masters.values())
        if not restored_to:
            return self._has_later_run(others)
        # A master that joined after the restore has no record of it, but has its revision.
        reached = (max(facts.markers.bumped_to, facts.member.revision) for facts in others)
        return self.view.revision >= restored_to > max(reached, default=0)

    def _has_later_run(self, others: Collection[HostFacts]) -> bool:
        """Recognize a restore that has not raised the revision, by its run and its new cluster id."""
        if any(facts.member.cluster_id == self.view.cluster_id for facts in others):
            return False
        return _last_run(self.serving.values()) > _last_run(others)


@dataclass(frozen=True)
class Membership:
    """Which masters belong to the cluster."""

    inventory: Inventory
    facts: Mapping[str, HostFacts]

    @cached_property
    def hosts(self) -> list[Host]:
        """The masters, with those that the operator has excluded."""
        return [host for host in self.inventory.hosts if host.role in (Role.MASTER, Role.LEFT_OUT)]

    @cached_property
    def masters(self) -> dict[str, HostFacts]:
        return {host.name: self.facts[host.name] for host in self.hosts if host.name in self.facts}

    @cached_property
    def sides(self) -> list[Side]:
        """The cluster comes first. Empty if no member responds."""
        return sorted(_group_by_side(self.configured), key=self._weight, reverse=True)

    @property
    def view(self) -> LiveMember | None:
        return self.sides[0].view if self.sides else None

    @property
    def serving(self) -> dict[str, HostFacts]:
        """The masters in the cluster's working quorum."""
        return self.sides[0].serving if self.sides else {}

    @property
    def outsiders(self) -> list[str]:
        """The masters whose members run as another cluster."""
        return [*side.masters for side in self.sides[1:]]

    @property
    def started_anew(self) -> list[str]:
        """The masters that are confirmed to run a new, empty cluster. They do not belong to any side."""
        return [name for name, facts in self.masters.items() if facts.member.started_new_cluster]

    @property
    def down(self) -> list[str]:
        """The masters whose members are configured, but do not respond."""
        silent = [name for name in self.configured if not self.facts[name].member.live]
        return [name for name in silent if name not in self.started_anew]

    @property
    def dropped(self) -> list[str]:
        """The masters that are down, and have the data of a member that the cluster does not list."""
        if self.view is None:
            return []
        unlisted = (name for name in self.down if name not in self.keys)
        return [name for name in unlisted if self.facts[name].volume.members_on_disk]

    @cached_property
    def keys(self) -> dict[str, str]:
        """The ``member_key`` in the cluster's list, by host. A member without a host stands for itself."""
        if self.view is None:
            return {}
        matched = self.match(self.view)
        return matched | {key: key for key in self.view.members if key not in matched.values()}

    @property
    def peer_urls(self) -> dict[str, str]:
        """The URL at which the others look for each member."""
        if self.view:
            return {host: url for host, key in self.keys.items() for url in self.view.members[key][:1]}
        return {name: facts.member.config.peer_url for name, facts in self.masters.items() if facts.member.config}

    @property
    def on_loopback(self) -> list[str]:
        """The masters that serve alone at the default peer URL of `snapshot restore`, where no other can reach them."""
        if len(self.keys) > 1 or len(self.hosts) == 1:
            return []
        return [name for name in self.serving if _is_unreachable_at(self.facts[name], self.peer_urls.get(name, ""))]

    @property
    def moved(self) -> list[str]:
        """The masters that the cluster lists at an address which they no longer have."""
        members = self.sides[0].masters if self.sides else {}
        return [name for name, facts in members.items() if has_moved(facts)]

    @property
    def database_bytes(self) -> int:
        """The size of all masters' databases together."""
        return sum(facts.volume.database_bytes for facts in self.masters.values())

    def groups(self, damaged: Collection[str] = ()) -> Groups:
        """Return the masters of each side, and then the dropped ones whose data is not ``damaged``."""
        groups = [tuple(side.masters) for side in self.sides]
        groups.append(tuple(name for name in self.dropped if name not in damaged))
        return tuple(filter(None, groups))

    def split_sides(self, damaged: Collection[str] = ()) -> Groups:
        """Return the groups, unless the first one is clearly the cluster that is meant."""
        groups = self.groups(damaged)
        others = [self.facts[name] for group in groups[1:] for name in group]
        if not others or self.sides[0].supersedes(others):
            return ()
        return () if self._has_clear_majority() else groups

    @property
    def may_hide_quorum(self) -> bool:
        """Whether a majority of some cluster's members respond to their peers, while none responds to our clients."""
        for side in self.sides:
            views = [self.facts[name].member.live for name in side.masters]
            is_majority = 2 * len(views) > len(side.view.members)
            answers_clients = any(live and live.answers_clients for live in views)
            if is_majority and not answers_clients:
                return True
        return False

    def working_side(self, without: str = "") -> Side | None:
        """Return the cluster. In a split brain, return the only healthy side with masters outside ``without``."""
        if len(self.sides) == 1 or not self.split_sides():
            return next(iter(self.sides), None)
        serving = [side for side in self.sides if side.serving.keys() - {without}]
        return serving[0] if len(serving) == 1 else None

    def match(self, view: LiveMember) -> dict[str, str]:
        """Return the key under which a member's list has each host."""
        hosts_by_key: dict[str, str] = {}
        for name, facts in self.configured.items():
            if key := facts.member.key_in(view):
                hosts_by_key.setdefault(key, name)
        silent = []
        for host in self.unconfigured:
            free = (key for key in view.members if key not in hosts_by_key)
            known = [key for key in free if self.is_known_as(host, key, view)]
            if known:
                hosts_by_key[known[0]] = host.name
            elif host.name not in self.facts:
                silent.append(host.name)
        # Behind a NAT gateway, an unreachable host shares no name with its member. Then only counts can be compared.
        free = (key for key in view.members if key not in hosts_by_key)
        unclaimed = [key for key in free if not self.is_gone(key, view)]
        if len(unclaimed) == len(silent):
            hosts_by_key.update(zip(unclaimed, silent, strict=True))
        return {name: key for key, name in hosts_by_key.items()}

    @cached_property
    def copied_from(self) -> dict[str, str]:
        """For each master whose settings have another master's peer URL, that other master."""
        urls = {name: facts.member.config.peer_url for name, facts in self.masters.items() if facts.member.config}
        owners = {url: name for name, url in urls.items() if _has_peer_address(self.facts[name], url)}
        borrowed = {name: url for name, url in urls.items() if not _has_peer_address(self.facts[name], url)}
        return {name: owners[url] for name, url in borrowed.items() if url in owners}

    @cached_property
    def configured(self) -> dict[str, HostFacts]:
        """The masters with settings of their own. What a master with copied ones reports may be the other's member."""
        own = (facts for name, facts in self.masters.items() if name not in self.copied_from)
        return {facts.host: facts for facts in own if facts.member.config}

    @property
    def unconfigured(self) -> list[Host]:
        """The masters that are unreachable or have no settings of their own, so their member is unknown."""
        return [host for host in self.hosts if host.name not in self.configured]

    def is_gone(self, key: str, view: LiveMember) -> bool:
        return not {key, *view.members[key]}.isdisjoint(self.inventory.gone)

    def is_known_as(self, host: Host, key: str, view: LiveMember) -> bool:
        names = {key}
        for name in map(url_host, view.members[key]):
            names.add(name)
            for facts in self.facts.values():
                names.update(facts.machine.resolves.get(name, ()))
        return not names.isdisjoint((host.name, host.node, host.address))

    def is_majority(self, names: Collection[str]) -> bool:
        return self.inventory.is_majority(len(names))

    def _weight(self, side: Side) -> tuple[bool, bool, int, int]:
        serves_on_most = side.view.has_quorum and self.is_majority(side.masters)
        running = (facts for facts in self.masters.values() if facts.member.live)
        others = [facts for facts in running if facts.host not in side.masters]
        return serves_on_most, side.supersedes(others), len(side.view.members), len(side.masters)

    def _has_clear_majority(self) -> bool:
        own, *others = self.sides
        # Masters that a restore has excluded can start again, and form the old cluster again.
        if any(side.supersedes(own.masters.values()) for side in others):
            return False
        # Most masters may have been reinstalled, while the rest has the data.
        if own.view.lacks_kube_system or any(facts.member.is_disputed for facts in own.masters.values()):
            return False
        if any(side.serving for side in others):
            # A side that has a quorum while the cluster does not has the only new writes.
            return bool(own.serving) and self.is_majority(own.masters)
        return self.is_majority(own.view.members if own.serving else own.masters)


def has_moved(facts: HostFacts) -> bool:
    """Return whether a running member's settings have a new peer URL, and the host lacks the listed address.

    Neither shows that alone. A listed name may lead to the new address, and a NAT gateway's address is on no interface.
    """
    etcd = facts.member.config
    live = facts.member.live
    if etcd is None or live is None or not facts.machine.own_addresses:
        return False
    listed = live.members.get(facts.member.key_in(live) or "", ())
    addresses = set(map(url_host, listed))
    configured = set(map(url_host, etcd.peer_urls.split(",")))
    if not addresses or not addresses.isdisjoint(configured):
        return False
    own = set(map(ipaddress.ip_address, facts.machine.own_addresses))
    external = [address for address in filter(is_address, addresses) if not is_loopback(address)]
    return len(external) == len(addresses) and own.isdisjoint(map(ipaddress.ip_address, external))


def _group_by_side(masters: Mapping[str, HostFacts]) -> list[Side]:
    """Group the members, the serving ones first: one without a quorum may have missed a change of the list."""
    sides: list[Side] = []
    for name, facts in sorted(masters.items(), key=lambda item: not item[1].member.has_quorum):
        if (live := facts.member.live) is None:
            continue
        own = next((side for side in sides if side.includes(facts, live)), None)
        if own:
            own.masters[name] = facts
        else:
            sides.append(Side(live, {name: facts}))
    return sides


def _last_run(masters: Iterable[HostFacts]) -> str:
    """Return the greatest id of a run, because each starts with its time."""
    return max((run for facts in masters for run in facts.markers.attempts), default="")


def _has_peer_address(facts: HostFacts, url: str) -> bool:
    name = url_host(url)
    return not facts.machine.own_addresses.isdisjoint((name, *facts.machine.resolves.get(name, ())))


def _is_unreachable_at(facts: HostFacts, url: str) -> bool:
    if facts.member.config is None or url in facts.member.config.peer_urls.split(","):
        return False
    return url_host(url) == "localhost" or is_loopback(url_host(url))

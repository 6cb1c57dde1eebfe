"""Find the cluster among the running members, and match etcd's list of its members to the inventory.

A cluster id alone does not tell clusters apart: `--force-new-cluster` keeps it, and so does a restore or an empty start
of the member that founded the cluster.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from orchestrator.core.diagnosis.clues import Clues
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember
from orchestrator.core.hosts.network import url_host
from orchestrator.core.inventory.inventory import Host


@dataclass(frozen=True, slots=True)
class Side:
    """The masters whose running members belong together, and what the best informed one reports."""

    view: LiveMember
    hosts: list[str]


@dataclass(frozen=True, slots=True)
class Roster:
    """Who belongs to the cluster.

    Attributes:
        sides: The cluster comes first. Empty if no member responds.
        keys: The ``member_key`` in the cluster's list, by host. A member without a host stands for itself.
    """

    sides: list[Side]
    keys: Mapping[str, str]

    @property
    def view(self) -> LiveMember | None:
        return self.sides[0].view if self.sides else None

    @property
    def outsiders(self) -> list[str]:
        return [host for side in self.sides[1:] for host in side.hosts]

    def serving(self, clues: Clues) -> dict[str, HostFacts]:
        hosts = self.sides[0].hosts if self.sides else []
        return {name: facts for name, facts in clues.masters.items() if name in hosts and facts.member.has_quorum}

    def peer_urls(self, clues: Clues) -> dict[str, str]:
        """Return the URL at which the others look for each member."""
        if self.view:
            return {host: url for host, key in self.keys.items() for url in self.view.members[key][:1]}
        return {name: facts.member.config.peer_url for name, facts in clues.masters.items() if facts.member.config}


def read_roster(clues: Clues) -> Roster:
    """Take for the cluster the side that serves on most masters, or else the one that lists the most members."""

    def weight(side: Side) -> tuple[bool, int, int]:
        is_majority = side.view.has_quorum and 2 * len(side.hosts) > len(clues.master_hosts)
        return is_majority, len(side.view.members), len(side.hosts)

    sides = sorted(_sides(clues.masters), key=weight, reverse=True)
    return Roster(sides, dict(_match(sides[0].view, clues)) if sides else {})


def _sides(masters: Mapping[str, HostFacts]) -> list[Side]:
    """Group the members, the serving ones first: one without a quorum may have missed a change of the list."""
    sides: list[Side] = []
    for name, facts in sorted(masters.items(), key=lambda item: (not item[1].member.has_quorum, item[0])):
        if (live := facts.member.live) is None:
            continue
        for side in sides:
            know_each_other = _key_of(facts, side.view) and any(_key_of(masters[host], live) for host in side.hosts)
            if live.cluster_id == side.view.cluster_id and know_each_other:
                side.hosts.append(name)
                break
        else:
            sides.append(Side(live, [name]))
    return sides


def _key_of(facts: HostFacts, view: LiveMember) -> str:
    etcd = facts.member.config
    if etcd is None:
        return ""
    by_url = (key for key, urls in view.members.items() if etcd.peer_url in urls)
    return next(by_url, etcd.member if etcd.member in view.members else "")


def _match(view: LiveMember, clues: Clues) -> Iterator[tuple[str, str]]:
    free = dict(view.members)
    unmatched: list[str] = []
    configured = {name: facts for name, facts in clues.masters.items() if facts.member.config}
    for host in sorted(clues.master_hosts, key=lambda host: host.name not in configured):
        if host.name in configured:
            key = _key_of(configured[host.name], view)
        else:
            key = next((key for key, urls in free.items() if _is_known_as(host, key, urls, clues)), "")
        if free.pop(key, None) is not None:
            yield host.name, key
        elif host.name not in clues.facts:
            unmatched.append(host.name)
    # Behind a NAT gateway, a silent host shares no name with its member. Then only the numbers can be compared.
    unclaimed = [key for key in free if key not in clues.inventory.gone]
    if len(unclaimed) == len(unmatched):
        yield from zip(unmatched, unclaimed, strict=True)
        free = {key: urls for key, urls in free.items() if key not in unclaimed}
    yield from ((key, key) for key in free)


def _is_known_as(host: Host, key: str, urls: tuple[str, ...], clues: Clues) -> bool:
    names = {url_host(url) for url in urls}
    resolved = {
        address for facts in clues.facts.values() for name in names for address in facts.machine.resolves.get(name, ())
    }
    return not {host.name, host.node, host.address}.isdisjoint({key, *names, *resolved})

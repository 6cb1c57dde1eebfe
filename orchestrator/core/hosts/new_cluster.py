"""Detect members that have started a new, empty cluster of their own.

On an empty disk, etcd may start a new cluster, because the first master's configuration often lists only that master.
The new cluster is healthy and empty, while the real data is on the other masters. A differing cluster id does not prove
this, because every restore generates a new id. Instead, a query searches the other masters' databases for the UID of
the suspected member's kube-system namespace.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from orchestrator.core import timeouts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script

_UID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


@dataclass(frozen=True, slots=True)
class NewClusterSuspicion:
    """A suspicion that a member has started a new cluster, and the query that tests it.

    Attributes:
        other: A master that has data and is not known to be in the suspected member's cluster.
        query: The script to run on ``other``. It searches that master's database for the kube-system UID of ``host``.
    """

    host: str
    other: str
    query: Script


def suspect_new_clusters(facts_by_host: Mapping[str, HostFacts]) -> Iterator[NewClusterSuspicion]:
    """Yield the suspicions to test for each member whose cluster has fewer members than there are masters."""
    masters = {name: facts for name, facts in facts_by_host.items() if facts.member.config}
    for name, facts in masters.items():
        live = facts.member.live
        if live is None or len(live.members) >= len(masters) or not _UID.fullmatch(live.kube_system_uid or ""):
            continue
        for other, peer in masters.items():
            etcd = peer.member.config
            # The founder of a cluster gets the old cluster id again.
            is_fellow = etcd and peer.member.cluster_id == live.cluster_id and etcd.member in live.members
            if etcd and other != name and peer.volume.members_on_disk and not is_fellow:
                values = {"database": f"{etcd.member_path}/snap/db", "uid": str(live.kube_system_uid)}
                query = Script(file="observe/has_namespace.sh", values=values, timeout_s=timeouts.QUERY_S)
                yield NewClusterSuspicion(name, other, query)


def mark_new_clusters(facts_by_host: Mapping[str, HostFacts], hosts: Collection[str]) -> dict[str, HostFacts]:
    """Return the facts with ``started_new_cluster`` set for the masters in ``hosts``.

    The live state of these members is dropped, because it describes their new clusters, not the real cluster.
    """

    def mark(facts: HostFacts) -> HostFacts:
        return replace(facts, member=replace(facts.member, live=None, started_new_cluster=True))

    return {name: mark(facts) if name in hosts else facts for name, facts in facts_by_host.items()}

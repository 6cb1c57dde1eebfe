"""Detect members that have started a new, empty cluster of their own.

On an empty disk, etcd may start a new cluster, because the first master's configuration often lists only that master.
The new cluster is healthy and empty, while the real data is on the other masters. A differing cluster id does not prove
this, because every restore generates a new id. Instead, a query searches the other masters' databases for the UID of
the suspected member's kube-system namespace. If it is not there, there are two Kubernetes clusters, and the younger one
is the new one.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from orchestrator.core import timeouts
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.model.call import Script

NEW_CLUSTER_S = 3 * 86400
"""How long a cluster counts as new: a weekend. After that, the operator is taken to have meant it."""
_UID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


@dataclass(frozen=True, slots=True)
class NewClusterSuspicion:
    """A suspicion that a member has started a new cluster, and the query that tests it.

    Attributes:
        other: A master that has data and is not known to be in the suspected member's cluster.
        query: The script to run on ``other``. It searches that master's database for the kube-system UID of ``host``.
        is_younger: Whether the cluster of ``host`` is known to be the younger one, if the two are different.
    """

    host: str
    other: str
    query: Script
    is_younger: bool


def is_established(live: LiveMember, now_s: float) -> bool:
    return 0 < live.kube_system_created_s < now_s - NEW_CLUSTER_S


def suspect_new_clusters(membership: Membership, now_s: float) -> Iterator[NewClusterSuspicion]:
    """Yield the suspicions to test for each member whose cluster has fewer members than there are masters."""
    for side in membership.sides:
        others = [facts for name, facts in membership.masters.items() if name not in side.masters]
        # The members of a side have the same data, so it is enough that one of them has reported the UID.
        views = (facts.member.live for facts in side.masters.values())
        live = next(filter(_has_valid_uid, views), None)
        if live is None or len(live.members) >= len(membership.configured):
            continue
        if is_established(live, now_s) and membership.is_majority(side.masters):
            continue
        for other in others:
            is_younger = _is_younger(live, other, len(membership.hosts), now_s)
            query = uid_query(other, live.kube_system_uid)
            if query and is_younger is not False:
                yield from (NewClusterSuspicion(name, other.host, query, bool(is_younger)) for name in side.masters)


def uid_query(facts: HostFacts, uid: str | None, *, preceded_by: str = "") -> Script | None:
    """Return the query for whether a master's database has this kube-system UID; None if it would be inconclusive."""
    if not (uid and _UID.fullmatch(uid)):
        return None
    if not (facts.member.config and facts.volume.members_on_disk):
        return None
    values = {"database": f"{facts.member.config.member_path}/snap/db", "uid": preceded_by + uid}
    return Script(file="observe/has_namespace.sh", values=values, timeout_s=timeouts.QUERY_S)


def _has_valid_uid(live: LiveMember | None) -> bool:
    return live is not None and bool(_UID.fullmatch(live.kube_system_uid or ""))


def _is_younger(live: LiveMember, other: HostFacts, master_count: int, now_s: float) -> bool | None:
    """Return whether a cluster was created after the one on the other master; None if nothing shows that.

    A short member list is inconclusive: `kubeadm reset` removes a master from the real cluster's list.
    """
    created_s = live.kube_system_created_s
    split_side = other.member.live
    if created_s and split_side and split_side.kube_system_created_s:
        return created_s > split_side.kube_system_created_s
    if created_s > other.volume.data_written_s > 0:
        return True
    if is_established(live, now_s):
        return None
    if split_side and len(split_side.members) <= len(live.members):
        return None
    return True if 2 * len(live.members) < master_count else None


def mark_new_clusters(
    facts_by_host: Mapping[str, HostFacts], confirmed: Collection[NewClusterSuspicion]
) -> dict[str, HostFacts]:
    """Return the facts with the suspicions whose query has found another cluster's data.

    The live state of a new cluster's members is dropped, because it does not describe the real cluster.
    """
    new = {suspicion.host for suspicion in confirmed if suspicion.is_younger}
    disputed = {suspicion.host for suspicion in confirmed if suspicion.other not in new}
    marked = dict(facts_by_host)
    for name, facts in facts_by_host.items():
        if name in new:
            marked[name] = replace(facts, member=replace(facts.member, live=None, started_new_cluster=True))
        elif name in disputed:
            marked[name] = replace(facts, member=replace(facts.member, is_disputed=True))
    return marked

"""Tell whether the members' revisions may be compared with a snapshot's.

A restore or a rollback begins another history, which uses the same numbers for other writes. Suppose that a cluster
was reverted to revision 100, and has reached 346. A backup from before that, at 232, lacks 246 of its writes, not 114.
"""

from collections.abc import Iterable
from datetime import datetime

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.cost import Cost
from orchestrator.core.times import to_unix_time
from orchestrator.etcd.snapshot import SnapshotFacts

_CLOCK_ERROR_S = 5
_RENEWAL_ERROR_S = 60
"""A kubelet renews its lease every 10 s, by its own clock."""


def is_of_other_cluster(facts: HostFacts, snapshot: SnapshotFacts) -> bool:
    live_uid = facts.member.live and facts.member.live.kube_system_uid
    return bool(live_uid and snapshot.kube_system_uid) and live_uid != snapshot.kube_system_uid


def was_placed_later(facts: HostFacts, snapshot: SnapshotFacts) -> bool:
    """Return whether a member seems to have got its data after the snapshot: from a restore, a rollback or a join."""
    if not snapshot.newest_renewal_utc:
        return False
    return facts.volume.data_placed_s > to_unix_time(snapshot.newest_renewal_utc)


def is_older(data: SnapshotFacts, snapshot: SnapshotFacts) -> bool:
    """Return whether a database is from before a snapshot. Revisions decide only if the kubelets' leases do not."""
    if data.newest_renewal_utc and snapshot.newest_renewal_utc:
        lead = datetime.fromisoformat(data.newest_renewal_utc) - datetime.fromisoformat(snapshot.newest_renewal_utc)
        if abs(lead.total_seconds()) > _RENEWAL_ERROR_S:
            return lead.total_seconds() < 0
    return data.revision < snapshot.revision


def doubt_about_history(snapshot: SnapshotFacts, hosts: Iterable[HostFacts], cost: Cost | None) -> str | None:
    """Return why the running members may not continue the snapshot's history."""
    members = [facts for facts in hosts if facts.member.revision]
    if not members:
        return None
    if len({facts.member.cluster_id for facts in members}) > 1:
        return "the masters run separate clusters"
    has_other_keys = cost is not None and not cost.one_history
    if has_other_keys or any(is_of_other_cluster(facts, snapshot) for facts in members):
        return "the live data has a different history"
    # The keys hide a restore once those that it left different are written again, as leases are within seconds.
    if all(was_placed_later(facts, snapshot) for facts in members):
        return "the cluster may have been restored since"
    return None


def revisions_since_restore(
    snapshot: SnapshotFacts, hosts: Iterable[HostFacts], restored_revision: int, began_s: float, ended_s: float
) -> int | None:
    """Count the writes since a restore that ran in this period. The snapshot is older, so it has none of them.

    Return None if it is not older, or if nothing shows that the members still have the data of that restore.
    """
    revisions = []
    for facts in hosts:
        is_from_restore = began_s - _CLOCK_ERROR_S <= facts.volume.data_placed_s <= ended_s + _CLOCK_ERROR_S
        if is_from_restore and was_placed_later(facts, snapshot):
            revisions.append(facts.member.revision)
    count = max(revisions, default=0) - restored_revision
    return count if count > 0 else None

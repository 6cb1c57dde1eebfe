"""Compute the cost of a restore, meaning the data that it loses, by comparing a snapshot with a live member.

This changes nothing on the hosts.
"""

from collections.abc import Collection, Iterable, Mapping
from copy import replace
from dataclasses import dataclass, field

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import read_live_keys
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.core.applications.job_roles import job_roles, writable_resources
from orchestrator.core.applications.writes import REMOVALS, written_kind
from orchestrator.core.cost.comparison import (
    KeyComparison,
    KeyWatch,
    count_objects,
    deleted_volumes,
    explain_no_comparison,
    last_database_write,
    lost_history_s,
    merge_namespaces,
    recount,
)
from orchestrator.core.cost.live_keys import is_only_behind, newest_serving_member
from orchestrator.core.hosts.history import was_placed_later
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.model.cost import ChangeKind, Cost, ResourceCost, ResourceCount
from orchestrator.core.model.placement import Placement
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.contents import Contents
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import KINDS


@dataclass(frozen=True, slots=True)
class DetailedCost:
    """The cost of a restore, as a summary and in detail.

    Attributes:
        cost: The summary that is saved with the plan.
        rows: The cost by resource and namespace, with as many object names as were requested.
        outlined_changes: How each key that affects the applications has changed, if that is known.
        writable_changes: The same for the other resources that the roles of Jobs name.
    """

    cost: Cost
    rows: tuple[ResourceCost, ...] = ()
    outlined_changes: Mapping[bytes, ChangeKind] | None = None
    writable_changes: Mapping[bytes, ChangeKind] = field(default_factory=dict)


async def compute_cost(
    cluster: Cluster,
    scan: SnapshotScan,
    facts_by_host: Mapping[str, HostFacts],
    *,
    every_name: bool = False,
    replay: ReplayFacts | None = None,
) -> DetailedCost:
    """Compute the cost of restoring a snapshot.

    This never fails: if there is no live data to compare with, the returned cost gives the reason. With ``every_name``,
    the rows list every affected object.
    """
    contents = scan.contents
    member = newest_serving_member(facts_by_host)
    has_quorum = member is not None and member.member.has_quorum
    live_revision = member.member.revision if member else 0
    now_s = cluster.clock.time()
    # If the cluster is down, the lost period ends at its last write instead of at the current time.
    end_s = now_s if has_quorum else last_database_write(facts_by_host)[0] or now_s
    cost = Cost(
        snapshot_clock_utc=contents.newest_renewal_utc,
        lost_s=lost_history_s(contents, end_s),
        prefix=contents.prefix,
        counts=count_objects(contents, None),
    )
    if member and is_only_behind(member, scan.facts) and was_placed_later(member, scan.facts):
        reason = f"{member.host} has no quorum, and may have been restored from an older snapshot"
        return DetailedCost(replace(cost, reason=reason))
    # Without a quorum, a member may not have applied its last entries. It would look like another cluster.
    if replay and not has_quorum and live_revision <= replay.revision:
        lost_s = None if replay.revision == replay.end_revision and not replay.end_note else cost.lost_s
        return DetailedCost(replace(cost, reason="no member has later data", lost_s=lost_s))
    if member and is_only_behind(member, scan.facts):
        reason = f"{member.host} has no quorum, and has nothing newer than the snapshot"
        return DetailedCost(replace(cost, reason=reason, lost_s=None))
    if member is None:
        return DetailedCost(replace(cost, reason=explain_no_comparison(facts_by_host)))
    outlined = KeyWatch(KINDS)
    writable = KeyWatch(writable_resources(job_roles(scan.outlines), scan.outlines) - KINDS.keys())
    watches = (outlined, writable)
    comparison = KeyComparison(scan.index, contents.prefix, scan.facts.revision, all_names=every_name, watches=watches)
    try:
        revision, key_count = await read_live_keys(cluster, member, "comparing the snapshot with", comparison.add)
    except ResponseError as error:
        reason = f"cannot read the live keys of {member.host}: {error}"
        return DetailedCost(replace(cost, reason=reason))
    one_history, rows = comparison.result(revision)
    return DetailedCost(
        replace(
            cost,
            compared_with=member.host,
            live_revision=revision,
            live_keys=key_count,
            one_history=one_history,
            resources=merge_namespaces(rows),
            counts=count_objects(contents, rows),
            returning_volumes=deleted_volumes(rows, contents),
        ),
        rows,
        outlined.changes,
        writable.changes or {},
    )


def kept_keys(writes: Iterable[ProtectiveWrite], placement: Placement | None, store: OutlineStore) -> set[bytes]:
    """Return the keys that do not revert to the snapshot. An object of which only some fields stay does revert."""
    whole = (write for write in writes if write.is_from_live or write.kind in (*REMOVALS, WriteKind.RENEW_ATTACHMENT))
    keys = {store.etcd_key(written_kind(write), write.name) for write in whole}
    if placement:
        for name in placement.deferred_nodes:
            keys.update(store.etcd_key(kind, name) for kind in ("Node", "CSINode"))
    return keys


def without_kept(costing: DetailedCost, kept: Collection[bytes], *, every_name: bool) -> DetailedCost:
    """Return the losses without the ``kept`` keys. Only people read these: the forecast needs every change."""
    cost = costing.cost
    changes = costing.outlined_changes or {}
    if not cost.one_history:
        changes = {key: change for key, change in changes.items() if change is not ChangeKind.CHANGED}
    lost = {key: change for key, change in changes.items() if key not in kept}
    if len(lost) == len(changes):
        return costing
    rows = recount(costing.rows, lost, cost.prefix, all_names=every_name)
    cost = replace(cost, resources=merge_namespaces(rows), kept=len(changes) - len(lost))
    return DetailedCost(cost, rows)


def count_copy(cost: Cost, copy: Contents) -> Cost:
    """Return the cost with the object counts of an edited copy of the snapshot, which the result compares with."""
    live = {count.resource: count.live for count in cost.counts}
    stored = {count.resource: count.snapshot for count in count_objects(copy, None)}
    counts = [
        ResourceCount(resource=name, snapshot=stored.get(name, 0), live=live.get(name))
        for name in sorted({*live, *stored})
    ]
    return replace(cost, counts=tuple(counts))

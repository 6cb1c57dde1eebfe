"""The summary of a plan: the facts that it depends on, the data that is lost, and the estimated size and duration.

Some of these depend on the restore strategy. The manual strategy restores with etcd's own tool before the outage. The
aided strategy lets the distribution's agent restore during the outage.
"""

from collections.abc import Mapping, Sequence, Sized

from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.checks.bump import AUTO_REVISIONS
from orchestrator.core.checks.volume import WAL_BYTES
from orchestrator.core.hosts.history import doubt_about_history
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import PodListing
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.losses import LossReason, PlannedLoss, losses_of
from orchestrator.core.model.plan import Estimate, MasterFacts, StrategyName
from orchestrator.core.model.replay import ReplayFacts, describe_left_out
from orchestrator.core.plans.outage_time import estimate_outage_s
from orchestrator.core.plans.pods import estimate_pod_wait_s
from orchestrator.core.plans.restart_time import estimate_restart_s, estimate_workers_s
from orchestrator.core.text import join_names, pluralize, printable
from orchestrator.core.timeouts import RESTART_S
from orchestrator.core.transfer.chains import LAPTOP
from orchestrator.core.transfer.relay import Relay, count_laptop_uploads
from orchestrator.etcd.snapshot import SnapshotFacts

# The assumptions behind the estimates. Measured with three masters on shared disks.
COPY_BYTES_PER_S = 100 << 20
"""The speed at which a master copies or restores data on its own disk."""
UPLINK_BYTES_PER_S = 3 * 50_000_000 // 8
"""The upload speed from the laptop to a master: 50 Mbit/s, for a snapshot that compresses to a third."""
OVERHEAD_S = 20
"""The time for the checks before the outage, and for the verification after it."""
CLEAN_UP_S = 5
"""The time to lock the masters, delete files there and release them."""
USUAL_RELIST_S = 60
"""How long after the API is ready a kubelet begins to terminate its newer pods."""


def binding_facts(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> tuple[MasterFacts, ...]:
    """Return, for each master, the facts on which the plan depends. If a fact changes, a saved plan is stale."""
    masters = []
    for host in inventory.masters:
        facts = facts_by_host[host.name]
        if etcd := facts.member.config:
            masters.append(
                MasterFacts(
                    host=host.name,
                    member=etcd.member,
                    peer_url=etcd.peer_url,
                    initial_cluster=etcd.membership,
                    token=etcd.token,
                    data=etcd.data,
                    member_path=etcd.member_path,
                    manifest_sha256=facts.member.manifest_sha256,
                    units_sha256=facts.machine.units_sha256,
                    etcd_version=facts.member.version,
                    cluster_id=facts.member.cluster_id,
                    members=_peer_urls(facts),
                )
            )
    return tuple(masters)


def _peer_urls(facts: HostFacts) -> tuple[str, ...]:
    """Return the sorted peer URLs of the running cluster, or nothing if the member does not respond."""
    members = facts.member.live.members.values() if facts.member.live else ()
    return tuple(sorted(url for urls in members for url in urls))


def restored_members(
    inventory: Inventory, facts_by_host: Mapping[str, HostFacts], strategy: StrategyName
) -> dict[str, str]:
    """Return the peer URLs of the restored cluster's members, by member name.

    With the manual strategy, the cluster has only the masters that are restored. With the aided strategy, it has every
    member that the manifests list, including lost members.
    """
    listed: dict[str, str] = {}
    restored = {}
    for host in inventory.masters:
        if etcd := facts_by_host[host.name].member.config:
            listed |= etcd.membership
            restored[etcd.member] = etcd.peer_urls
    return listed | restored if strategy == "aided" else restored


def left_out_warnings(inventory: Inventory, strategy: StrategyName, members: Sized = ()) -> tuple[PlannedLoss, ...]:
    """Return the warnings that masters which are excluded from the restore must never boot from their old disks.

    ``members`` are the members of the restored cluster.
    """
    gone = [host.name for host in inventory.left_out]
    remaining = len(inventory.masters)
    if gone and strategy == "manual":
        warnings = [_redundancy_warning(remaining, len(members)), _old_members_warning(gone, remaining)]
    else:
        warnings = [
            f"{name} is excluded: never start it on its old disk. The restored cluster may have the old one's "
            "id, and an old member that joins it would corrupt the others"
            for name in gone
        ]
    return losses_of(LossReason.EXCLUDED_MASTERS, warnings)


def _redundancy_warning(remaining: int, listed_members: int) -> str:
    """Describe how many members the restored cluster has, and how many of them may fail until others join."""
    spare = remaining - listed_members // 2 - 1
    consequence = (
        f"it will tolerate the loss of {pluralize(spare, 'member')}"
        if spare > 0
        else "if one more fails, etcd will lose quorum"
    )
    of_total = f" of {listed_members}" if listed_members > remaining else ""
    size = pluralize(remaining, "member")
    return f"redundancy: until others join, the restored cluster will have {size}{of_total}; {consequence}"


def _old_members_warning(gone: Sequence[str], remaining: int) -> str:
    """Describe what would happen if the excluded masters started again.

    The restored members would reject them, because their cluster id differs. But a majority of the old members could
    form a quorum by themselves.
    """
    names = join_names(gone)
    on_old_disks = "it on its old disk" if len(gone) == 1 else "them on their old disks"
    text = f"{names} {'is' if len(gone) == 1 else 'are'} excluded: never start {on_old_disks}"
    if len(gone) > remaining:
        return f"{text}. Together they are a quorum of the old cluster, and would serve stale data (split brain)"
    return f"{text}. The restored cluster rejects old members, but their API servers would serve stale data"


def describe_data_loss(
    snapshot: SnapshotFacts,
    facts_by_host: Mapping[str, HostFacts],
    replay: ReplayFacts | None = None,
    cost: Cost | None = None,
) -> tuple[PlannedLoss, ...]:
    """Describe what the cluster loses: everything that was written after the snapshot, or after the replayed point."""
    newest = max((facts.member.revision for facts in facts_by_host.values()), default=0)
    is_continued = replay is not None and replay.ends_in_live_wal
    doubt = None if is_continued else doubt_about_history(snapshot, facts_by_host.values(), cost)
    left_out = losses_of(LossReason.NOT_REPLAYED, describe_left_out(replay) if replay else ())
    if doubt:
        text = f"every write that the snapshot lacks; {doubt}, so the amount is unknown"
        loss = PlannedLoss(reason=LossReason.UNCOUNTED_WRITES, what=text)
        if replay and (replay.end_note or replay.revision < replay.end_revision):
            return (loss, *left_out)
        return (loss,)
    if replay and newest <= replay.end_revision:  # no member knows more than the WAL
        if replay.end_note:
            return (_uncounted_writes(replay.revision, "the full amount is unknown"), *left_out)
        return left_out
    later_writes = _later_writes(snapshot, facts_by_host, newest)
    if replay and replay.end_note:
        return (later_writes, PlannedLoss(reason=LossReason.NOT_REPLAYED, what=replay.end_note))
    return (later_writes,)


def _later_writes(snapshot: SnapshotFacts, facts_by_host: Mapping[str, HostFacts], newest: int) -> PlannedLoss:
    if not newest:
        is_live = any(facts.member.live for facts in facts_by_host.values())
        cause = "no member reports its revision" if is_live else "no member responds"
        return _uncounted_writes(snapshot.revision, f"{cause}, so the amount is unknown")
    newer = max(0, newest - snapshot.revision)
    if newer >= AUTO_REVISIONS // 2:  # no cluster writes so much between a backup and its restore
        cause = f"the live cluster is at {newest}: a restore has raised the revision since"
        return _uncounted_writes(snapshot.revision, f"{cause}, so the amount is unknown")
    amount = pluralize(newer, "revision")
    return PlannedLoss(reason=LossReason.COUNTED_WRITES, what=amount, after_revision=snapshot.revision)


def _uncounted_writes(revision: int, remark: str) -> PlannedLoss:
    return PlannedLoss(reason=LossReason.UNCOUNTED_WRITES, what=remark, after_revision=revision)


_RESTART_ADVICE = {
    "/calico": "restart calico-node and calico-kube-controllers",
    "cilium": "restart the cilium agents and cilium-operator",
    "/coreos.com": "restart flannel on every node",
}


def describe_tenant_loss(tenants: Mapping[str, int]) -> tuple[str, ...]:
    """Describe what the restore costs other applications that store data in this etcd, and what to restart afterwards.

    ``tenants`` has the number of keys under each top-level prefix.
    """
    return tuple(
        f"what other clients wrote to this etcd since the snapshot: {printable(prefix)} ({pluralize(keys, 'key')}); "
        "after the restore, " + _RESTART_ADVICE.get(prefix, "restart the clients that use it")
        for prefix, keys in tenants.items()
    )


def estimate_restore(
    inventory: Inventory,
    snapshot: SnapshotFacts,
    facts_by_host: Mapping[str, HostFacts],
    strategy: StrategyName = "aided",
    *,
    origin: HostLocation | None = None,
    relay: Relay | None = None,
    pods: PodListing | None = None,
) -> Estimate:
    """Estimate the transfer size and the duration of a restore.

    ``origin`` is set if the snapshot is already on a master, and ``relay`` says how the masters can forward it to each
    other.
    """
    masters = [facts_by_host[host.name] for host in inventory.masters]
    names = [host.name for host in inventory.masters]
    upload_bytes = snapshot.size_bytes * count_laptop_uploads(relay, names, origin.host if origin else LAPTOP)
    kept_bytes = sum(facts.volume.data_bytes for facts in masters)
    largest_bytes = max((facts.volume.data_bytes for facts in masters), default=0)
    restore_s = (largest_bytes + 3 * snapshot.size_bytes + WAL_BYTES) // COPY_BYTES_PER_S
    pods_s = estimate_pod_wait_s(inventory, pods) if pods else 0
    outage_s = estimate_outage_s(strategy, restore_s=restore_s, pods_s=pods_s)
    workers_s = estimate_workers_s(inventory, facts_by_host)
    if pods and pods.parking and pods.parking.pods:
        workers_s += USUAL_RELIST_S
    return Estimate(
        upload_bytes=upload_bytes,
        kept_bytes=kept_bytes,
        outage_s=outage_s,
        total_s=upload_bytes // UPLINK_BYTES_PER_S + RESTART_S + restore_s + pods_s + workers_s + OVERHEAD_S,
        pods_s=pods_s,
        restart_s=estimate_restart_s(inventory, facts_by_host),
    )

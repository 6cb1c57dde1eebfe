"""The summary of a plan: the facts it depends on, what is lost, bytes and seconds. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Sized

from orchestrator.core.backups.locations import OnHost
from orchestrator.core.checks import WAL_BYTES
from orchestrator.core.checks.bump import AUTO_REVISIONS
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.plan import Estimate, MasterFacts, StrategyName
from orchestrator.core.text import join_names, pluralize, printable
from orchestrator.core.timeouts import RESTART_S
from orchestrator.core.transfer.chains import LAPTOP
from orchestrator.core.transfer.relay import Relay, copies_sent
from orchestrator.etcd.snapshot import SnapshotFacts

# Measured with three masters on shared disks; chosen rather too slow than too fast.
COPY_BYTES_PER_S = 100 << 20
UPLINK_BYTES_PER_S = 50_000_000 // 8
REBOOT_S = 120


def facts_of(inventory: Inventory, views: Mapping[str, HostFacts]) -> tuple[MasterFacts, ...]:
    """The binding facts: if one of them changes, a saved plan is stale."""
    found = []
    for host in inventory.masters:
        view = views[host.name]
        if etcd := view.member.config:
            found.append(
                MasterFacts(
                    host=host.name,
                    member=etcd.member,
                    peer_url=etcd.peer_url,
                    initial_cluster=etcd.membership,
                    token=etcd.token,
                    data=etcd.data,
                    member_path=etcd.member_path,
                    manifest_sha256=view.member.manifest_sha256,
                    units_sha256=view.machine.units_sha256,
                    etcd_version=view.member.version,
                    cluster_id=view.member.cluster_id,
                    members=_peer_urls(view),
                )
            )
    return tuple(found)


def _peer_urls(view: HostFacts) -> tuple[str, ...]:
    """The peer URLs in the running cluster, sorted; empty if the member does not answer."""
    members = view.member.live.members.values() if view.member.live else ()
    return tuple(sorted(url for urls in members for url in urls))


def restored_members(inventory: Inventory, views: Mapping[str, HostFacts], strategy: StrategyName) -> dict[str, str]:
    """The peer URLs of the members that the restored cluster lists, by name. The manual strategy lists the masters that
    it restores; the vendor's agent lists every member of the manifests, also lost ones."""
    known = [etcd for host in inventory.masters if (etcd := views[host.name].member.config)]
    listed = {name: url for etcd in known for name, url in etcd.membership.items()} if strategy == "aided" else {}
    return listed | {etcd.member: etcd.peer_urls for etcd in known}


def never_start(inventory: Inventory, strategy: StrategyName, members: Sized = ()) -> tuple[str, ...]:
    """What masters that are left out mean: they must never start on their old disks. ``members`` are those that the
    restored cluster lists."""
    gone, left = [host.name for host in inventory.left_out], len(inventory.masters)
    if gone and strategy == "manual":
        return (_size_words(left, len(members)), _apart_words(gone, left))
    return tuple(
        f"{name} is left out: never start it on its old disk. The restored cluster may have the old one's "
        "id, and an old member that joins it would corrupt the others"
        for name in gone
    )


def _size_words(left: int, listed_members: int) -> str:
    """How large the restored cluster is, and what that means until lost masters join again."""
    spare = left - listed_members // 2 - 1
    means = f"it survives the loss of {pluralize(spare, 'member')}" if spare > 0 else "if one more fails, etcd stops"
    of = f" of {listed_members}" if listed_members > left else ""
    return f"redundancy: until others join, the restored cluster has {pluralize(left, 'member')}{of}; {means}"


def _apart_words(gone: Sequence[str], left: int) -> str:
    """The restored members refuse an old one: its cluster id differs. A majority of old ones needs nobody else."""
    names, they = join_names(gone), "it on its old disk" if len(gone) == 1 else "them on their old disks"
    text = f"{names} {'is' if len(gone) == 1 else 'are'} left out: never start {they}"
    if len(gone) > left:
        return f"{text}. Together they are a quorum of the old cluster, and would serve its old data beside this one"
    return f"{text}. The restored cluster refuses old members, but their API servers would show old data"


def lost(snapshot: SnapshotFacts, views: Mapping[str, HostFacts]) -> tuple[str, ...]:
    """What the cluster loses: everything since the snapshot was taken."""
    newest = max((view.member.revision for view in views.values()), default=0)
    if not newest:
        why = "no member tells its revision" if any(it.member.live for it in views.values()) else "no member answers"
        return (f"everything written after revision {snapshot.revision}; {why}, so the amount is unknown",)
    newer = max(0, newest - snapshot.revision)
    if newer >= AUTO_REVISIONS // 2:  # no cluster writes so much between a backup and its restore
        text = f"everything written after revision {snapshot.revision}; the live cluster is at {newest}"
        return (f"{text}: a revision bump lies between, so the amount is unknown",)
    return (
        f"everything written after revision {snapshot.revision}: {newer} revisions; the live cluster is at {newest}",
    )


_AFTERWARDS = {
    "/calico": "restart calico-node and calico-kube-controllers",
    "cilium": "restart the cilium agents and cilium-operator",
    "/coreos.com": "restart flannel on every node",
}


def tenants_lost(tenants: Mapping[str, int]) -> tuple[str, ...]:
    """What others lose that keep their data in the same etcd, and what makes them read it again."""
    return tuple(
        f"what others keep in this etcd since then: {printable(folder)} ({pluralize(keys, 'key')}); after the restore, "
        + _AFTERWARDS.get(folder, "restart what uses it")
        for folder, keys in tenants.items()
    )


def estimate(
    inventory: Inventory,
    snapshot: SnapshotFacts,
    views: Mapping[str, HostFacts],
    strategy: StrategyName = "aided",
    *,
    origin: OnHost | None = None,
    relay: Relay | None = None,
) -> Estimate:
    """Bytes and seconds, rather too many than too few: how well the file compresses on the way is unknown. ``origin``
    has the snapshot already.

    The manual strategy copies nothing while the masters are down.
    """
    masters = [views[host.name] for host in inventory.masters]
    names = [host.name for host in inventory.masters]
    upload = snapshot.size_bytes * copies_sent(relay, names, origin.host if origin else LAPTOP)
    kept = sum(view.volume.data_bytes for view in masters)
    largest = max((view.volume.data_bytes for view in masters), default=0)
    restoring = (largest + 3 * snapshot.size_bytes + WAL_BYTES) // COPY_BYTES_PER_S
    outage = RESTART_S + (restoring if strategy == "aided" else 0)
    policy = inventory.policies.workers
    workers = 0
    if policy.restart is not Restart.NONE and inventory.workers:
        each = REBOOT_S if policy.restart is Restart.REBOOT else RESTART_S
        workers = -(-len(inventory.workers) // policy.batch_size(len(inventory.workers))) * each
    return Estimate(
        upload_bytes=upload,
        kept_bytes=kept,
        outage_s=outage,
        total_s=upload // UPLINK_BYTES_PER_S + RESTART_S + restoring + workers + RESTART_S,
    )

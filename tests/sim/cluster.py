"""The initial state of the simulated cluster, and the plan that restores it."""

import hashlib
from dataclasses import replace
from functools import cache

from orchestrator.core.checks.bump import AUTO_REVISIONS
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import PodListing
from orchestrator.core.inventory.declared import LateMaster, Paths
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.model.parking import ParkedPod, Parking, ReplacementPod
from orchestrator.core.model.plan import Estimate, Plan, PlanKind, StrategyName
from orchestrator.core.plans.manual import cluster_token
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.pods import complete_parking
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.core.plans.summary import binding_facts, restored_members
from orchestrator.core.scripts import scripts_used_by
from orchestrator.distros import KUBLR
from orchestrator.etcd.details import Bump
from orchestrator.etcd.snapshot import SnapshotFacts
from tests.sim.history import OLD, RESTORED, MemberHistory, to_file
from tests.sim.host import DB, RESTORE_DB, WAL, SimHost, VendorBehaviour
from tests.sim.invariants import SHARED_ETCD_SIZE, InvariantChecker
from tests.sim.pods import BOUND, PodRecords
from tests.sim.world import World
from tests.support import builders

RUN, OTHER_RUN = "20261122t031007z-5f1c", "20261122t031008z-77aa"
LAPTOP = "ana@laptop"
CLUSTER_ID = "cdf818194e3a8c32"
HOSTS = "127.0.0.1\tlocalhost\n"
SNAPSHOT = MemberHistory(CLUSTER_ID, OLD, ("namespaces/default x", "events/1 x", "pods/a x", "pods/b x"), compacted=2)
LIVE = SNAPSHOT.write("pods/c x").write("events/2 x")
SNAPSHOT_FILE = to_file(SNAPSHOT)
INVENTORY = builders.inventory(3, 1)
MAX_MASTERS = 7
PARKING = Parking(
    pods=(
        ParkedPod(
            name="shop/db-0", uid="db-old", node="worker-2", rivals=(ReplacementPod(host="worker-1", uid="db-new"),)
        ),
    ),
    grace_s=30,
)


def make_world(vendor: VendorBehaviour | None = None, inventory: Inventory = INVENTORY) -> World:
    """Create a cluster of workers and healthy masters whose data is newer than the snapshot."""
    witness = InvariantChecker(SNAPSHOT, SNAPSHOT_FILE, LIVE, len(inventory.masters))
    witness.allows_late = inventory.policies.late_master is LateMaster.QUORUM
    witness.hooks.policy = inventory.policies.volumes
    hosts = [
        SimHost(host.name, is_master=host in inventory.masters, vendor=vendor or VendorBehaviour(), witness=witness)
        for host in inventory.hosts
    ]
    world = World(inventory, {host.name: host for host in hosts}, witness)
    if vendor and vendor.parks:
        world.pod_records = PodRecords({"db-old"}, was_ledger_replaced=vendor.replaces_pod)
    witness.watch(world.masters)
    for host in hosts:
        host.disk.write("/etc/hosts", HOSTS)
        if host.is_master:
            host.disk.write(DB, to_file(LIVE))
            host.disk.write(WAL, OLD)
            host.first_inode = host.disk.inode(DB)
        host.units.boot(0)
    for second in range(1, 4):
        world.tick(second - 10)
    return world


class SimDistro(Distro):
    """Kublr for the simulation. A host reports only its lock, hold and attempts; other facts are as planned."""

    def read_host(self, host: Host, facts: dict[str, str], clock_offset_s: float) -> HostFacts:
        master_views = builders.masters(MAX_MASTERS, resolving=False, quorum=True)
        reported = super().read_host(host, facts, clock_offset_s)
        view = master_views.get(host.name, HostFacts(host.name))
        return replace(view, markers=replace(reported.markers, bumped_to=view.markers.bumped_to))

    def volume_query(self, host: Host, view: HostFacts) -> None:
        return None


OBSERVED = SimDistro(KUBLR.etcd, KUBLR.control, KUBLR.new_master_instructions, KUBLR.default_units)


def with_data_entries(view: HostFacts, host: SimHost) -> HostFacts:
    """Return the view with restore.db among its data entries if the host has that file."""
    return builders.altered(view, data_entries=("restore.db",)) if host.disk.is_file(RESTORE_DB) else view


@cache
def make_plan(
    inventory: Inventory,
    run: str,
    laptop: str = LAPTOP,
    *,
    manual: bool = False,
    serves: bool = True,
    parks: bool = False,
) -> Plan:
    """Build the restore plan for this cluster with the product's planner.

    If there are more than three members, they start one at a time. If ``serves`` is false, no member responds.
    """
    members = len(inventory.masters) + len(inventory.left_out)
    quorum = serves and 2 * len(inventory.masters) > members
    resolved = {f"etcd{index}.kublr.local": f"10.20.0.{11 + index}" for index in range(members)}  # by the pod itself
    servers = tuple(f"https://{name}:2379" for name in resolved if members == SHARED_ETCD_SIZE)
    views = {
        name: builders.altered(
            builders.self_contained(view, *servers),
            config=replace(builders.etcd_of(view), aliases=resolved, checks_peers=members > 3),
            tools=(RestoreTool(ToolLocation.HOST, "/usr/local/bin/etcdutl", "3.5.21"),),
            owner="0:0 700 ?",
        )
        for name, view in builders.masters(members, resolving=False, quorum=quorum).items()
        if name in {host.name for host in inventory.masters}
    }
    strategy: StrategyName = "manual" if manual else "aided"
    bump = expected_bump(SNAPSHOT) if manual else None
    restore_strategy = make_strategy(
        strategy, snapshot_facts(), build_masters(inventory, views, run), KUBLR, run, bump=bump
    )
    pod_listing = PodListing(known_by_node=BOUND[RESTORED])
    if parks:
        views = {name: with_login(view) for name, view in views.items()}
        pod_listing = replace(pod_listing, parking=complete_parking(PARKING, inventory, views, pod_listing))
    phases = RestorePlanner(inventory, views, KUBLR, restore_strategy, run, laptop, pods=pod_listing).phases()
    return Plan(
        kind=PlanKind.RESTORE,
        strategy=strategy,
        token=cluster_token(run) if manual else "",
        bump=bump,
        members=restored_members(inventory, views, strategy),
        run=run,
        made_at_utc=builders.MADE_AT_UTC,
        tool_version="0.1.0",
        inventory=inventory,
        snapshot=snapshot_facts(),
        snapshot_path="/backups/etcd.db",
        facts=binding_facts(inventory, views),
        estimate=Estimate(upload_bytes=0, kept_bytes=0, outage_s=0, total_s=0),
        parking=pod_listing.parking,
        files=scripts_used_by(phases, builders.scripts()),
        phases=phases,
    )


def with_login(view: HostFacts) -> HostFacts:
    """Add what parking needs: a kubeconfig, and a member that responds to clients."""
    needs = replace(view.needs, logins=((Paths().kubeconfig, ""),))
    return builders.altered(
        view, needs=needs, live=view.member.live and replace(view.member.live, answers_clients=True)
    )


def expected_bump(history: MemberHistory) -> Bump:
    """Return the bump that the product computes from the snapshot file."""
    after = history.bump(AUTO_REVISIONS)
    return Bump(amount=AUTO_REVISIONS, revision=after.revision, hash_kv=after.hash_kv(after.revision))


def snapshot_facts() -> SnapshotFacts:
    """Return the facts that the product reads from the snapshot file."""
    overrides = {
        "size_bytes": len(SNAPSHOT_FILE),
        "sha256": hashlib.sha256(SNAPSHOT_FILE).hexdigest(),
        "revision": SNAPSHOT.revision,
        "last_entry_revision": SNAPSHOT.revision,
        "compacted_revision": SNAPSHOT.compacted,
        "hash_kv": SNAPSHOT.hash_kv(SNAPSHOT.revision),
    }
    return builders.snapshot_facts().model_copy(update=overrides)

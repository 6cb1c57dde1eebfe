"""Builders for tests of the core: an inventory, the facts observed on its hosts, and the plan made from both.

The plan comes from the product's own planner and templates. Every builder returns an ordinary case; a test changes the
values that it cares about with keyword arguments, ``dataclasses.replace`` or ``model_copy``.
"""

import pickle
from collections.abc import Callable, Mapping
from dataclasses import fields, replace
from functools import cache, wraps

from orchestrator.adapters.templates import read_templates
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.hosts.etcd_config import EtcdConfig, Tls
from orchestrator.core.hosts.host_facts import Disk, HostFacts, LiveMember, MachineFacts, MemberFacts, VolumeFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.pods import PodListing, host_volume_words
from orchestrator.core.hosts.trust import StartRequirements
from orchestrator.core.inventory.declared import Policies, Restart, Units, Volumes, VolumesHook, WorkerPolicy
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.inventory.kubectl import KubectlCommand, kubectl_on
from orchestrator.core.model.plan import Plan, PlanKind, StrategyName
from orchestrator.core.plans.manual import cluster_token
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.core.plans.summary import (
    binding_facts,
    describe_data_loss,
    estimate_restore,
    left_out_warnings,
    restored_members,
)
from orchestrator.core.scripts import Scripts, scripts_used_by
from orchestrator.distros import KUBLR
from orchestrator.etcd.details import Bump
from orchestrator.etcd.snapshot import SnapshotFacts, SnapshotMember

RUN = "20261122t031007z-5f1c"
MADE_AT_UTC = "2026-11-22T03:10:07Z"
LAPTOP = "ana@laptop"
DATA = "/mnt/master-pd/etcd"
HASH_KV = 2893040912
REVISION = 48213
PKI = "/etc/kubernetes/pki/etcd"
KUBLR_UNITS = Units(kubelet="kublr-kubelet", runtime="docker")
PARTS = ("machine", "volume", "member", "api", "markers")
UNITS = ("kublr.service", "kublr-kubelet.service", "docker.service", "docker.socket")


def inventory(
    masters: int = 3,
    workers: int = 2,
    *,
    volumes: Volumes | VolumesHook = Volumes.NONE,
    restart: Restart = Restart.REBOOT,
    batch: int | str = 1,
) -> Inventory:
    """Return a Kublr cluster `prod-1` with hosts named master-N and worker-N."""
    return Inventory(
        format=1,
        cluster="prod-1",
        distribution="kublr",
        policies=Policies(volumes=volumes, workers=WorkerPolicy(restart=restart, batch=batch)),
        hosts=(
            *(_host(Role.MASTER, f"master-{number}", 10 + number) for number in range(1, masters + 1)),
            *(_host(Role.WORKER, f"worker-{number}", 20 + number) for number in range(1, workers + 1)),
        ),
    )


def _host(role: Role, name: str, number: int) -> Host:
    return Host(name=name, role=role, address=f"10.20.{number // 256}.{number % 256}", node=name, units=KUBLR_UNITS)


PODS = tuple(StaticPod(f"/etc/kubernetes/manifests/{part}.yaml", part) for part in ControlPlaneComponent)
"""The static pods of a master, in files with kubeadm's names."""


def masters(count: int = 3, *, resolving: bool = True, quorum: bool = False) -> dict[str, HostFacts]:
    """Return the facts of ``count`` healthy masters, whose etcd is down unless ``quorum`` is set.

    If ``resolving`` is false, the peers' names do not resolve, so the plan has to add them to the hosts files.
    """
    addresses = {f"etcd{index}.kublr.local": f"10.20.0.{11 + index}" for index in range(count)}
    cluster = {f"etcd{index}": f"https://etcd{index}.kublr.local:2380" for index in range(count)}
    live = None
    if quorum:
        urls: dict[str, tuple[str, ...]] = {name: (url,) for name, url in cluster.items()}
        live = LiveMember("3.5.21", "cdf818194e3a8c32", urls, revision=51022, has_quorum=True)
    return {
        f"master-{index + 1}": HostFacts(
            host=f"master-{index + 1}",
            machine=MachineFacts(
                hostname=f"master-{index + 1}",
                systemd=True,
                own_addresses=frozenset(("127.0.0.1", f"10.20.0.{11 + index}")),
                units=dict.fromkeys(UNITS, "active"),
                units_sha256="ab" * 32,
                resolves={name: (address,) for name, address in addresses.items()} if resolving else {},
                state_disk=Disk("/dev/sda1 /", 40 << 30),
            ),
            volume=VolumeFacts(
                data_disk=Disk("/dev/sdb1 /mnt/master-pd", 40 << 30),
                free_inodes=1_000_000,
                data_bytes=520 << 20,
                members_on_disk=(f"{DATA}/member",),
                data_entries=("member",),
            ),
            member=MemberFacts(
                config=_etcd(f"etcd{index}", cluster),
                manifest_sha256=f"{index:064x}",
                other_data=DATA,
                other_source="`kublr validate`",
                live=live,
            ),
            pods=PODS,
        )
        for index in range(count)
    }


def membership(facts: Mapping[str, HostFacts]) -> Membership:
    return Membership(inventory(len(facts)), facts)


def self_contained(view: HostFacts, *etcd_servers: str, api_server: str = "https://127.0.0.1:6443") -> HostFacts:
    """Return the facts with an API server that uses ``etcd_servers`` and controllers that use ``api_server``.

    By default, both point at the master itself.
    """
    path = "/etc/kubernetes/controllers.conf"
    pods = tuple(replace(pod, flags=(("kubeconfig", path),)) for pod in view.pods)
    servers = etcd_servers or ("https://127.0.0.1:2379",)
    return altered(view, etcd_servers=servers, pods=pods, needs=StartRequirements(servers=((path, api_server),)))


def altered(view: HostFacts, **changes: object) -> HostFacts:
    """Return a copy with changed fields. Each keyword names a field of the view or of exactly one of its parts."""
    by_part: dict[str, dict[str, object]] = {}
    for name, value in changes.items():
        by_part.setdefault(_part_of(view, name), {})[name] = value
    own = by_part.pop("", {})
    parts = {part: replace(getattr(view, part), **values) for part, values in by_part.items()}
    return replace(view, **parts, **own)  # type: ignore[arg-type]


def _part_of(view: HostFacts, name: str) -> str:
    """Return the name of the part that has this field, or "" if the view itself has it."""
    if name in {field.name for field in fields(view)}:
        return ""
    parts = [part for part in PARTS if name in {field.name for field in fields(getattr(view, part))}]
    assert len(parts) == 1, f"{name} is a field of {parts or 'no part'}"
    return parts[0]


def etcd_of(view: HostFacts) -> EtcdConfig:
    assert view.member.config is not None
    return view.member.config


def _etcd(member: str, cluster: dict[str, str]) -> EtcdConfig:
    return EtcdConfig(
        member=member,
        peer_url=cluster[member],
        client_url="https://127.0.0.1:2379",
        initial_cluster=cluster,
        token="etcd-cluster-token",
        data=DATA,
        member_path=f"{DATA}/member",
        peer_tls=Tls(f"{PKI}/peer-ca.crt", f"{PKI}/peer.crt", f"{PKI}/peer.key"),
        client_tls=Tls(f"{PKI}/ca.crt", f"{PKI}/client.crt", f"{PKI}/client.key"),
        address="127.0.0.1",
    )


def snapshot_facts(members: int = 3, *, size_bytes: int = 432_013_344) -> SnapshotFacts:
    """Return the facts of an intact snapshot of `prod-1`, about 400 MB in size."""
    return SnapshotFacts(
        size_bytes=size_bytes,
        sha256="9d1f6c0e" + "5a" * 28,
        hashed=True,
        page_size_bytes=4096,
        revision=REVISION,
        compacted_revision=41000,
        last_entry_revision=REVISION,
        hash_kv=HASH_KV,
        key_entries=118_240,
        live_keys=100_321,
        total_entries=118_260,
        members=tuple(
            SnapshotMember(
                id=f"{index + 1:016x}", name=f"etcd{index}", peer_urls=(f"https://etcd{index}.kublr.local:2380",)
            )
            for index in range(members)
        ),
        cluster_version="3.5.0",
        term=7,
        consistent_index=52_001,
        alarms=(),
    )


@cache
def scripts() -> Scripts:
    """Return the product's host scripts, by file name."""
    return Scripts(read_templates())


def kubectl(user: str = "ops", **settings) -> KubectlCommand:
    """Return the command for master-1."""
    master = inventory().masters[0].model_copy(update={"user": user, "kubectl": "/usr/bin/kubectl", **settings})
    return kubectl_on(master, master.paths.kubeconfig, inventory().model_copy(update={"hosts": (master,)}))


def _shared[**P](build: Callable[P, Plan]) -> Callable[P, Plan]:
    """Plan once for equal arguments, which most tests have. A test that patches the planner must call it itself."""
    plans: dict[bytes, Plan] = {}

    @wraps(build)
    def shared(*arguments: P.args, **options: P.kwargs) -> Plan:
        key = pickle.dumps((arguments, options))  # facts have dicts, so they cannot be hashed
        if key not in plans:
            plans[key] = build(*arguments, **options)
        return plans[key].model_copy()  # a plan caches its text, which a test may want in another form

    return shared


@_shared
def plan(
    cluster: Inventory | None = None,
    views: Mapping[str, HostFacts] | None = None,
    snapshot: SnapshotFacts | None = None,
    *,
    overrides: frozenset[str] = frozenset(),
    strategy: StrategyName = "aided",
    origin: HostLocation | None = None,
    bump: Bump | None = None,
    pods: PodListing | None = None,
) -> Plan:
    """Plan a restore of the cluster with the product's planner and checks."""
    cluster = cluster or inventory()
    views = views or masters(len(cluster.masters))
    snapshot = snapshot or snapshot_facts(len(cluster.masters))
    distro = KUBLR
    restore_strategy = make_strategy(
        strategy, snapshot, build_masters(cluster, views, RUN), distro, RUN, origin=origin, bump=bump
    )
    phases = RestorePlanner(cluster, views, distro, restore_strategy, RUN, LAPTOP, pods=pods).phases()
    members = restored_members(cluster, views, strategy)
    return Plan(
        kind=PlanKind.RESTORE,
        strategy=strategy,
        token=cluster_token(RUN) if strategy == "manual" else "",
        bump=bump,
        members=members,
        run=RUN,
        made_at_utc=MADE_AT_UTC,
        tool_version="0.1.0",
        inventory=cluster,
        snapshot=snapshot,
        snapshot_path=str(origin or "/backups/prod-1/etcd-20261121t2300z.db"),
        facts=binding_facts(cluster, views),
        overrides=tuple(sorted(overrides)),
        host_keys={host.name: f"SHA256:{host.name}" for host in cluster.hosts},
        findings=check_all(cluster, snapshot, views, overrides, RestoreMethod(strategy)),
        losses=(*describe_data_loss(snapshot, views), *left_out_warnings(cluster, strategy, members)),
        host_volumes=host_volume_words(pods.volumes if pods else ()),
        estimate=estimate_restore(cluster, snapshot, views, strategy, origin=origin),
        files=scripts_used_by(phases, scripts()),
        phases=phases,
    )

"""Check that the snapshot matches the cluster and the machines into which it will be restored."""

from collections.abc import Iterable, Iterator, Sequence

from orchestrator.core.backups.catalog import ScheduledBackupMetadata
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.etcdctl import ROOT_USER, etcdctl_advice
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember, member_key
from orchestrator.core.hosts.network import url_host
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.inventory.kubectl import WITHOUT_MASTER, choose_kubectl, patch_text
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.core.model.rebuild import Move
from orchestrator.core.model.replay import UNCONFIRMED_TRANSACTION
from orchestrator.core.text import join_names
from orchestrator.etcd.snapshot import ParsedSnapshot, SnapshotFacts, SnapshotMember
from orchestrator.kubernetes.contents import Contents
from orchestrator.kubernetes.registry import api_resource

_PAUSE = ("--type=merge", "-p", patch_text({"spec": {"paused": True}}))
_LOCAL_VOLUME_DRIVERS = ("local", "hostPath")


def check_snapshot_matches(
    snapshot: SnapshotFacts, masters: Sequence[tuple[Host, HostFacts]], left_out: Sequence[Host], *, is_own: bool
) -> Iterator[Finding]:
    """Check the snapshot's origin and alarms. Block if the snapshot seems to come from another cluster."""
    configs = [facts.member.config for _, facts in masters if facts.member.config]
    others = [member for member in snapshot.members if not _is_configured(member, configs)]
    matching = [member for member in snapshot.members if member not in others]
    if not is_own:  # clusters may use the same private addresses, so a peer URL alone shows nothing
        matching = [member for member in matching if member.name]
    if configs and snapshot.members and not matching:
        names = sorted({etcd.member for etcd in configs})
        yield block(
            Check.OTHER_CLUSTER,
            "",
            f"snapshot of members {_labels(snapshot.members)}; the masters are {', '.join(names)}",
            "take a snapshot of this cluster; if you have renamed the members: --override other-cluster",
            can_override=True,
        )
    else:
        # A manifest need not list the masters that joined later, and those that are excluded cannot be queried.
        if is_own:
            others = [member for member in others if not _ran_on(member, left_out)]
        yield from _check_other_members(others, is_own=is_own)
    if not is_own:
        yield from check_same_kubernetes(snapshot, masters)
    yield from _check_cluster_api(snapshot)
    yield from check_snapshot_alarms(snapshot, [facts for _, facts in masters if facts.member.config])


def check_has_objects(contents: Contents) -> Iterator[Finding]:
    """Block a snapshot of an empty etcd, or of another application's."""
    if not any(api_resource(row.resource) for row in contents.objects):
        what = "the snapshot has no Kubernetes objects: it is of an empty etcd, or of another application's"
        remedy = "choose another backup, and find out which etcd this one was taken from"
        yield block(Check.OTHER_CLUSTER, "", what, remedy, can_override=True)


def check_replay_is_confirmed(snapshot: ParsedSnapshot) -> Iterator[Finding]:
    if snapshot.database.meta.transaction == UNCONFIRMED_TRANSACTION:
        what = "the snapshot was replayed, but no real etcd has confirmed it"
        remedy = (
            f"restore revision {snapshot.facts.revision} from its base snapshot with `restore --at`, "
            "or repeat `snapshot replay` with an inventory, or on a machine that has etcd"
        )
        yield block(Check.UNCONFIRMED_REPLAY, "", what, remedy)


def _is_configured(member: SnapshotMember, configs: Sequence[EtcdConfig]) -> bool:
    """Return whether any master's etcd configuration lists this member: by name, or by peer URL if it has no name."""
    if member.name:
        return any(member.name in (etcd.member, *etcd.initial_cluster) for etcd in configs)
    urls: set[str] = set()
    for etcd in configs:
        for listed in (etcd.peer_urls, *etcd.initial_cluster.values()):
            urls.update(listed.split(","))
    return not urls.isdisjoint(member.peer_urls)


def _labels(members: Sequence[SnapshotMember]) -> str:
    return ", ".join(sorted(member_key(member.name, member.peer_urls) for member in members))


def _ran_on(member: SnapshotMember, hosts: Sequence[Host]) -> bool:
    names = {member.name, *map(url_host, member.peer_urls)}
    return any(names & {host.name, host.node, host.address} for host in hosts)


def _check_other_members(members: Sequence[SnapshotMember], *, is_own: bool) -> Iterator[Finding]:
    if not members:
        return
    what = f"snapshot with members that are not masters here: {_labels(members)}"
    if is_own:
        remedy = "the snapshot is from this cluster; if these members still run, add their hosts to the inventory"
    else:
        remedy = "make sure that it is a snapshot of this cluster; members may have changed since"
    yield warn(Check.OTHER_MEMBERS, "", what, remedy)


def check_snapshot_nodes(snapshot: SnapshotFacts, hosts: Iterable[tuple[Host, HostFacts]]) -> Iterator[Finding]:
    """Warn about hosts that have a kubelet but no Node in the snapshot.

    Such a host either joined the cluster after the snapshot or has a different name.
    """
    new = [
        host.node
        for host, facts in hosts
        if host.node not in snapshot.nodes
        and not facts.kubelet.is_disabled
        and facts.machine.units.get(f"{host.units.kubelet}.service", "not-found") != "not-found"
    ]
    if snapshot.nodes and new:
        what = f"the snapshot has no Node for {join_names(new)}: these machines are newer, or have other names"
        remedy = (
            "a restore keeps newer Nodes if it can read the live objects; "
            "otherwise their kubelets register again when they restart"
        )
        yield warn(Check.OTHER_NODES, "", what, remedy)


def check_snapshot_alarms(
    snapshot: SnapshotFacts | ScheduledBackupMetadata, masters: Sequence[HostFacts]
) -> Iterator[Finding]:
    """Report the alarms that are stored in the snapshot.

    CORRUPT is a blocker. NOSPACE is only a warning, because the restore clears it. With etcd's authentication enabled,
    the restore cannot clear any alarm, so every alarm blocks.
    """
    if snapshot.alarms and snapshot.auth_enabled:
        what = "the snapshot has an alarm that the run cannot clear with authentication on: etcd will stay read-only"
        disarm = etcdctl_advice(masters, ROOT_USER, "alarm", "disarm") if masters else "disarm the alarm"
        remedy = f"add --override alarm-auth; when the run waits for the API servers, {disarm}"
        yield block(Check.ALARM_AUTH, "", what, remedy, can_override=True)
    for alarm in snapshot.alarms:
        if alarm.startswith("CORRUPT"):
            what = f"the snapshot has the alarm {alarm}: etcd has found that its members differed"
            remedy = "restore a snapshot from before that; to restore this one anyway: --override corrupt-alarm"
            yield block(Check.CORRUPT_ALARM, "", what, remedy, can_override=True)
        elif not snapshot.auth_enabled:
            what = f"the snapshot has the alarm {alarm}: the run will clear it after verifying the members"
            yield warn(Check.ALARM, "", what, "find out why it was raised, or etcd will raise it again")


def _check_cluster_api(snapshot: SnapshotFacts) -> Iterator[Finding]:
    """Warn that Cluster API's health checks would replace masters during the outage."""
    for namespace, _, name in (cluster.rpartition("/") for cluster in snapshot.managed_by):
        what = "Cluster API manages these Nodes: unless the Cluster is paused, it replaces masters during the outage"
        pause = WITHOUT_MASTER.line("patch", f"cluster/{name}", "-n", namespace or "default", *_PAUSE)
        remedy = (
            f"with the management cluster's context for CONTEXT, run: {pause}; if this cluster manages itself, "
            "the restore reverts the pause, so run that again as soon as the API responds; "
            "set it to false once the Machines match the Nodes"
        )
        yield warn(Check.CLUSTER_API, "", what, remedy)


def check_same_kubernetes(snapshot: SnapshotFacts, masters: Sequence[tuple[Host, HostFacts]]) -> Iterator[Finding]:
    """Block if the UID of the kube-system namespace differs between the snapshot and the running cluster.

    Two clusters may use the same member names, but this UID is unique.
    """
    if reason := _why_not_compared(snapshot, [facts.member.live for _, facts in masters if facts.member.live]):
        what = f"whether the snapshot is from this Kubernetes cluster: {reason}"
        yield unchecked(Check.OTHER_CLUSTER, "", what, "make sure that it is: `snapshot inspect` shows its Nodes")
    for host, facts in masters:
        live_uid = facts.member.live.kube_system_uid if facts.member.live else None
        if live_uid and snapshot.kube_system_uid and live_uid != snapshot.kube_system_uid:
            yield block(
                Check.OTHER_CLUSTER,
                host.name,
                f"snapshot of another Kubernetes cluster: it has {snapshot.kube_system_uid}, this one {live_uid} "
                "(the UID of the namespace kube-system)",
                "take a snapshot of this cluster; to replace this cluster: --override other-cluster",
                can_override=True,
            )


def _why_not_compared(snapshot: SnapshotFacts, members: Sequence[LiveMember]) -> str:
    """Return why the kube-system UIDs of the snapshot and the cluster cannot be compared, or an empty string."""
    if not snapshot.kube_system_uid:
        return "the snapshot has no namespace kube-system"
    if any(member.kube_system_uid for member in members):
        return ""
    if any(member.answers_clients for member in members):
        return "etcd's gateway does not show the namespace kube-system"
    return "no member responds to clients"


def check_other_machines(inventory: Inventory, contents: Contents, move: Move | None = None) -> Iterator[Finding]:
    """Warn about objects that refer to the old machines, if no control plane host appears in the snapshot."""
    if move:  # the run deals with them
        return
    hosts = (*inventory.hosts_to_stop, *inventory.left_out)
    is_same_machines = any(host.node in contents.nodes or host.address in contents.master_leases for host in hosts)
    if contents.nodes and contents.master_leases and not is_same_machines:
        yield from (
            warn(Check.OTHER_MACHINES, "", what, remedy)
            for what, remedy in _old_machine_references(inventory, contents)
        )


def _old_machine_references(inventory: Inventory, contents: Contents) -> Iterator[tuple[str, str]]:
    """Yield a description and a remedy for each kind of object that still refers to the old machines."""
    yield (
        f"the snapshot's API servers were {join_names(contents.master_leases)}: their leases and endpoints expire, "
        "but the settings of the installer, of kube-proxy and in cluster-info may still refer to them",
        "if these machines are gone, update those ConfigMaps, or use `restore --with-secrets` on empty machines",
    )
    if unknown_nodes := sorted(set(contents.nodes) - {host.node for host in inventory.hosts}):
        deletion = choose_kubectl(inventory).in_sentence("delete", "node", "NAME")
        yield (
            f"the snapshot has Nodes that the inventory lacks: {join_names(unknown_nodes)}",
            f"delete those that stay NotReady, so that their pods move: {deletion}",
        )
    if hooks := sorted({hook.configuration for hook in contents.webhooks if hook.failure_policy != "Ignore"}):
        yield (
            f"these webhooks reject new objects until their own pods run: {join_names(hooks)}",
            "if no pod can start, delete their configurations temporarily",
        )
    if volumes := [volume.name for volume in contents.volumes if volume.driver in _LOCAL_VOLUME_DRIVERS]:
        yield f"these PVs are on the old machines' local disks: {join_names(volumes)}", "restore their data elsewhere"

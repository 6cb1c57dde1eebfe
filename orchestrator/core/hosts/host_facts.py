"""Everything that the planner knows about one host: its machine, data volume, member, API server and run markers.

The model is the same for every distribution. The ``distros`` package fills it from the output of the host's queries.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from orchestrator.core.hosts.etcd_config import EtcdConfig, Tls
from orchestrator.core.hosts.etcd_tools import RestoreTool
from orchestrator.core.hosts.flags import FlagPairs
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, Kubelet, StaticPod
from orchestrator.core.hosts.trust import StartRequirements, Trust
from orchestrator.core.model.baseline import DataChange, DirectoryId
from orchestrator.core.model.finding import Finding
from orchestrator.core.timeouts import HEARTBEAT_S
from orchestrator.etcd import versions

STALE_HEARTBEAT_S = 4 * HEARTBEAT_S
"""The age at which a lock's heartbeat is stale: four missed beats.

The attempt that holds the lock may still be alive. A new attempt therefore first waits for the old attempt's running
steps, and then prevents the old attempt from starting any more.
"""


@dataclass(frozen=True, slots=True)
class EtcdAnswer:
    """Which cluster has responded at a URL. ``kube_system_uid`` is None if it could not be read."""

    cluster_id: str
    kube_system_uid: str | None


@dataclass(frozen=True, slots=True)
class ApiServerFacts:
    """A host's API server, including the settings that all masters must share. All paths are paths on the host.

    Attributes:
        is_installed: False if the host has no API server, so that there is nothing to stop or start.
        address: The only address on which the API server listens; empty if it listens on all addresses.
        client_ca: The path of the CA with which it verifies client certificates.
        service_account_keys: The paths of the keys for service account tokens.
        encryption: The path of its encryption configuration.
        etcd_tls: The files with which it authenticates to etcd.
        etcd_answers: Which cluster has responded at those of its etcd URLs that may not be a member's.
        etcd_overrides: The resources that it stores in another etcd, as `GROUP/RESOURCE#URL;URL`.
        api_flags: The flags that determine which APIs it serves.
        flags: All of its flags, if it is a unit. A pod's are in ``HostFacts.pods``.
        version: The version of its program, if it is a unit.
    """

    port: int = 6443
    is_installed: bool = True
    address: str = ""
    client_ca: str = ""
    service_account_keys: tuple[str, ...] = ()
    encryption: str = ""
    etcd_prefix: str = "/registry"
    etcd_servers: tuple[str, ...] = ()
    etcd_tls: Tls = field(default=Tls("", "", ""), repr=False)
    etcd_answers: dict[str, EtcdAnswer] = field(default_factory=dict, repr=False, compare=False)
    etcd_overrides: tuple[str, ...] = ()
    api_flags: tuple[str, ...] = ()
    flags: FlagPairs = field(default=(), repr=False, compare=False)
    version: str = ""

    @property
    def shared_files(self) -> tuple[str, ...]:
        """Paths of the files that must be equal on all masters."""
        paths = (self.client_ca, *self.service_account_keys, self.encryption)
        return tuple(path for path in paths if path)


@dataclass(frozen=True, slots=True)
class Disk:
    """The space of one filesystem. ``device`` distinguishes the filesystems of a host."""

    device: str
    free_bytes: int
    total_bytes: int = 0


@dataclass(frozen=True, slots=True)
class LiveMember:
    """The state that a running etcd member reports.

    Attributes:
        members: The peer URLs of each member of its cluster, by ``member_key``.
        revision: Its current revision; 0 if it did not report one in time.
        has_quorum: Whether it is in contact with a quorum.
        answers_clients: Whether it responds on its client port.
        kube_system_uid: The UID of the kube-system namespace, which identifies the Kubernetes cluster; None if it could
            not be read.
        api_servers: The addresses of the API servers that have a lease in etcd.
        clients: The remote addresses of its open client connections.
        learners: The ``member_key`` of each member that has no vote.
        requires_user: Whether etcd's authentication is enabled, so that requests need a user.
        lacks_gateway: Whether its HTTP gateway is known to be off or broken.
        ids: The id of each member, by ``member_key``.
        alarms: The active alarms, such as NOSPACE; None if they could not be read.
        snapshot_bytes: The size of its database, and so of a snapshot. The file is up to 16 MiB larger.
        used_bytes: The size of its database without the free pages.
        client_urls: One client URL of each member of its cluster.
        lacks_kube_system: Whether it has responded that there is no such namespace.
        kube_system_revision: The revision that created the namespace; 0 if it is unknown.
        kube_system_created_s: When the namespace was created, in seconds since 1970; 0 if that is unknown.
    """

    version: str
    cluster_id: str
    members: dict[str, tuple[str, ...]]
    revision: int
    has_quorum: bool
    answers_clients: bool = True
    kube_system_uid: str | None = None
    api_servers: tuple[str, ...] = ()
    clients: tuple[str, ...] = ()
    learners: frozenset[str] = frozenset()
    requires_user: bool = False
    lacks_gateway: bool = False
    ids: dict[str, str] = field(default_factory=dict)
    alarms: tuple[str, ...] | None = ()
    snapshot_bytes: int = 0
    used_bytes: int = 0
    client_urls: tuple[str, ...] = ()
    lacks_kube_system: bool = False
    kube_system_revision: int = 0
    kube_system_created_s: float = 0


def member_key(name: str, peer_urls: Sequence[str]) -> str:
    """Return the key that identifies a member: its name, or its first peer URL if it never started and has no name."""
    return name or "".join(peer_urls[:1])


def has_started(key: str, peer_urls: Sequence[str]) -> bool:
    """Return whether the member with this ``member_key`` has ever run."""
    return key not in ("", *peer_urls)


@dataclass(frozen=True, slots=True)
class RunLock:
    """The marker with which a run locks a host, so that no other run changes the host.

    Attributes:
        run: The id of the run.
        attempt: The attempt that holds the lock.
        laptop: The operator's machine on which that attempt runs.
        silent_s: The seconds since that attempt's last heartbeat; None if the attempt has exited.
    """

    run: str
    attempt: str
    laptop: str
    taken_at_utc: str
    silent_s: int | None

    @property
    def is_held(self) -> bool:
        """Whether the lock's attempt may still be running, judged by its heartbeat, which is due every 15 s."""
        return self.silent_s is not None and self.silent_s < STALE_HEARTBEAT_S


@dataclass(frozen=True, slots=True)
class MachineFacts:
    """Facts about the machine itself: its clock, tools, units, addresses and name resolution.

    Attributes:
        clock_offset_s: A lower bound on how far the host's clock is ahead of the operator's; NaN if it was unreadable.
        boot_s: How long the last boot took, if systemd knows.
        missing_tools: The commands that were looked for but are not on the PATH.
        kubectl: The path of kubectl, or an empty string.
        kills_user_processes: Whether logind kills a user's processes at logout.
        live_restore: Whether Docker leaves containers running when it stops.
        units_sha256: One checksum over the files of those units, for detecting a change after a plan was made.
        routed_addresses: The host's own addresses that are in the network of its default route.
        listens: The TCP ports on which a process listens.
        resolves: The addresses to which each peer's name resolves on this host.
        noexec: Whether the filesystem of the state directory is mounted noexec.
        unsafe_state_paths: The components of the state directory's path that users other than root can change.
        sudo_logs: Which of `input` and `output` sudo logs, or None if that is unknown.
        versions: The major and minor versions of systemd, coreutils and util-linux.
        runtimes: The state of each container runtime's unit.
        hung_runtimes: The runtimes that are running but do not respond.
        kubelet_health: `ok` if kubelet is healthy; empty if it was not queried.
        image_disk: The filesystem on which the container runtime stores images.
        image_gc_percent: The usage of ``image_disk`` above which kubelet deletes unused images.
    """

    hostname: str = ""
    clock_offset_s: float = 0.0
    boot_s: float | None = None
    missing_tools: frozenset[str] = frozenset()
    kubectl: str = ""
    systemd: bool = False
    kills_user_processes: bool = False
    live_restore: bool = False
    selinux_enforces: bool = False
    units: dict[str, str] = field(default_factory=dict)
    units_sha256: str = ""
    own_addresses: frozenset[str] = frozenset()
    routed_addresses: frozenset[str] = frozenset()
    listens: frozenset[int] = frozenset()
    resolves: dict[str, tuple[str, ...]] = field(default_factory=dict)
    hosts_file: str = ""
    state_disk: Disk | None = None
    noexec: bool = False
    is_state_in_memory: bool = False
    unsafe_state_paths: tuple[str, ...] = ()
    sudo_logs: tuple[str, ...] | None = ()
    versions: dict[str, tuple[int, int]] = field(default_factory=dict)
    runtimes: dict[str, str] = field(default_factory=dict)
    hung_runtimes: tuple[str, ...] = ()
    kubelet_health: str = ""
    image_disk: Disk | None = None
    image_gc_percent: int = 85


@dataclass(frozen=True, slots=True)
class VolumeFacts:
    """A member's data volume and its contents. All fields keep their defaults until the volume has been queried.

    Attributes:
        data_disk: The filesystem of the data volume; None if the volume does not exist.
        parent_disk: The filesystem on which a missing data volume would be created; None if /etc/fstab has a disk for
            it that is not mounted.
        wal_disk: The filesystem of the separate WAL directory, if there is one.
        free_inodes: The free inodes on ``data_disk``; None if the number is unknown or unlimited.
        data_bytes: The size of everything on the data volume.
        database_bytes: The size of the member's database; 0 if there is none.
        data_written_s: When the database was last written, in seconds since 1970.
        data_placed_s: When the `member` directory was last created, renamed or given an owner (its ctime). A running
            etcd writes only in its subdirectories.
        directory: Identifies the `member` directory; None if there is none.
        logged_revision: A revision that the WAL shows to have been reached after a bump. It is 0 if there is none, and
            for a member that responds.
        keeps_beside: Whether a restore can move the old data to a directory next to the data volume. This requires that
            the volume is not a mount point and is on the same disk as its parent directory.
        is_unused: Whether the member responds but does not have this database open.
        open_member: The `member` directory that it has open instead, if that was found.
        is_unstarted_restore: Whether the data comes from `snapshot restore`, and has never served.
        owner: The ownership of etcd's `member` directory as `UID:GID MODE LABEL`. MODE is octal, and LABEL is the
            SELinux label or `?`.
        members_on_disk: The paths of the `member` directories in the data volume that contain a database.
        member_links: Symbolic links among the member's files.
        mounts_within: Mount points among the member's files.
    """

    data_disk: Disk | None = None
    parent_disk: Disk | None = None
    wal_disk: Disk | None = None
    free_inodes: int | None = None
    data_bytes: int = 0
    database_bytes: int = 0
    data_written_s: int = 0
    data_placed_s: int = 0
    directory: DirectoryId | None = None
    logged_revision: int = 0
    keeps_beside: bool = True
    is_unused: bool = False
    open_member: str | None = None
    is_unstarted_restore: bool = False
    owner: str = ""
    members_on_disk: tuple[str, ...] = ()
    data_entries: tuple[str, ...] = ()
    member_links: tuple[str, ...] = ()
    mounts_within: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class MemberFacts:
    """A master's etcd member: its configuration, certificates, restore tools and, if it responds, its live state.

    Attributes:
        config: The member's configuration. If it could not be read, this is None and ``HostFacts.faults`` says why.
        manifest_sha256: A checksum over the manifest or unit that configures etcd, for detecting a change after a plan
            was made.
        other_data: The path of the data volume according to a second source, for cross-checking ``config``.
        other_source: The name of that second source, such as the agent's `validate` command; empty if there is none.
        tool_obstacles: `REASON; REMEDY` for each tool that is refused, and for an image that could not be examined.
        missing_certificates: The paths of etcd's certificate files that cannot be read.
        installed: The version of the etcd binary on the host.
        live: The state that the running member reports; None if it does not respond.
        started_new_cluster: Whether the member has started a new, empty cluster. ``live`` is then None.
        is_disputed: Whether another master has another Kubernetes cluster's data, and nothing shows which is older.
        refusal: `URL: ERROR` if the member listens at a URL but the TLS handshake fails; otherwise empty.
        serves_only_api: Whether our queries fail, although an API server that uses only this member is ready.
        etcdctl: The path of an etcdctl that runs on the host. It is looked for only after an alarm or a gateway error.
    """

    config: EtcdConfig | None = None
    manifest_sha256: str = ""
    other_data: str = ""
    other_source: str = ""
    tools: tuple[RestoreTool, ...] = ()
    tool_obstacles: tuple[str, ...] = ()
    trust: Trust = field(default_factory=Trust)
    missing_certificates: tuple[str, ...] = ()
    installed: str = ""
    live: LiveMember | None = None
    started_new_cluster: bool = False
    is_disputed: bool = False
    refusal: str = ""
    serves_only_api: bool = False
    etcdctl: str = ""

    @property
    def has_quorum(self) -> bool:
        """Whether the member is a voter and is in contact with a quorum."""
        return self.live is not None and self.live.has_quorum and not self.is_learner

    @property
    def is_learner(self) -> bool:
        """Whether the member is a learner, which has no vote but responds like a voter while there is a quorum."""
        return self.live is not None and self.key_in(self.live) in self.live.learners

    def why_refused(self, *tools: str) -> str | None:
        return next((text for text in self.tool_obstacles for tool in tools if f"/{tool}" in text), None)

    def key_in(self, view: LiveMember) -> str | None:
        """Find this member in a list. The peer URL comes first, because names need not be unique."""
        if self.config is None:
            return None
        for key, urls in view.members.items():
            if self.config.peer_url in urls:
                return key
        return self.config.member if self.config.member in view.members else None

    @property
    def revision(self) -> int:
        """The member's current revision, or 0 if it does not respond."""
        return self.live.revision if self.live else 0

    @property
    def version(self) -> str:
        """The version that the member reports, or else that of its binary or image; empty if none is known."""
        if self.live:
            return self.live.version
        return self.installed or versions.image_version(self.config.image if self.config else "")

    @property
    def starting_version(self) -> str:
        """The version with which the member starts the next time. The one that runs may predate a changed manifest."""
        tagged = versions.image_version(self.config.image) if self.config else ""
        if tagged.startswith("3."):  # a vendor's image may be tagged with the vendor's own version
            return tagged
        return self.installed or self.version

    @property
    def cluster_id(self) -> str:
        """The id of the member's cluster; empty if the member does not respond."""
        return self.live.cluster_id if self.live else ""


@dataclass(frozen=True, slots=True)
class RunMarkers:
    """The markers that runs have left on a host.

    Attributes:
        run_lock: The lock of the open run, if any.
        hold: The id of the run that keeps this host's services stopped, if any.
        bumped_to: The highest revision to which any plan stored on this host raises etcd's revision; 0 if none does.
        attempts: The newest attempt of each run, by run id.
        changes: The steps with which runs have changed the host's data or files.
    """

    run_lock: RunLock | None = None
    hold: str = ""
    bumped_to: int = 0
    attempts: dict[str, str] = field(default_factory=dict)
    changes: frozenset[DataChange] = frozenset()


@dataclass(frozen=True, slots=True)
class HostFacts:
    """Everything that was observed on one host. A worker has only ``machine``, ``kubelet`` and ``markers``.

    Attributes:
        host: The host's name in the inventory.
        moved_pods: The manifests that kubelet's directory lacks, and that were found elsewhere.
        spare_pods: The manifests of etcd in kubelet's directory besides the current one, which is first in ``pods``.
        referenced_files: The files that the units and configuration of its control plane refer to.
        needs: The files, certificates and images that its control plane needs in order to start again.
        faults: Findings that explain why a configuration could not be read or used.
        unmet_prerequisites: Findings about other prerequisites of a restore that the host does not meet.
        restart_ends_pods: Whether restarting this worker's services (the restart policy `services`) also stops its
            containers, which ends their stale watches.
        seeders: The state of each unit that may replace or restart the vendor's agent.
        is_rebuilt: Whether these facts include files that the host is yet to get from an archive.
    """

    host: str
    machine: MachineFacts = MachineFacts()
    kubelet: Kubelet = field(default_factory=Kubelet)
    volume: VolumeFacts = VolumeFacts()
    member: MemberFacts = MemberFacts()
    api: ApiServerFacts = ApiServerFacts()
    pods: tuple[StaticPod, ...] = ()
    referenced_files: tuple[str, ...] = ()
    needs: StartRequirements = field(default_factory=StartRequirements)
    markers: RunMarkers = RunMarkers()
    faults: tuple[Finding, ...] = ()
    unmet_prerequisites: tuple[Finding, ...] = ()
    restart_ends_pods: bool = False
    seeders: dict[str, str] = field(default_factory=dict)
    is_rebuilt: bool = False
    renewal: tuple[str, ...] = ()
    moved_pods: tuple[StaticPod, ...] = ()
    spare_pods: tuple[StaticPod, ...] = ()
    wal_archivers: str = ""  # unparsed, because only `check` needs it: see `core.backups.wal_archive`

    def pod_flags(self, component: ControlPlaneComponent) -> dict[str, str]:
        pods = [pod for pod in self.pods if pod.component is component]
        return dict(flag for pod in pods for flag in pod.flags)


def restored_data_owner(facts: HostFacts, all_masters: Iterable[HostFacts]) -> str:
    """Return the `UID:GID MODE LABEL` that the restored data must have on this master.

    Use the ownership of the master's old data. If the old data is gone, use the ownership on the other masters, or
    return an empty string if they disagree. If no master has data, use the user that etcd runs as.
    """
    if facts.volume.owner:
        return facts.volume.owner
    owners = {other.volume.owner for other in all_masters if other.volume.owner}
    etcd = facts.member.config
    if owners and etcd and etcd.program and not etcd.owner.startswith("0:"):
        # A package gives etcd's user whichever id is free, so the ids of other machines mean nothing here.
        owners = {f"{etcd.owner} {owner.partition(' ')[2]}" for owner in owners}
    if not owners and etcd:
        return f"{etcd.owner} 700 ?"
    return owners.pop() if len(owners) == 1 else ""

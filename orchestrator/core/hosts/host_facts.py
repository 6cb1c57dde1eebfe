"""Everything that the planner knows about one host: its machine, data volume, member, API server and run markers.

The model is the same for every distribution. The ``distros`` package fills it from the output of the host's queries.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.etcd_tools import RestoreTool
from orchestrator.core.hosts.kubelet import Kubelet
from orchestrator.core.hosts.static_pods import StaticPod
from orchestrator.core.hosts.trust import StartRequirements, Trust
from orchestrator.core.model.finding import Finding
from orchestrator.core.timeouts import HEARTBEAT_S
from orchestrator.etcd import versions

STALE_HEARTBEAT_S = 4 * HEARTBEAT_S
"""A claim's heartbeat is stale after four missed beats. Its holder may still be alive, so a new attempt first settles
the holder's steps and fences it off."""


@dataclass(frozen=True, slots=True)
class ApiServerFacts:
    """A host's API server, including the settings that all masters must share. All paths are paths on the host.

    Attributes:
        is_installed: False if the host has no API server, so that there is nothing to stop or start.
        address: The only address on which it listens; empty if it listens on all addresses.
        encryption: The path of its encryption configuration.
        etcd_overrides: The resources that it stores in another etcd, as `GROUP/RESOURCE#URL;URL`.
        api_flags: The flags that determine which APIs it serves.
    """

    port: int = 6443
    is_installed: bool = True
    address: str = ""
    client_ca: str = ""
    service_account_keys: tuple[str, ...] = ()
    encryption: str = ""
    etcd_prefix: str = "/registry"
    etcd_servers: tuple[str, ...] = ()
    etcd_overrides: tuple[str, ...] = ()
    api_flags: tuple[str, ...] = ()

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
        api_servers: The addresses of the API servers that have a lease in etcd.
        clients: The remote addresses of its open client connections.
        learners: The ``member_key`` of each member that has no vote.
        requires_user: Whether etcd's authentication is enabled, so that requests need a user.
        ids: The id of each member, by ``member_key``.
        alarms: The active alarms, such as NOSPACE; None if they could not be read.
        used_bytes: The size of its database without the free pages.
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
    ids: dict[str, str] = field(default_factory=dict)
    alarms: tuple[str, ...] | None = ()
    used_bytes: int = 0


def member_key(name: str, peer_urls: Sequence[str]) -> str:
    """Return the key that identifies a member: its name, or its first peer URL if it never started and has no name."""
    return name or "".join(peer_urls[:1])


def has_started(key: str, peer_urls: Sequence[str]) -> bool:
    """Return whether the member with this ``member_key`` has ever run."""
    return key not in ("", *peer_urls)


@dataclass(frozen=True, slots=True)
class Claim:
    """A run's claim on a host, which keeps other runs away.

    Attributes:
        laptop: The machine from which the run is controlled.
        silent_s: The seconds since the holder's last heartbeat; None if the holder has exited.
    """

    run: str
    attempt: str
    laptop: str
    taken_at_utc: str
    silent_s: int | None

    @property
    def is_held(self) -> bool:
        """Whether the holder may still be running, judged by its heartbeat, which is due every 15 s."""
        return self.silent_s is not None and self.silent_s < STALE_HEARTBEAT_S


@dataclass(frozen=True, slots=True)
class MachineFacts:
    """Facts about the machine itself: its clock, tools, units, addresses and name resolution.

    Attributes:
        clock_offset_s: A lower bound on how far its clock is ahead of the laptop's; NaN if the clock was unreadable.
        kills_user_processes: Whether logind kills a user's processes at logout.
        live_restore: Whether Docker leaves containers running when it stops.
        units: The state of each relevant systemd unit.
        routed_addresses: Its own addresses in the network of its default route.
        listens: The TCP ports that are in use.
        resolves: The addresses to which each peer's name resolves on this host.
        state_disk: The filesystem of the state directory.
        noexec: Whether that filesystem is mounted noexec.
        unsafe_state_paths: The components of the state directory's path that users other than root can change.
        sudo_logs: Whether sudo logs its input.
        versions: The major and minor versions of systemd, coreutils and util-linux.
        runtimes: The state of each container runtime's unit.
        hung_runtimes: The runtimes that are running but do not respond.
        kubelet_health: `ok` if kubelet is healthy; empty if it was not queried.
        image_gc_percent: The usage of ``image_disk`` above which kubelet deletes unused images.
    """

    hostname: str = ""
    clock_offset_s: float = 0.0
    missing_tools: frozenset[str] = frozenset()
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
    unsafe_state_paths: tuple[str, ...] = ()
    sudo_logs: bool = False
    versions: dict[str, tuple[int, int]] = field(default_factory=dict)
    runtimes: dict[str, str] = field(default_factory=dict)
    hung_runtimes: tuple[str, ...] = ()
    kubelet_health: str = ""
    image_disk: Disk | None = None
    image_gc_percent: int = 85


@dataclass(frozen=True, slots=True)
class VolumeFacts:
    """A member's data volume and its contents. All fields have their defaults until the volume query has run.

    Attributes:
        data_bytes: The size of everything on the data volume.
        database_bytes: The size of the member's database; 0 if there is none.
        data_written_s: When the database was last written, in seconds since 1970.
        keeps_beside: Whether old data can be kept next to the data volume, because its parent is on the same disk.
        is_unused: Whether the member responds but does not have this database open.
        owner: `UID:GID MODE LABEL` of the member directory, with an octal mode and the SELinux label or `?`.
        members_on_disk: The paths of the member directories that were found.
        data_entries: The names of the entries in the data volume.
        member_links: Symbolic links among the member's files.
        mounts_within: Mount points among the member's files.
    """

    data_disk: Disk | None = None
    wal_disk: Disk | None = None
    free_inodes: int | None = None
    data_bytes: int = 0
    database_bytes: int = 0
    data_written_s: int = 0
    keeps_beside: bool = True
    is_unused: bool = False
    owner: str = ""
    members_on_disk: tuple[str, ...] = ()
    data_entries: tuple[str, ...] = ()
    member_links: tuple[str, ...] = ()
    mounts_within: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class MemberFacts:
    """A master's etcd member: its configuration, certificates, restore tools and, if it responds, its live state.

    Attributes:
        config: None if the configuration could not be read; ``HostFacts.faults`` then gives the reason.
        other_data: The data path according to a second source, which serves as a cross-check.
        other_source: The name of that second source; empty if there is none.
        installed: The version of the etcd binary on the host.
        started_new_cluster: Whether the member has started a new, empty cluster. ``live`` is then None.
        refusal: The URL at which the member listens but TLS fails, followed by the error.
        etcdctl: The path of an etcdctl that runs on the host.
    """

    config: EtcdConfig | None = None
    manifest_sha256: str = ""
    other_data: str = ""
    other_source: str = ""
    tools: tuple[RestoreTool, ...] = ()
    trust: Trust = field(default_factory=Trust)
    missing_certificates: tuple[str, ...] = ()
    installed: str = ""
    live: LiveMember | None = None
    started_new_cluster: bool = False
    refusal: str = ""
    etcdctl: str = ""

    @property
    def has_quorum(self) -> bool:
        """Whether the member is a voter and is in contact with a quorum."""
        return self.live is not None and self.live.has_quorum and not self.is_learner

    @property
    def is_learner(self) -> bool:
        """Whether the member is a learner, which has no vote but responds like a voter while there is a quorum."""
        return self.live is not None and self.config is not None and self.config.member in self.live.learners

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
    def cluster_id(self) -> str:
        """The id of the member's cluster; empty if the member does not respond."""
        return self.live.cluster_id if self.live else ""


@dataclass(frozen=True, slots=True)
class RunMarkers:
    """The markers that runs have left on a host.

    Attributes:
        claim: The claim of the open run, if any.
        hold: The id of the run that keeps this host's services stopped, if any.
        bumped_to: The highest revision that any plan bumps to.
        attempts: The newest attempt of each run, by run id.
    """

    claim: Claim | None = None
    hold: str = ""
    bumped_to: int = 0
    attempts: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class HostFacts:
    """Everything that was observed on one host. A worker has only ``machine``, ``kubelet`` and ``markers``.

    Attributes:
        pods: The static pods of its kubelet.
        referenced_files: The files that the units and configuration of its control plane refer to.
        faults: Findings that explain why a configuration could not be read or used.
        unmet_prerequisites: Findings about other prerequisites of a restore that the host does not meet.
        restart_ends_pods: Whether the restart policy `services` also stops this worker's containers, and with them
            their stale watches.
        renewal: The command that renews the control plane's certificates, if the distribution has one.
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
    renewal: tuple[str, ...] = ()


def restored_data_owner(facts: HostFacts, all_masters: Iterable[HostFacts]) -> str:
    """Return the `UID:GID MODE LABEL` that the restored data must have on this master.

    This is the owner of the old data. If the old data is gone, it is the owner on the other masters, or an empty string
    if they disagree. If no master has data, it is the user that etcd runs as.
    """
    if facts.volume.owner:
        return facts.volume.owner
    owners = {other.volume.owner for other in all_masters if other.volume.owner}
    if not owners and facts.member.config:
        return f"{facts.member.config.owner} 700 ?"
    return owners.pop() if len(owners) == 1 else ""

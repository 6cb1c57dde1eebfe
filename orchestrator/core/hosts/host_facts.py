"""One host as the planner sees it: machine, data volume, member, API server, run markers.

The shape is the same for every distribution. ``distros/`` reads it from what the host said.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.etcd_tools import Tool
from orchestrator.core.hosts.kubelet import Kubelet
from orchestrator.core.hosts.static_pods import StaticPod
from orchestrator.core.hosts.trust import StartNeeds, Trust
from orchestrator.core.model.finding import Finding
from orchestrator.core.timeouts import BEAT_S
from orchestrator.etcd import versions

SILENT_S = 4 * BEAT_S
"""After four missed heartbeats a holder counts as silent. That is not dead: settle and fence keep it harmless."""


@dataclass(frozen=True, slots=True)
class ApiServerFacts:
    """The API server of a host: its port, and the settings that all masters must share. Paths are the host's own.

    ``is_there`` is false on a host without one: there is nothing to stop and to start. ``etcd_overrides`` are the
    resources that it keeps in another etcd, as `GROUP/RESOURCE#URL;URL`. ``address`` is the only one at which it
    listens; empty if it listens at all of them. ``api_flags`` decide which APIs it serves.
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
        found = (self.client_ca, *self.service_account_keys, self.encryption)
        return tuple(path for path in found if path)


@dataclass(frozen=True, slots=True)
class Disk:
    """The space of one filesystem. ``device`` distinguishes the filesystems of a host."""

    device: str
    free_bytes: int
    total_bytes: int = 0


@dataclass(frozen=True, slots=True)
class LiveMember:
    """The answers of a live member: its cluster, its revision, and whether a quorum answers through it.

    ``api_servers`` are the addresses of API servers with a lease in it, ``clients`` those of open connections,
    ``learners`` the members without a vote, ``ids`` their ids: all by ``member_key``. With authentication it
    ``wants_user``. ``revision`` is 0 if it has not told it in time. ``alarms`` are etcd's active ones, such as
    NOSPACE; None if they could not be read. ``used_bytes`` is the part of its database that is not free pages.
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
    wants_user: bool = False
    ids: dict[str, str] = field(default_factory=dict)
    alarms: tuple[str, ...] | None = ()
    used_bytes: int = 0


def member_key(name: str, peer_urls: Sequence[str]) -> str:
    """What tells a member from the others: its name, or its peer URL while it has never started and so has none."""
    return name or "".join(peer_urls[:1])


def has_started(key: str, peer_urls: Sequence[str]) -> bool:
    """Whether the member with that ``member_key`` has ever run."""
    return key not in ("", *peer_urls)


@dataclass(frozen=True, slots=True)
class Claim:
    """The claim on a host: the run, its laptop, and the seconds for which its holder is silent (None: it ended)."""

    run: str
    attempt: str
    laptop: str
    taken_at_utc: str
    silent_s: int | None

    @property
    def is_held(self) -> bool:
        """Whether the holder may still be running: its heartbeat comes every 15 s."""
        return self.silent_s is not None and self.silent_s < SILENT_S


@dataclass(frozen=True, slots=True)
class MachineFacts:
    """The machine itself: clock, programs, units, addresses, names.

    ``routed_addresses`` are its own in the network of its default route. ``clock_offset_s``: how far its clock is
    ahead, at least. ``units`` have their state. ``listens`` are TCP ports in use. ``resolves`` is addresses by the name
    of a peer. ``state_disk`` is the filesystem of the state folder; it may forbid programs (``noexec``), and others may
    change parts of its path (``open_to_state``). ``runtimes`` are the units of container runtimes, with their state;
    ``hung_runtimes`` run and do not answer. ``kubelet_health`` is `ok`, or empty if not asked. kubelet
    deletes unused images if more than ``image_gc_percent`` of ``image_disk`` is used. An unread clock has the offset
    NaN.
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
    open_to_state: tuple[str, ...] = ()
    sudo_logs: bool = False
    versions: dict[str, tuple[int, int]] = field(default_factory=dict)
    runtimes: dict[str, str] = field(default_factory=dict)
    hung_runtimes: tuple[str, ...] = ()
    kubelet_health: str = ""
    image_disk: Disk | None = None
    image_gc_percent: int = 85


@dataclass(frozen=True, slots=True)
class VolumeFacts:
    """The data volume of a member, and what is on it. Empty until the second look has read it.

    ``owner`` is of the live member folder, `UID:GID MODE LABEL`: mode in octal, the SELinux label or `?`.
    ``data_bytes`` is of the whole data volume, ``database_bytes`` of the member's database alone, 0 without one, and
    ``data_written_s`` when that was last written, in seconds since 1970. ``keeps_beside``: its parent is on that disk.
    ``is_unused``: the member answers, but does not have this database open.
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
    """The etcd member of a master: its configuration, what it trusts, the tools to restore it, and its answers, if any.

    ``config`` is None if it could not be read; the view's ``faults`` say why. ``other_data`` is the data path that a
    second source names, if there is an ``other_source``. ``installed`` is the version of etcd's program on the host.
    ``is_newborn`` says that it has begun a new, empty cluster: its answers are left out. ``refusal`` says at which
    URL it is there but TLS fails, and why. ``etcdctl`` is a path at which that binary runs on the host.
    """

    config: EtcdConfig | None = None
    manifest_sha256: str = ""
    other_data: str = ""
    other_source: str = ""
    tools: tuple[Tool, ...] = ()
    trust: Trust = field(default_factory=Trust)
    missing_certificates: tuple[str, ...] = ()
    installed: str = ""
    live: LiveMember | None = None
    is_newborn: bool = False
    refusal: str = ""
    etcdctl: str = ""

    @property
    def has_quorum(self) -> bool:
        """Whether it answers as a voter, and a quorum answers through it."""
        return self.live is not None and self.live.has_quorum and not self.is_learner

    @property
    def is_learner(self) -> bool:
        """Whether it only copies the others' data. It answers like a voter if the others have a quorum."""
        return self.live is not None and self.config is not None and self.config.member in self.live.learners

    @property
    def revision(self) -> int:
        """The revision that it is at; 0 if it does not answer."""
        return self.live.revision if self.live else 0

    @property
    def version(self) -> str:
        """The version that the member reports, or else that of its program or image; empty if none is known."""
        if self.live:
            return self.live.version
        return self.installed or versions.of_image(self.config.image if self.config else "")

    @property
    def cluster_id(self) -> str:
        """The cluster that it belongs to; empty if it does not answer."""
        return self.live.cluster_id if self.live else ""


@dataclass(frozen=True, slots=True)
class RunMarkers:
    """The markers of runs on a host: claim, hold, newest revision that a plan bumps to, newest attempt by run."""

    claim: Claim | None = None
    hold: str = ""
    bumped_to: int = 0
    attempts: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class HostFacts:
    """One host as observed; a worker has only the machine, its kubelet and the markers.

    ``pods`` are what its kubelet runs from files, ``named`` the files that its units name. ``faults`` say why a
    configuration could not be read or used; ``unfit`` says what else a restore needs and does not find.
    ``restart_ends_pods``: on this worker, the policy `services` also ends containers that have old watches.
    ``renewal`` is the command that renews its control plane's certificates, if the distribution has one.
    """

    host: str
    machine: MachineFacts = MachineFacts()
    kubelet: Kubelet = field(default_factory=Kubelet)
    volume: VolumeFacts = VolumeFacts()
    member: MemberFacts = MemberFacts()
    api: ApiServerFacts = ApiServerFacts()
    pods: tuple[StaticPod, ...] = ()
    named: tuple[str, ...] = ()
    needs: StartNeeds = field(default_factory=StartNeeds)
    markers: RunMarkers = RunMarkers()
    faults: tuple[Finding, ...] = ()
    unfit: tuple[Finding, ...] = ()
    restart_ends_pods: bool = False
    renewal: tuple[str, ...] = ()


def owner_of(view: HostFacts, all_masters: Iterable[HostFacts]) -> str:
    """The owner that restored data must have, `UID:GID MODE LABEL`: that of the old data; if it is gone, that on the
    other masters; if no master has data, the user that etcd runs as. Empty if the other masters differ."""
    if view.volume.owner:
        return view.volume.owner
    owners = {other.volume.owner for other in all_masters if other.volume.owner}
    if not owners and view.member.config:
        return f"{view.member.config.owner} 700 ?"
    return owners.pop() if len(owners) == 1 else ""

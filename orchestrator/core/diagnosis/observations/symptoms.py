"""The query that finds out why a component does not work on a host, and its parser."""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.completion import runtime_unit
from orchestrator.core.hosts.distro import pod_of, service_name, unit_of
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import DOCKER, ControlPlaneComponent
from orchestrator.core.hosts.logs import LogEnd, parse_log
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.core.text import printable, to_int
from orchestrator.etcd.wal import segment_position

_MAX_LISTING_CHARS = 100_000
_SNAP_FILE = re.compile(r"^[0-9a-f]{16}-([0-9a-f]{16})\.snap$", re.MULTILINE)
_NO_LOG = LogEnd()
_FIRST_WAL_FILE = "0000000000000000-0000000000000000.wal"


@dataclass(frozen=True, slots=True)
class WalFiles:
    """A member's WAL. Times are in seconds since 1970.

    Attributes:
        is_whole: Whether it starts at its first entry, so that it can be replayed without a database.
        begun_s: When its oldest file was created; 0 if the filesystem does not say.
        images: The images of the control plane's mirror pods in it.
    """

    is_whole: bool
    begun_s: int
    written_s: int
    images: tuple[str, ...] = ()
    names: tuple[str, ...] = ()

    @property
    def first_index(self) -> int:
        position = segment_position(self.names[0]) if self.names else None
        return position[1] if position else 0


@dataclass(frozen=True, slots=True)
class FileReading:
    """The result of reading a member's whole database and WAL. Reading stops at the first damage.

    Attributes:
        applied_index: The last Raft entry that the database has applied.
        wal_index: The last Raft entry in the WAL, or before its damage.
    """

    database_damage: str = ""
    wal_damage: str = ""
    applied_index: int = 0
    wal_index: int = 0
    revision: int = 0

    def skips_writes(self, earlier_revision: int) -> bool:
        """Require an unchanged revision: a member that takes writes may have begun a WAL file that was not read."""
        return not self.wal_damage and self.wal_index < self.applied_index and self.revision <= earlier_revision


@dataclass(frozen=True, slots=True)
class Symptoms:
    """What a host shows about one component. The fields from ``read_only`` on are only for etcd.

    Attributes:
        log: What it has logged since its settings and files were last changed.
        is_log_outdated: Whether it has only logged before that change.
        existing_files: The files that the log reports as missing, although the host has them.
        etcd_units: The host's systemd units with `etcd` in their names.
        oom_kills: The kernel's recent messages about killing a process.
        read_only: The mount point of the data or the WAL, if it is read-only.
        is_headless: Whether the database file lacks a bbolt header.
        is_locked: Whether a process holds the database.
        database_born_s: When the database's file was created; 0 if the filesystem does not say.
        database_written_s: When it was last written, read at the same moment as the WAL's time.
        snapshot_index: The Raft entry of the newest `.snap` file.
        reading: None unless the files were read.
    """

    log: LogEnd = _NO_LOG
    is_log_outdated: bool = False
    kubelet_log: LogEnd = _NO_LOG
    runtime_log: LogEnd = _NO_LOG
    existing_files: tuple[str, ...] = ()
    oom_kills: tuple[str, ...] = ()
    etcd_units: tuple[str, ...] = ()
    read_only: str = ""
    has_database: bool = False
    is_headless: bool = False
    is_locked: bool = False
    wal: WalFiles | None = None
    database_born_s: int = 0
    database_written_s: int = 0
    snapshot_index: int = 0
    reading: FileReading | None = None

    @property
    def may_have_new_wal(self) -> bool:
        """Whether the WAL starts at the first entry, although the database may be older than it."""
        if self.wal is None or not self.wal.is_whole:
            return False
        return not self.wal.begun_s or self.wal.begun_s > self.database_born_s

    @property
    def has_new_wal(self) -> bool:
        """Whether etcd created a new WAL because the old one was missing. It then skips writes as already applied.

        A WAL normally holds every entry that the database has applied. So one that is undamaged, starts at the first
        entry and still ends before that one is not the database's own. ``may_have_new_wal`` needs no reading.
        """
        reading = self.reading
        if reading is None or reading.wal_damage:
            return False
        return self.may_have_new_wal and reading.wal_index < reading.applied_index


def wal_directory(etcd: EtcdConfig) -> str:
    return etcd.wal_dir or f"{etcd.member_path}/wal"


def is_set_up(host: Host, facts: HostFacts, component: ControlPlaneComponent) -> bool:
    """Return whether the host has a manifest or a unit for the component."""
    has_unit = facts.machine.units.get(unit_of(host, component), "not-found") != "not-found"
    return has_unit or pod_of(facts, component) is not None


def stopped_runtime(host: Host, facts: HostFacts) -> str:
    """Return the unit of kubelet's container runtime if it is down or hung, or else an empty string."""
    runtime = runtime_unit(host, facts)
    is_down = facts.machine.runtimes.get(service_name(runtime), "active") not in ("active", "not-found")
    return service_name(runtime) if is_down or runtime in facts.machine.hung_runtimes else ""


def symptoms_query(
    host: Host, facts: HostFacts, component: ControlPlaneComponent, etcd: EtcdConfig | None = None
) -> Script:
    """``etcd`` says where to look for etcd's files. For a host without settings, it may be another master's."""
    has_docker = facts.machine.runtimes.get(service_name(DOCKER)) == "active"
    values: dict[str, str | tuple[str, ...]] = {
        "node": host.node,
        "kubelet": service_name(host.units.kubelet),
        "docker": "yes" if has_docker and DOCKER not in facts.machine.hung_runtimes else "",
        "runtime": stopped_runtime(host, facts),
    }
    if pod := pod_of(facts, component):
        values |= {"namespace": pod.namespace, "pod": pod.name, "container": pod.container}
        values["settings"] = (pod.path, *pod.files)
    else:
        values |= {"unit": unit_of(host, component), "settings": facts.referenced_files}
    if etcd:
        values |= {"data": etcd.data, "member": etcd.member_path, "wal": wal_directory(etcd)}
    return Script(file="observe/symptoms.sh", values=values, timeout_s=timeouts.QUERY_S)


def read_symptoms(facts: Mapping[str, str]) -> Symptoms:
    snapshots = _SNAP_FILE.findall(facts.get("snap_files", "")[:_MAX_LISTING_CHARS])
    return Symptoms(
        log=parse_log(facts.get("component_log", "")),
        is_log_outdated="log_outdated" in facts,
        kubelet_log=parse_log(facts.get("kubelet_log", "")),
        runtime_log=parse_log(facts.get("runtime_log", "")),
        existing_files=_lines(facts.get("existing_files", "")),
        oom_kills=_lines(facts.get("oom_kills", "")),
        etcd_units=tuple(path.rpartition("/")[2] for path in _lines(facts.get("etcd_units", ""))),
        read_only="".join(_lines(facts.get("read_only", ""))[:1]),
        has_database="database_exists" in facts,
        is_headless="database_headless" in facts,
        is_locked="database_locked" in facts,
        wal=_read_wal(facts) if "wal_span" in facts else None,
        database_born_s=to_int(facts.get("database_born", "").strip()[:11]),
        database_written_s=to_int(facts.get("database_written", "").strip()[:11]),
        snapshot_index=int(max(snapshots, default="0"), 16),
    )


def _read_wal(facts: Mapping[str, str]) -> WalFiles:
    first_file, begun, written = (*facts["wal_span"][:200].split(), "", "", "")[:3]
    return WalFiles(
        is_whole=first_file == _FIRST_WAL_FILE,
        begun_s=to_int(begun[:11]),
        written_s=to_int(written[:11]),
        images=_lines(facts.get("wal_images", "")),
        names=tuple(filter(segment_position, facts.get("wal_files", "")[:_MAX_LISTING_CHARS].split())),
    )


def _lines(text: str) -> tuple[str, ...]:
    return tuple(printable(line[:300]) for line in text[-10_000:].splitlines() if line.strip())

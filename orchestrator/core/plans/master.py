"""Hosts as the planners see them, with the paths that a run uses on each host.

What a run creates or sets aside near etcd's data has `kr-RUN` in its name: `kr` marks the file as this tool's, and RUN
is the run's id.
"""

import posixpath
from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host, Inventory


@dataclass(frozen=True, slots=True)
class RunHost:
    """A host in one run. `put-back` knows no more about its hosts, which may have no configuration yet."""

    host: Host
    run: str

    @property
    def name(self) -> str:
        return self.host.name

    @property
    def state(self) -> str:
        """The directory in which this tool stores its state on the host."""
        return self.host.paths.state

    @property
    def run_dir(self) -> str:
        return f"{self.state}/{self.run}"

    @property
    def unpack_dir(self) -> str:
        """The directory into which `put-back` unpacks a backup's archive."""
        return f"{self.run_dir}/files"

    @property
    def archive_path(self) -> str:
        return f"{self.unpack_dir}.tar"

    @property
    def staged_manifest_prefix(self) -> str:
        """The path prefix of the manifests that `--with-settings` has uploaded."""
        return f"{self.run_dir}/manifest."

    @property
    def kept_manifests(self) -> str:
        """The directory that keeps the manifests which the run has replaced."""
        return f"{self.host.paths.manifests}-before.kr-{self.run}"


@dataclass(frozen=True, slots=True)
class Machine(RunHost):
    """A host that a run stops and starts: a master, or a host with an API server and no etcd member."""

    facts: HostFacts


@dataclass(frozen=True, slots=True)
class Master(Machine):
    etcd: EtcdConfig

    @property
    def snapshot_path(self) -> str:
        return f"{self.run_dir}/snapshot.db"

    @property
    def kept_path(self) -> str:
        """The path to which the old member directory is moved, so that it is kept for a rollback.

        The path is next to the data directory, or inside the data directory if that is a filesystem of its own.
        """
        return (
            f"{self.etcd.data}.kr-{self.run}" if self.facts.volume.keeps_beside else f"{self.etcd.data}/.kr-{self.run}"
        )

    @property
    def kept_wal_path(self) -> str:
        """The path to which a separate WAL is moved, or empty if the WAL is in the data directory.

        It is inside the WAL directory, because that directory may be a mount point.
        """
        return f"{self.etcd.wal_dir}/.kr-{self.run}" if self.etcd.wal_dir else ""

    @property
    def kept_description(self) -> str:
        """The phrase for step titles that says where and how the old data is moved."""
        wal = f"; its WAL, file by file, to {self.kept_wal_path}" if self.etcd.wal_dir else ""
        return f"{self.kept_path}, by a rename{wal}"

    @property
    def staged_path(self) -> str:
        """The directory into which etcdutl restores. It is beside the live data, so a rename puts it in place."""
        return f"{posixpath.dirname(self.etcd.member_path)}/.kr-{self.run}.staged"

    @property
    def staged_wal_path(self) -> str:
        """The directory into which a separate WAL is restored, or empty if the WAL is in the data directory."""
        return f"{self.kept_wal_path}.staged" if self.etcd.wal_dir else ""

    @property
    def tool_path(self) -> str:
        return f"{self.run_dir}/etcdutl"

    @property
    def etcd_binary(self) -> str:
        """The path of the etcd binary: the installed one if there is one, and otherwise the run's copy."""
        return self.etcd.program or f"{self.run_dir}/etcd"

    @property
    def join_leftovers(self) -> tuple[str, ...]:
        """The paths that an unfinished `join` may leave behind.

        A join runs a temporary etcd process to copy the other members' data. The paths are that process's WAL, which
        etcd first creates with the suffix `.tmp` (etcd 3.5, server/storage/wal/wal.go), its client socket, and the
        run's copy of the etcd binary.
        """
        binary = () if self.etcd.program else (self.etcd_binary, f"{self.etcd_binary}.part")
        wal = (self.staged_wal_path, f"{self.staged_wal_path}.tmp") if self.staged_wal_path else ()
        return (*wal, f"{posixpath.dirname(self.etcd.member_path)}/kr-{self.run}:0", *binary)

    @property
    def certificates(self) -> tuple[str, ...]:
        """The paths of etcd's peer and client CAs, certificates and keys."""
        peer = self.etcd.peer_tls
        client = self.etcd.client_tls
        return (peer.ca, peer.cert, peer.key, client.ca, client.cert, client.key)


def build_api_hosts(inventory: Inventory, facts_by_host: Mapping[str, HostFacts], run: str) -> tuple[Machine, ...]:
    """Return the hosts that run an API server but no etcd member. Most clusters have none."""
    return tuple(Machine(host, run, facts_by_host[host.name]) for host in inventory.api_hosts)


def build_masters(inventory: Inventory, facts_by_host: Mapping[str, HostFacts], run: str) -> tuple[Master, ...]:
    """Return all masters of the inventory.

    Every master must have an etcd configuration. A preflight check blocks the plan if a configuration is unreadable.
    """
    masters = []
    for host in inventory.masters:
        etcd = facts_by_host[host.name].member.config
        assert etcd is not None
        masters.append(Master(host, run, facts_by_host[host.name], etcd))
    return tuple(masters)

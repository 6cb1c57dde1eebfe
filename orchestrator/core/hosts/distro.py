"""The interface of a Kubernetes distribution.

An implementation does no I/O. It builds the commands for a host, and parses their output into facts.

Some distributions have a vendor's agent: a service on each master that manages etcd and can restore its data on
request. A restore that relies on the agent is called "aided". The parameter ``run`` is always the id of the restore, or
similar operation, that is being planned.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Exec, Script


@dataclass(frozen=True, slots=True)
class Controllers:
    """A host's controller-manager and scheduler.

    Attributes:
        pods: The binary names of the controllers that run as static pods.
        units: The unit names of the controllers that run under systemd.
    """

    pods: tuple[str, ...] = ()
    units: tuple[str, ...] = ()


class Distro(Protocol):
    """One way of installing etcd, the API server and the service that supervises them."""

    @property
    def aided(self) -> bool:
        """Whether the distribution has an agent that can restore etcd on request."""
        ...

    @property
    def default_units(self) -> Mapping[str, str]:
        """The unit names that differ from the general defaults, by inventory key. The inventory overrides them."""
        ...

    @property
    def allows_separate_api_hosts(self) -> bool:
        """Whether API servers may run on hosts that have no etcd member."""
        ...

    @property
    def restart_ends_pods(self) -> bool:
        """Whether restarting a worker's services is expected to stop its containers, as restarting Docker does."""
        ...

    @property
    def controller_ports(self) -> tuple[int, ...]:
        """The ports of controller-manager and scheduler, if they are stopped separately from the runtime."""
        ...

    @property
    def new_master_instructions(self) -> str:
        """Instructions for turning a blank machine into a master, worded as the end of a sentence for the operator.

        `{new}` stands for the new machine's name, and `{other}` for the name of a healthy master.
        """
        ...

    def host_query(self, host: Host) -> Script:
        """Return the first query, which gathers all facts that need no prior knowledge of the host."""
        ...

    def read_host(self, host: Host, facts: dict[str, str], clock_offset_s: float) -> HostFacts:
        """Parse the output of ``host_query``.

        The result has no facts about the data volume yet, and its ``faults`` list what could not be read.
        ``clock_offset_s`` is how far the host's clock is ahead of the laptop's.
        """
        ...

    def volume_query(self, host: Host, facts: HostFacts) -> Script | None:
        """Return the second query, which examines the directory that holds etcd's data (the data volume).

        Return None if the first query found no data volume.
        """
        ...

    def read_volume(self, host_facts: HostFacts, facts: dict[str, str]) -> HostFacts:
        """Return ``host_facts`` completed with ``facts``, which is the output of ``volume_query``."""
        ...

    def units_stopped_before_etcd(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return the units to stop before etcd, as groups in stop order. The units of a group are stopped together."""
        ...

    def units_stopped_with_etcd(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return the units to stop with or after etcd, as groups in stop order."""
        ...

    def remove_api_manifests(self, host: Host, facts: HostFacts, run: str) -> Script | None:
        """Return the script that stops the static pods of the API server and controllers, or None if none is needed.

        The script moves their manifests out of kubelet's directory, into a directory that is named after ``run``.
        """
        ...

    def remove_etcd_manifest(self, host: Host, facts: HostFacts, run: str) -> Script | None:
        """Return the script that moves etcd's manifest out of kubelet's directory, or None if none is needed."""
        ...

    def pod_supervisor_unit(self, host: Host) -> str:
        """Return the unit that stops the containers of static pods, or an empty string if systemd stops everything."""
        ...

    def restore_etcd_manifest(self, host: Host, facts: HostFacts, run: str) -> Script | None:
        """Return the script that moves etcd's manifest back before any unit starts, or None if it was not moved."""
        ...

    def config_paths(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        """Return the paths of the configuration, certificates and keys that are needed to rebuild this host.

        Some of the files and directories may not exist.
        """
        ...

    def specification_query(self, host: Host) -> Script | None:
        """Return the script that prints the cluster specification of a vendor's agent, or None without an agent.

        The specification may contain secrets.
        """
        ...

    def take_snapshot(self, host: Host, facts: HostFacts) -> Script:
        """Return the script that saves a snapshot of this host's member, as a safeguard before a restore."""
        ...

    def schedule_restore(self, host: Host, facts: HostFacts, snapshot: str, sha256: str) -> Script:
        """Return the script that makes the vendor's agent restore the snapshot at etcd's next start."""
        ...

    def replace_member(self, facts: HostFacts) -> tuple[str, Script]:
        """Return the title and script of the plan step that makes the vendor's agent replace a member.

        The agent discards the member's data and adds the member to the cluster again. The script exits without waiting
        for the agent to finish.
        """
        ...

    def start_etcd(self, host: Host, facts: HostFacts) -> Exec:
        """Return the command that starts etcd, and does not wait until etcd is up.

        If one unit starts the whole control plane, including etcd, the command starts that unit.
        """
        ...

    def start_api(self, host: Host, facts: HostFacts, run: str) -> Exec | Script | None:
        """Return the command that starts the API server, or None if the API server starts together with etcd.

        The command runs after the members have been verified to hold the snapshot's data.
        """
        ...

    def start_controllers(self, host: Host, facts: HostFacts, run: str) -> Exec | Script | None:
        """Return the command that starts controller-manager and scheduler, or None if they start with etcd."""
        ...

    def controllers(self, host: Host, facts: HostFacts) -> Controllers:
        """Return how the host runs controller-manager and scheduler."""
        ...

"""A distribution as a pair of independent parts: how etcd is installed, and how the control plane is installed.

kubespray, for example, runs etcd as a unit and the API servers as static pods. The package ``distros`` implements the
parts. They do no I/O: they build the commands for a host, and parse their output into facts.

A host's facts come from two read-only scripts. The first query, `observe/host.sh`, finds out how etcd and the control
plane are installed. The second query examines the data volume that the first one found.

An agent is a vendor's service that manages etcd and can restore its data on request; only Kublr has one.
"""

import posixpath
from collections.abc import Mapping
from copy import replace
from dataclasses import dataclass, field
from typing import Protocol

from orchestrator.core import timeouts
from orchestrator.core.hosts import parse_host
from orchestrator.core.hosts.completion import kubeconfig_candidates, runtime_unit
from orchestrator.core.hosts.etcd_urls import etcd_url_values
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CRI_RUNTIMES, DOCKER, ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.network import api_addresses, uses_only_own_member
from orchestrator.core.hosts.queries import client_values, peer_values
from orchestrator.core.hosts.start_requirements import format_requirements, hash_lines, qualified_image_name
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.script_header import ScriptValues

MEMBER_ROLES = (Role.MASTER, Role.LEFT_OUT)
"""The roles of the hosts on which an etcd member is installed."""


@dataclass(frozen=True, slots=True)
class Controllers:
    """A host's controller-manager and scheduler.

    Attributes:
        pods: The binary names of the controllers that run as static pods.
        units: The unit names of the controllers that run under systemd.
    """

    pods: tuple[str, ...] = ()
    units: tuple[str, ...] = ()


class EtcdSetup(Protocol):
    """How etcd is installed on a master."""

    aided: bool
    """Whether the `aided` strategy, in which a vendor's agent restores, is available. A plan need not use it."""

    def fact_script_inputs(self, host: Host) -> ScriptValues:
        """Return the values that `observe/host.sh` needs to find this master's etcd."""
        ...

    def add_facts(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        """Return ``host_facts`` with the member added, or with faults that explain why it cannot be read."""
        ...

    def etcd_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return the systemd units that run only etcd. A restore stops these units and keeps them stopped.

        The units of one group are stopped by one command, and the groups are stopped in order.
        """
        ...

    def manifests_to_move(self, facts: HostFacts) -> tuple[str, ...]:
        """Return the file names of etcd's manifests that a restore moves away and back."""
        ...

    def config_paths(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        """Return the paths of etcd's configuration, certificates and keys. Some may not exist."""
        ...

    def start_etcd(self, host: Host, facts: HostFacts) -> Exec:
        """Return the command that starts etcd, directly or through a supervising unit. It does not wait."""
        ...

    def specification_query(self, host: Host) -> Script | None:
        """Return the script that prints the agent's cluster specification, which may contain secrets, or None."""
        ...

    def take_snapshot(self, host: Host, facts: HostFacts) -> Script:
        """Return the script that saves a snapshot of a running member's current data, before a restore."""
        ...

    def schedule_restore(self, host: Host, facts: HostFacts, snapshot: str, sha256: str) -> Script:
        """Return the script that makes the vendor's agent restore the snapshot at etcd's next start."""
        ...

    def replace_member(self, facts: HostFacts) -> tuple[str, Script]:
        """Return the title and script of the step in which the agent wipes this member and joins it again.

        The script exits without waiting for the agent to finish.
        """
        ...


class ControlPlaneSetup(Protocol):
    """How the API server, controller-manager and scheduler are installed."""

    allows_separate_api_hosts: bool
    """Whether API servers may run on hosts that have no etcd member."""

    controller_ports: tuple[int, ...]
    """The ports that must be closed before controller-manager and scheduler count as stopped.

    Empty if stopping a unit terminates both processes, because the unit's state then shows that they have stopped.
    """

    def fact_script_inputs(self, host: Host) -> ScriptValues:
        """Return the values that `observe/host.sh` needs to find this host's API server."""
        ...

    def add_facts(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        """Return ``host_facts`` with the static pods and the API server added, and findings for what is missing."""
        ...

    def units_stopped_before_etcd(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return the groups of units to stop before etcd, in stop order."""
        ...

    def units_stopped_with_etcd(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return the control plane's groups of units to stop in the same phase as etcd, in stop order.

        The result excludes etcd's own units. ``Distro`` stops those first.
        """
        ...

    def pod_supervisor_unit(self, host: Host) -> str:
        """Return kubelet's unit if kubelet is what stops the static pods, otherwise an empty string."""
        ...

    def manifests_to_move(self, facts: HostFacts) -> tuple[str, ...]:
        """Return the file names of the control plane's manifests that a restore moves away and back."""
        ...

    def config_paths(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        """Return the paths of the control plane's configuration, certificates and keys. Some may not exist."""
        ...

    def start_api(self, host: Host, facts: HostFacts, run: str) -> Exec | Script | None:
        """Return the command that starts the API server, or None if it starts together with etcd.

        The command runs after the members have been verified to hold the snapshot's data.
        """
        ...

    def start_controllers(self, host: Host, facts: HostFacts, run: str) -> Exec | Script | None:
        """Return the command that starts controller-manager and scheduler, or None if they start together with etcd."""
        ...

    def controllers(self, host: Host, facts: HostFacts) -> Controllers: ...


class AssumedFiles(Protocol):
    """Files that a host does not have yet, but that its facts are to include."""

    @property
    def manifests(self) -> Mapping[str, str]: ...

    def fact_script_inputs(self) -> ScriptValues:
        """Return what `observe/host.sh` must look up on the host because these files name it."""
        ...

    def amend_output(self, printed: Mapping[str, str]) -> dict[str, str]:
        """Return the output of the first query as it will be."""
        ...

    def amend_facts(self, facts: HostFacts) -> HostFacts:
        """Return the facts after the second query as they will be."""
        ...


@dataclass(frozen=True, slots=True)
class Distro:
    """The two parts of a distribution, and what depends on both.

    Attributes:
        new_master_instructions: The end of a sentence that tells the operator how to turn a blank machine into a
            master. `{new}` stands for that machine's name, and `{other}` for the name of a healthy master.
        default_units: The unit names that differ from the general defaults, by inventory key. The inventory overrides
            them.
        restart_ends_pods: Whether restarting a worker's services is expected to stop its containers, as restarting
            Docker does.
        renewal: The command that renews the control plane's certificates; empty if there is none.
        settings_instructions: Why a restore cannot revert the settings, and what the operator does instead. Empty
            if a restore can.
        other_machines_instructions: What to do if new machines lack the old masters' names or addresses.
        assumed_files: The files that the facts include, by host.
        assumed_manifests: Texts that the facts use in place of a host's manifests, by host and file name.
    """

    etcd: EtcdSetup
    control: ControlPlaneSetup
    new_master_instructions: str
    default_units: Mapping[str, str] = frozendict()
    restart_ends_pods: bool = False
    renewal: tuple[str, ...] = ()
    settings_instructions: str = ""
    other_machines_instructions: str = "give the machines the old masters' names and addresses"
    assumed_files: Mapping[str, AssumedFiles] = field(default_factory=dict, repr=False)
    assumed_manifests: Mapping[str, Mapping[str, str]] = field(default_factory=dict, repr=False)

    @property
    def allows_separate_api_hosts(self) -> bool:
        return self.control.allows_separate_api_hosts

    def host_query(self, host: Host) -> Script:
        """Return the first query. It skips etcd on hosts without a member, and the control plane on workers."""
        # This query runs before the host's container runtime is known, and again afterwards. Before a plan from a file
        # is executed, the facts that it was made from are compared with fresh ones, so both queries must list the same
        # units. A CRI runtime, such as containerd, is therefore always queried as if it were Docker.
        docker = replace(host.units, runtime=DOCKER)
        probed = replace(host, units=docker) if host.units.runtime in CRI_RUNTIMES else host
        units = tuple(
            unit
            for group in (*self.control.units_stopped_before_etcd(probed), *self.units_stopped_with_etcd(probed))
            for unit in group
        )
        etcd = self.etcd.fact_script_inputs(host) if host.role in MEMBER_ROLES else {}
        control = self.control.fact_script_inputs(host) if host.role is not Role.WORKER else {}
        basics = {
            "state": host.paths.state,
            "hosts": host.paths.hosts,
            "kubelet": service_name(host.units.kubelet),
        }
        values = {**basics, **etcd, **control, "units": units}
        if assumed := self.assumed_files.get(host.name):
            values.update(assumed.fact_script_inputs())
        return Script(file="observe/host.sh", values=values, timeout_s=timeouts.QUERY_S)

    def read_host(self, host: Host, facts: dict[str, str], clock_offset_s: float) -> HostFacts:
        """Parse the output of the first query: the machine, its static pods, its API server and its member.

        The result's ``faults`` list what could not be read. ``clock_offset_s`` is how far the host's clock is ahead of
        the laptop's.
        """
        if assumed := self.assumed_files.get(host.name):
            facts = _with_manifests(assumed.amend_output(facts), host.paths.manifests, assumed.manifests)
        host_facts = parse_host.read_basics(host, facts, clock_offset_s)
        if host.role is Role.WORKER:
            return replace(host_facts, restart_ends_pods=self.restart_ends_pods)
        facts = _with_manifests(facts, host.paths.manifests, self.assumed_manifests.get(host.name, {}))
        host_facts = self.control.add_facts(host, host_facts, facts)
        host_facts = replace(host_facts, renewal=self.renewal if host_facts.pods else ())
        return self.etcd.add_facts(host, host_facts, facts) if host.role in MEMBER_ROLES else host_facts

    def volume_query(self, host: Host, facts: HostFacts) -> Script | None:
        """Return the second query, which examines the data volume and what the control plane needs to start.

        For a host that runs only an API server, the query skips the data volume. For other hosts, return None if
        etcd's configuration is unknown.
        """
        etcd = facts.member.config
        lines = [format_requirements(facts.pods)] if facts.pods else []
        lines += [f"login {path}" for path in kubeconfig_candidates(host, facts) if facts.api.is_installed]
        lines += [f"certificate {tls.cert}" for tls in (etcd.server_files if etcd else ())]
        lines += hash_lines(facts.api.flags)
        if etcd and etcd.settings:
            lines += hash_lines(etcd.settings)
        # If kubelet's runtime is down, treat it as hung, so that its images count as unknown and not as missing.
        runtime = runtime_unit(host, facts)
        is_down = facts.machine.runtimes.get(service_name(runtime), "active") not in ("active", "not-found")
        unresponsive = (*facts.machine.hung_runtimes, *((runtime,) if is_down else ()))
        needs = {"needs": "\n".join(lines), "hung": " ".join(unresponsive), "encryption": facts.api.encryption}
        needs["runtime"] = facts.kubelet.runtime
        needs["prefix"] = facts.api.etcd_prefix
        needs |= etcd_url_values(facts)
        if host.role is Role.API:
            return Script(
                file="observe/needs.sh", values={**needs, "shared": facts.api.shared_files}, timeout_s=timeouts.QUERY_S
            )
        if etcd is None:
            return None
        values: dict[str, str | tuple[str, ...]] = {
            **peer_values(etcd),
            **client_values(etcd),
            **needs,
            "data": etcd.data,
            "member": etcd.member_path,
            "seek": "yes" if etcd.seeks_member else "",
            "wal": etcd.wal_dir,
            "image": etcd.image,
            "full_image": etcd.image and qualified_image_name(etcd.image),
            "program": etcd.program,
            "shared": facts.api.shared_files,
        }
        if uses_only_own_member(facts):
            values["port"] = str(facts.api.port)
            values["api_addresses"] = " ".join(api_addresses(host, facts))
            values["kubeconfigs"] = "\n".join(kubeconfig_candidates(host, facts))
        return Script(file="observe/volume.sh", values=values, timeout_s=timeouts.QUERY_S)

    def read_volume(self, host_facts: HostFacts, facts: dict[str, str]) -> HostFacts:
        host_facts = parse_host.read_volume(host_facts, facts)
        assumed = self.assumed_files.get(host_facts.host)
        return assumed.amend_facts(host_facts) if assumed else host_facts

    def units_stopped_with_etcd(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return all groups of units to stop in the same phase as etcd: etcd's own, then the control plane's."""
        etcd = self.etcd.etcd_units(host) if host.role in MEMBER_ROLES else ()
        return (*etcd, *self.control.units_stopped_with_etcd(host))

    def remove_api_manifests(self, host: Host, facts: HostFacts, run: str) -> Script | None:
        """Return the script that moves the manifests of the API server and controllers away, if one is needed."""
        files = self.control.manifests_to_move(facts)
        return move_manifests_script("stop/pods.sh", host, run, *files) if files else None

    def remove_etcd_manifest(self, host: Host, facts: HostFacts, run: str) -> Script | None:
        """Return the script that moves etcd's manifest away, if one is needed."""
        files = self.etcd.manifests_to_move(facts)
        return move_manifests_script("down/pods.sh", host, run, *files) if files else None

    def restore_etcd_manifest(self, host: Host, facts: HostFacts, run: str) -> Script | None:
        """Return the script that moves etcd's manifest back before any unit starts, if one is needed."""
        files = self.etcd.manifests_to_move(facts)
        return move_manifests_script("start/admit.sh", host, run, *files) if files else None


def _with_manifests(printed: Mapping[str, str], directory: str, texts: Mapping[str, str]) -> dict[str, str]:
    """Return the output of the first query as it would be if kubelet's directory had these files."""
    assumed = {f"static_pod_{file}": f"{posixpath.join(directory, file)}\n{text}" for file, text in texts.items()}
    for name, value in printed.items():
        path = value.partition("\n")[0]
        is_replaced = name.startswith("static_pod_") and posixpath.basename(path) in texts
        if not is_replaced:
            assumed[name] = value
    return assumed


def manifests_aside(host: Host, run: str) -> str:
    """Return the directory beside kubelet's in which a run keeps the manifests while their pods must be down."""
    return f"{host.paths.manifests}.kr-{run}"


def move_manifests_script(script: str, host: Host, run: str, *manifests: str) -> Script:
    """Return a call of ``script``, which either moves the manifests out of kubelet's directory or moves them back."""
    values: ScriptValues = {"manifests": host.paths.manifests, "aside": manifests_aside(host, run), "files": manifests}
    return Script(file=script, values=values, timeout_s=timeouts.SMALL_WRITE_S)


def service_name(unit: str) -> str:
    """Add `.service` to a unit's name if it has no suffix."""
    return unit if "." in unit else f"{unit}.service"


def pod_of(facts: HostFacts, component: ControlPlaneComponent) -> StaticPod | None:
    return next((pod for pod in facts.pods if pod.component is component), None)


def unit_of(host: Host, component: ControlPlaneComponent) -> str:
    units = {
        ControlPlaneComponent.ETCD: host.units.etcd,
        ControlPlaneComponent.API_SERVER: host.units.api_server,
        ControlPlaneComponent.CONTROLLER_MANAGER: host.units.controller_manager,
        ControlPlaneComponent.SCHEDULER: host.units.scheduler,
    }
    return service_name(units[component])

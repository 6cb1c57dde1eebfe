"""A distribution as a pair: how etcd is installed, and what runs the control plane. The two vary independently.

kubespray, for example, runs etcd as a unit and the API servers as static pods. Nothing outside ``distros/`` asks
which part a distribution has.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from types import MappingProxyType
from typing import Protocol

from orchestrator.core import timeouts
from orchestrator.core.hosts import parse_host
from orchestrator.core.hosts.distro import Controllers
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CRI_RUNTIMES, DOCKER
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.header import Values
from orchestrator.distros import common
from orchestrator.distros.host_files import together
from orchestrator.distros.static_pods import read_pods

MEMBER_ROLES = (Role.MASTER, Role.LEFT_OUT)


class EtcdPart(Protocol):
    """How etcd is installed on a master."""

    aided: bool
    """Whether a vendor's agent can do the restore."""

    def values(self, host: Host) -> Values:
        """Return the values that `observe/host.sh` needs to find this master's etcd."""
        ...

    def read(self, host: Host, view: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        """Add the member to the view; add what cannot be read to the view's faults."""
        ...

    def units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return the units to stop and hold for etcd alone."""
        ...

    def manifests(self, view: HostFacts) -> tuple[str, ...]:
        """Return the files of its static pods that the run moves away and back."""
        ...

    def files(self, host: Host, view: HostFacts) -> tuple[str, ...]:
        """Return the paths of its configuration, certificates and keys; some may be missing."""
        ...

    def start(self, host: Host, view: HostFacts) -> Exec:
        """Start etcd, or the unit that starts everything else; return before it is up."""
        ...

    def specification(self, host: Host) -> Script | None:
        """Print the cluster's specification as a vendor's agent has it; None without one. It may have secrets."""
        ...

    def take_snapshot(self, host: Host, view: HostFacts) -> Script:
        """Take a safety snapshot from a member that still answers."""
        ...

    def schedule(self, host: Host, view: HostFacts, snapshot: str, sha256: str) -> Script:
        """Make the vendor's agent restore at the next start of etcd."""
        ...

    def replace_member(self, view: HostFacts) -> tuple[str, Script]:
        """Make the vendor's agent discard this member and join it again."""
        ...


class ControlPart(Protocol):
    """How API server, controller-manager and scheduler are installed."""

    api_apart: bool
    """Whether API servers may have hosts of their own."""

    ports: tuple[int, ...]
    """The ports of controller-manager and scheduler, if they are stopped separately from the runtime."""

    def values(self, host: Host) -> Values:
        """Return the values that `observe/host.sh` needs to find this host's API server."""
        ...

    def read(self, host: Host, view: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        """Add the API server to the view; add what is missing to the view's ``faults`` or ``unfit``."""
        ...

    def stop_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return the units to stop and hold before etcd ends, in the order of stopping."""
        ...

    def down_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return the units to stop and hold after etcd's own, in the order of stopping."""
        ...

    def ender(self, host: Host) -> str:
        """Return the unit that ends the containers of static pods; empty if there is none."""
        ...

    def manifests(self, view: HostFacts) -> tuple[str, ...]:
        """Return the files of its static pods that the run moves away and back."""
        ...

    def files(self, host: Host, view: HostFacts) -> tuple[str, ...]:
        """Return the paths of its configuration, certificates and keys; some may be missing."""
        ...

    def start_api(self, host: Host, view: HostFacts, run: str) -> Exec | Script | None:
        """Start the API server; None if it starts together with etcd."""
        ...

    def start_controllers(self, host: Host, view: HostFacts, run: str) -> Exec | Script | None:
        """Start controller-manager and scheduler; None if they start together with etcd."""
        ...

    def controllers(self, host: Host, view: HostFacts) -> Controllers:
        """Return how the host runs controller-manager and scheduler."""
        ...


@dataclass(frozen=True, slots=True)
class Pair:
    """Implements ``core.hosts.distro.Distro``."""

    etcd: EtcdPart
    control: ControlPart
    new_master: str
    default_units: Mapping[str, str] = field(default_factory=lambda: MappingProxyType({}))
    restart_ends_pods: bool = False
    renewal: tuple[str, ...] = ()

    @property
    def aided(self) -> bool:
        return self.etcd.aided

    @property
    def api_apart(self) -> bool:
        return self.control.api_apart

    @property
    def controller_ports(self) -> tuple[int, ...]:
        return self.control.ports

    def look_at_host(self, host: Host) -> Script:
        # The runtime is not known yet, and the answer must be the same once it is: a saved plan compares it.
        docker = host.units.model_copy(update={"runtime": DOCKER})
        probed = host.model_copy(update={"units": docker}) if host.units.runtime in CRI_RUNTIMES else host
        units = tuple(unit for group in (*self.stop_units(probed), *self.down_units(probed)) for unit in group)
        etcd = self.etcd.values(host) if host.role in MEMBER_ROLES else {}
        control = self.control.values(host) if host.role is not Role.WORKER else {}
        basics = {"state": host.paths.state, "hosts": host.paths.hosts, "kubelet": common.service(host.units.kubelet)}
        values = {**basics, **etcd, **control, "units": units}
        return Script(file="observe/host.sh", values=values, timeout_s=timeouts.LOOK_S)

    def read_host(self, host: Host, facts: dict[str, str], clock_offset_s: float) -> HostFacts:
        view = parse_host.read_basics(host, facts, clock_offset_s)
        if host.role is Role.WORKER:
            return replace(view, restart_ends_pods=self.restart_ends_pods)
        pods, findings = read_pods(host, facts)
        view = replace(view, pods=pods, faults=findings, renewal=self.renewal if pods else ())
        view = self.control.read(host, view, facts)
        return self.etcd.read(host, view, facts) if host.role in MEMBER_ROLES else view

    def look_at_volume(self, host: Host, view: HostFacts) -> Script | None:
        return common.look_at_volume(host, view)

    def read_volume(self, view: HostFacts, facts: dict[str, str]) -> HostFacts:
        return parse_host.read_volume(view, facts)

    def stop_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        return self.control.stop_units(host)

    def down_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        etcd = self.etcd.units(host) if host.role in MEMBER_ROLES else ()
        return (*etcd, *self.control.down_units(host))

    def withdraw_api(self, host: Host, view: HostFacts, run: str) -> Script | None:
        files = self.control.manifests(view)
        return common.move("stop/pods.sh", host, run, *files) if files else None

    def withdraw_etcd(self, host: Host, view: HostFacts, run: str) -> Script | None:
        files = self.etcd.manifests(view)
        return common.move("down/pods.sh", host, run, *files) if files else None

    def ender(self, host: Host) -> str:
        return self.control.ender(host)

    def admit(self, host: Host, view: HostFacts, run: str) -> Script | None:
        files = self.etcd.manifests(view)
        return common.move("start/admit.sh", host, run, *files) if files else None

    def files(self, host: Host, view: HostFacts) -> tuple[str, ...]:
        etcd = self.etcd.files(host, view) if host.role in MEMBER_ROLES else ()
        return together((*etcd, *self.control.files(host, view)), view)

    def specification(self, host: Host) -> Script | None:
        return self.etcd.specification(host)

    def take_snapshot(self, host: Host, view: HostFacts) -> Script:
        return self.etcd.take_snapshot(host, view)

    def schedule(self, host: Host, view: HostFacts, snapshot: str, sha256: str) -> Script:
        return self.etcd.schedule(host, view, snapshot, sha256)

    def replace_member(self, view: HostFacts) -> tuple[str, Script]:
        return self.etcd.replace_member(view)

    def start(self, host: Host, view: HostFacts) -> Exec:
        return self.etcd.start(host, view)

    def start_api(self, host: Host, view: HostFacts, run: str) -> Exec | Script | None:
        return self.control.start_api(host, view, run)

    def start_controllers(self, host: Host, view: HostFacts, run: str) -> Exec | Script | None:
        return self.control.start_controllers(host, view, run)

    def controllers(self, host: Host, view: HostFacts) -> Controllers:
        return self.control.controllers(host, view)

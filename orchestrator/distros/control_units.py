"""The control plane as systemd units.

Once a unit has stopped, its process has exited, so a restore need not wait for the controllers' ports to close.
"""

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from orchestrator.core.hosts.distro import Controllers, service_name
from orchestrator.core.hosts.flags import MAX_FLAGS, extract_flags, input_files
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.call import Exec
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.distros import common, host_files
from orchestrator.distros.settings import build_api_server_facts
from orchestrator.distros.static_pods import with_static_pods
from orchestrator.distros.unit import read_service
from orchestrator.etcd.versions import printed_version


class SystemdControlPlane:
    """The ``ControlPlaneSetup`` for components that run as systemd units."""

    allows_separate_api_hosts = True  # API servers may run on hosts without etcd
    controller_ports: tuple[int, ...] = ()  # none to wait for: stopping a unit terminates its process

    def fact_script_inputs(self, host: Host) -> ScriptValues:
        return {"api_unit": service_name(host.units.api_server)}

    def add_facts(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        host_facts = with_static_pods(host, host_facts, facts)
        service = read_service("api", facts)
        argv, api_flags, unit = service.argv, extract_flags(service.argv), service_name(host.units.api_server)
        server = common.with_port(build_api_server_facts(api_flags), dict(api_flags).get("secure-port", ""))
        missing = common.missing_unit_findings(host, host_facts, unit) if host.role is Role.API else ()
        api = replace(
            server,
            is_installed=common.has_usable_unit(host_facts, unit),
            flags=api_flags[:MAX_FLAGS],
            version=printed_version(facts.get("api_program_version", "")),
        )
        referenced_files = (*host_facts.referenced_files, *service.files, *input_files(api_flags))
        return replace(
            host_facts,
            api=api,
            moved_pods=(),
            referenced_files=referenced_files,
            faults=(*host_facts.faults, *missing, *_check_api_server_unit(host, unit, argv)),
        )

    def units_stopped_before_etcd(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return the controllers' units and then the API server's unit; nothing for a worker."""
        return () if host.role is Role.WORKER else (_controller_units(host), (service_name(host.units.api_server),))

    def units_stopped_with_etcd(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return kubelet's unit for a worker, and nothing for other hosts."""
        return ((service_name(host.units.kubelet),),) if host.role is Role.WORKER else ()

    def pod_supervisor_unit(self, host: Host) -> str:
        """Return the unit that stops the static pods: an empty string, because no component is a static pod."""
        return ""

    def manifests_to_move(self, facts: HostFacts) -> tuple[str, ...]:
        """Return nothing, because no component is a static pod."""
        return ()

    def config_paths(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        units = host_files.unit_paths(host, service_name(host.units.api_server), *_controller_units(host))
        return (
            *facts.referenced_files,
            *units,
            *host_files.kubelet_paths(host, service_name(host.units.kubelet)),
        )

    def start_api(self, host: Host, facts: HostFacts, run: str) -> Exec | None:
        """Return the command that starts the API server's unit, or None if the host has none."""
        return common.start_units_command(service_name(host.units.api_server)) if facts.api.is_installed else None

    def start_controllers(self, host: Host, facts: HostFacts, run: str) -> Exec | None:
        """Return the command that starts the controllers' units, or None if the host has none."""
        present = [unit for unit in _controller_units(host) if common.has_usable_unit(facts, unit)]
        return common.start_units_command(*present) if present else None

    def controllers(self, host: Host, facts: HostFacts) -> Controllers:
        return Controllers(units=tuple(unit for unit in _controller_units(host) if common.has_usable_unit(facts, unit)))


def _check_api_server_unit(host: Host, unit: str, argv: Sequence[str]) -> Iterator[Finding]:
    """Block if the API server's unit starts something else. A restore would leave the real API server running."""
    if argv and not any("apiserver" in posixpath.basename(word.partition("=")[0]) for word in argv):
        yield block(
            Check.API_SERVER,
            host.name,
            f"`units.api_server` is {unit}, which starts {argv[0]}, not an API server",
            "set `units.api_server` to the API server's unit; if the unit runs a wrapper: --override api-server",
            can_override=True,
        )


def _controller_units(host: Host) -> tuple[str, ...]:
    return service_name(host.units.controller_manager), service_name(host.units.scheduler)

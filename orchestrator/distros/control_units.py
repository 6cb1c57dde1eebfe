"""The control plane as systemd units.

Once a unit has stopped, its process has exited, so no ports need to be checked.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from orchestrator.core.hosts.distro import Controllers
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.call import Exec
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.header import Values
from orchestrator.distros import common, host_files
from orchestrator.distros.settings import api_server, flags
from orchestrator.distros.unit import read_service


class ControlUnits:
    """The ``ControlPlaneSetup`` for components that run as systemd units."""

    api_apart = True
    ports: tuple[int, ...] = ()

    def values(self, host: Host) -> Values:
        """Return the API server's unit as the value for the host query."""
        return {"api_unit": common.service(host.units.api_server)}

    def read(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        """Add the API server to ``host_facts``, with findings if its unit is missing or starts something else."""
        service = read_service("api", facts)
        argv, api_flags, unit = service.argv, flags(service.argv), common.service(host.units.api_server)
        server = common.with_port(api_server(api_flags), dict(api_flags).get("secure-port", ""))
        missing = common.missing_units(host, host_facts, unit) if host.role is Role.API else ()
        api = replace(server, is_installed=common.is_there(host_facts, unit))
        named = (*host_facts.named, *service.files, *host_files.named_by(api_flags))
        return replace(
            host_facts,
            api=api,
            named=named,
            faults=(*host_facts.faults, *missing, *_check_api_server_unit(host, unit, argv)),
        )

    def stop_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return the controllers' units and then the API server's unit; nothing for a worker."""
        return () if host.role is Role.WORKER else (_controller_units(host), (common.service(host.units.api_server),))

    def down_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return kubelet's unit for a worker, and nothing for other hosts."""
        return ((common.service(host.units.kubelet),),) if host.role is Role.WORKER else ()

    def ender(self, host: Host) -> str:
        """Return an empty string, because systemd stops every component."""
        return ""

    def manifests(self, facts: HostFacts) -> tuple[str, ...]:
        """Return nothing, because no component is a static pod."""
        return ()

    def files(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        """Return the paths of the units, of the files that they refer to, and of kubelet's configuration."""
        units = host_files.of_units(host, common.service(host.units.api_server), *_controller_units(host))
        return (*facts.named, *units, *host_files.of_kubelet(host, common.service(host.units.kubelet)))

    def start_api(self, host: Host, facts: HostFacts, run: str) -> Exec | None:
        """Return the command that starts the API server's unit, or None if the host has none."""
        return common.start(common.service(host.units.api_server)) if facts.api.is_installed else None

    def start_controllers(self, host: Host, facts: HostFacts, run: str) -> Exec | None:
        """Return the command that starts the controllers' units, or None if the host has none."""
        present = [unit for unit in _controller_units(host) if common.is_there(facts, unit)]
        return common.start(*present) if present else None

    def controllers(self, host: Host, facts: HostFacts) -> Controllers:
        """Return the controller units that exist on the host."""
        return Controllers(units=tuple(unit for unit in _controller_units(host) if common.is_there(facts, unit)))


def _check_api_server_unit(host: Host, unit: str, argv: Sequence[str]) -> Iterator[Finding]:
    """Block if the unit starts something else, such as kubelet: the real API server would then keep running."""
    if argv and not any("apiserver" in posixpath.basename(word.partition("=")[0]) for word in argv):
        yield block(
            "api-server",
            host.name,
            f"`units.api_server` is {unit}, which starts {argv[0]}, not an API server",
            "set `units.api_server` to the API server's unit; if this program starts it: --override api-server",
            can_override=True,
        )


def _controller_units(host: Host) -> tuple[str, ...]:
    return common.service(host.units.controller_manager), common.service(host.units.scheduler)

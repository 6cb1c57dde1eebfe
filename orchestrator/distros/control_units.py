"""The control plane as systemd units. When a unit is stopped, its process has ended; no port needs a check."""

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
    """Implements ``distros.pair.ControlPart``."""

    api_apart = True
    ports: tuple[int, ...] = ()

    def values(self, host: Host) -> Values:
        return {"api_unit": common.service(host.units.api_server)}

    def read(self, host: Host, view: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        service = read_service("api", facts)
        argv, words, unit = service.argv, flags(service.argv), common.service(host.units.api_server)
        server = common.with_port(api_server(words), dict(words).get("secure-port", ""))
        missing = common.missing_units(host, view, unit) if host.role is Role.API else ()
        api = replace(server, is_installed=common.is_there(view, unit))
        named = (*view.named, *service.files, *host_files.named_by(words))
        return replace(view, api=api, named=named, faults=(*view.faults, *missing, *_is_another(host, unit, argv)))

    def stop_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        return () if host.role is Role.WORKER else (_controllers(host), (common.service(host.units.api_server),))

    def down_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        return ((common.service(host.units.kubelet),),) if host.role is Role.WORKER else ()

    def ender(self, host: Host) -> str:
        return ""

    def manifests(self, view: HostFacts) -> tuple[str, ...]:
        return ()

    def files(self, host: Host, view: HostFacts) -> tuple[str, ...]:
        units = host_files.of_units(host, common.service(host.units.api_server), *_controllers(host))
        return (*view.named, *units, *host_files.of_kubelet(host, common.service(host.units.kubelet)))

    def start_api(self, host: Host, view: HostFacts, run: str) -> Exec | None:
        return common.start(common.service(host.units.api_server)) if view.api.is_installed else None

    def start_controllers(self, host: Host, view: HostFacts, run: str) -> Exec | None:
        present = [unit for unit in _controllers(host) if common.is_there(view, unit)]
        return common.start(*present) if present else None

    def controllers(self, host: Host, view: HostFacts) -> Controllers:
        return Controllers(units=tuple(unit for unit in _controllers(host) if common.is_there(view, unit)))


def _is_another(host: Host, unit: str, argv: Sequence[str]) -> Iterator[Finding]:
    """Blocks if the unit starts something else, for example kubelet: the API server would outlive the stop."""
    if argv and not any("apiserver" in posixpath.basename(word.partition("=")[0]) for word in argv):
        yield block(
            "api-server",
            host.name,
            f"`units.api_server` is {unit}, which starts {argv[0]}, not an API server",
            "set `units.api_server` to the API server's unit; if this program starts it: --override api-server",
            can_override=True,
        )


def _controllers(host: Host) -> tuple[str, ...]:
    return common.service(host.units.controller_manager), common.service(host.units.scheduler)

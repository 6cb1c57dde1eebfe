"""Looks that all distributions share, and parsers for the answers: disks, addresses, units, etcd's answers. Pure."""

from __future__ import annotations

from dataclasses import replace

from orchestrator.core import timeouts
from orchestrator.core.hosts.completion import login_candidates, runtime_unit
from orchestrator.core.hosts.distro import Controllers
from orchestrator.core.hosts.host_facts import (
    ApiServerFacts,
    HostFacts,
)
from orchestrator.core.hosts.needs import full_name, needs_of
from orchestrator.core.hosts.queries import client_values, peer_values
from orchestrator.core.hosts.static_pods import CONTROLLERS, files_of
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.finding import Finding, Severity, block
from orchestrator.core.text import to_int


def look_at_volume(host: Host, view: HostFacts) -> Script | None:
    """Make the look at a master's data volume, and at what the control plane needs to start. None if etcd's
    configuration is unknown; a host without a member has only the second part."""
    etcd = view.member.config
    lines = [needs_of(view.pods)] if view.pods else []
    lines += [f"login {path}" for path in login_candidates(host, view) if view.api.is_installed]
    lines += [f"certificate {tls.cert}" for tls in (etcd.server_files if etcd else ())]
    runtime = runtime_unit(host, view)  # if it is down, what another runtime lacks proves nothing
    is_down = view.machine.runtimes.get(service(runtime), "active") not in ("active", "not-found")
    silent = (*view.machine.hung_runtimes, *((runtime,) if is_down else ()))
    needs = {"needs": "\n".join(lines), "hung": " ".join(silent), "encryption": view.api.encryption}
    needs["runtime"] = view.kubelet.runtime
    if host.role is Role.API:
        return Script(
            file="observe/needs.sh", values={**needs, "shared": view.api.shared_files}, timeout_s=timeouts.LOOK_S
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
        "full_image": etcd.image and full_name(etcd.image),
        "program": etcd.program,
        "prefix": view.api.etcd_prefix,
        "shared": view.api.shared_files,
    }
    return Script(file="observe/volume.sh", values=values, timeout_s=timeouts.LOOK_S)


def save(view: HostFacts) -> Script:
    """Take a safety snapshot through etcd's own gateway."""
    assert view.member.config is not None
    values = {"member": view.member.config.member_path, **client_values(view.member.config)}
    return Script(file="safeguard/take.sh", values=values, timeout_s=timeouts.BACKUP_S)


def start(*units: str) -> Exec:
    """Start the units; do not wait until they are up."""
    return Exec(argv=("systemctl", "start", "--no-block", *units), timeout_s=timeouts.START_UNIT_S, leaves_daemon=True)


def controller_pods(view: HostFacts) -> Controllers:
    """Return the controllers among the host's static pods."""
    return Controllers(pods=tuple(part.value for part in CONTROLLERS if files_of(view.pods, part)))


def move(file: str, host: Host, run: str, *files: str) -> Script:
    """Move manifests of static pods between kubelet's folder and the run's own folder next to it."""
    folder = host.paths.manifests
    values = {"manifests": folder, "aside": f"{folder}.kr-{run}", "files": files}
    return Script(file=file, values=values, timeout_s=timeouts.MARK_S)


def service(unit: str) -> str:
    """Add `.service` to a unit's name if it has no suffix."""
    return unit if "." in unit else f"{unit}.service"


def fault(host: Host, what: str, remedy: str = "") -> Finding:
    """Make the finding that a host's configuration cannot be read or used."""
    return Finding(
        name="manifest",
        severity=Severity.BLOCK,
        host=host.name,
        what=what,
        remedy=remedy or "set `paths.manifests` for this host in the inventory, or correct the file",
    )


def is_there(view: HostFacts, unit: str) -> bool:
    """Whether the host has this unit, and it may start."""
    return view.machine.units.get(unit, "not-found") not in ("not-found", "masked")


def missing_units(host: Host, view: HostFacts, *needed: str) -> tuple[Finding, ...]:
    """Make a finding for each of these units that is missing or masked."""
    found = []
    for unit in needed:
        match view.machine.units.get(unit, "not-found"):
            case "not-found":
                found.append(block("units", host.name, f"no unit {unit}", "set `units` in the inventory"))
            case "masked":
                what = f"{unit} is masked: systemd refuses to start it"
                found.append(block("units", host.name, what, f"systemctl unmask {unit}"))
    return tuple(found)


def with_port(server: ApiServerFacts, text: str) -> ApiServerFacts:
    """Set the API server's port from a text such as `--secure-port=6443`; without a port, keep the default."""
    return replace(server, port=to_int(text.rpartition("=")[2], server.port))

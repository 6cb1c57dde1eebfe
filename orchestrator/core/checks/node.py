"""Checks of what runs containers on a host: kubelet and the container runtime."""

from __future__ import annotations

from collections.abc import Iterator

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.finding import Finding, Severity, block, warn

_ABSENT = ("", "not-found", "masked")
"""A unit that is not there, or cannot start, has a finding of its own on hosts that a restore stops."""


def node(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Findings for a kubelet or a runtime that is down or hangs. What a run has stopped stays down until that run goes
    on or is undone."""
    kubelet = f"{host.units.kubelet}.service"
    state = view.machine.units.get(kubelet, "")
    if state in ("", "not-found"):
        return  # this host runs no pods, for example etcd alone: it needs no runtime
    yield from _certificate(host, view)
    if view.markers.hold:
        if state != "active":
            what = f"{kubelet} is {state}: run {view.markers.hold} holds it down"
            yield warn("kubelet-down", host.name, what, "see `status`; then `resume`, `abort` or `rollback`")
        return
    yield from _kubelet(host, view, kubelet, state)
    yield from _runtime(host, view)


def _certificate(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Report an expired client certificate of kubelet, unless `core.checks.needs` reports the same file."""
    certificate = view.kubelet.certificate
    if certificate is None or any(other.path == certificate.path for other in view.needs.certificates):
        return
    if certificate.state == "expired":
        what = (
            f"kubelet's client certificate in {certificate.path} has expired ({certificate.ends}): "
            "its Node will not become Ready"
        )
        remedy = "renew it before the restore"
        if host.role is Role.WORKER:
            remedy += f", or skip this worker: --without {host.name}"
        yield _of(host, block("certificate-expiry", host.name, what, remedy, can_override=True))


def _kubelet(host: Host, view: HostFacts, unit: str, state: str) -> Iterator[Finding]:
    if state == "masked" and host.role is Role.WORKER:
        yield warn("kubelet-down", host.name, f"{unit} is masked: it cannot be restarted", f"systemctl unmask {unit}")
    elif state in ("failed", "activating"):
        what = f"{unit} does not stay up ({state}): it would not start the control plane again"
        remedy = f"read why: journalctl -u {unit} -n 50"
        yield _of(host, block("kubelet-down", host.name, what, remedy, can_override=True))
    elif state not in ("active", *_ABSENT):
        what = f"{unit} is {state}: nothing restarts the containers of this host"
        is_empty = host.role is Role.MASTER and view.member.config and not view.volume.members_on_disk
        leave = "leave it down until the restore starts it: without data, etcd would start an empty cluster"
        yield warn("kubelet-down", host.name, what, leave if is_empty else f"systemctl start {unit}")
    elif state == "active" and view.machine.kubelet_health not in ("", "ok"):
        what = f"{unit} runs, but is not well: {view.machine.kubelet_health}"
        yield warn("kubelet-down", host.name, what, f"systemctl restart {unit}")


def _runtime(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Kubelet can neither end nor start a container without its runtime."""
    for name in view.machine.hung_runtimes:
        what = f"{name} runs, but does not answer: kubelet can neither stop nor start containers"
        yield _of(host, block("runtime-down", host.name, what, f"systemctl restart {name}", can_override=True))
    states = {unit: state for unit, state in view.machine.runtimes.items() if state != "not-found"}
    own = f"{host.units.runtime}.service"
    if view.kubelet.runtime and own in states:  # another runtime that is up does not help
        states = {own: states[own]}
    if not states or "active" in states.values():
        return
    unit = own if own in states else min(states)
    what = f"{unit} is {states[unit]}: no container can start"
    if unit in view.machine.units and states[unit] != "masked":  # the run itself starts it
        yield warn("runtime-down", host.name, what, f"systemctl start {unit}")
    elif unit not in view.machine.units:
        first = f"systemctl unmask {unit} && " if states[unit] == "masked" else ""
        remedy = f"{first}systemctl start {unit}"
        yield _of(host, block("runtime-down", host.name, what, remedy, can_override=True))


def _of(host: Host, finding: Finding) -> Finding:
    """The finding, as a warning on a worker: a restore does not depend on workers."""
    return finding.model_copy(update={"severity": Severity.WARN}) if host.role is Role.WORKER else finding

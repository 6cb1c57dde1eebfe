"""Checks of a host's kubelet and container runtime, and of what they need to start the control plane again."""

import shlex
from collections.abc import Collection, Iterator
from copy import replace

from orchestrator.core.checks.trust import BAD_CERTIFICATE_REMEDY
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.missing_files import describe_loss, group_by_loss
from orchestrator.core.hosts.start_requirements import components_using
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, block, unchecked, warn
from orchestrator.core.text import join_names

_UNAVAILABLE_STATES = ("", "not-found", "masked")
"""The states of a missing or masked unit. If it runs the control plane, another check reports such a unit."""


def check_kubelet_and_runtime(host: Host, facts: HostFacts, nodes: Collection[str] = ()) -> Iterator[Finding]:
    """Report a kubelet or container runtime that is down or hung. ``nodes`` are the snapshot's.

    On a host that a run holds, a stopped kubelet is expected and causes only a warning.
    """
    kubelet = f"{host.units.kubelet}.service"
    state = facts.machine.units.get(kubelet, "")
    if state in ("", "not-found"):
        return  # this host runs no pods (for example, only etcd), so it needs no runtime
    is_needed = host.role is Role.WORKER or _runs_control_plane(facts) or host.node in nodes
    if facts.kubelet.is_disabled and not is_needed:
        if _has_etcd_container(facts) and not facts.markers.hold:
            yield from _check_runtime(host, facts)
        return
    yield from _check_kubelet_certificate(host, facts)
    if facts.markers.hold:
        if state != "active":
            what = f"{kubelet} is {state}: run {facts.markers.hold} keeps it stopped"
            is_cancelled_join = host.role is Role.MASTER and not facts.markers.run_lock
            remedy = "`join` it" if is_cancelled_join else "see `status`; then `resume`, `abort` or `rollback`"
            yield warn(Check.KUBELET_DOWN, host.name, what, remedy)
        return
    if not facts.is_rebuilt:  # kubelet cannot stay up before it is configured
        yield from _check_kubelet(host, facts, kubelet, state)
    yield from _check_runtime(host, facts)


def check_disk_pressure(host: Host, facts: HostFacts, restart: Restart) -> Iterator[Finding]:
    if facts.kubelet.full_disks and restart not in (Restart.NONE, Restart.IF_NEEDED):
        disks = join_names(facts.kubelet.full_disks)
        what = f"{disks} is nearly full: after its restart, kubelet will reject every pod that is not critical"
        yield warn(Check.KUBELET_RESTART, host.name, what, "free some space there first")


def _check_kubelet_certificate(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Report an expired kubelet client certificate, unless the control plane's expiry check covers the same file."""
    certificate = facts.kubelet.certificate
    if certificate is None or any(other.path == certificate.path for other in facts.needs.certificates):
        return
    if certificate.state == "expired":
        what = (
            f"kubelet's client certificate in {certificate.path} has expired ({certificate.ends}): "
            "its Node will not become Ready"
        )
        remedy = "renew it before the restore"
        if host.role is Role.WORKER:
            remedy += f", or exclude this worker: --without {host.name}"
        yield _warn_unless_needed(facts, block(Check.CERTIFICATE_EXPIRY, host.name, what, remedy, can_override=True))


def _check_kubelet(host: Host, facts: HostFacts, unit: str, state: str) -> Iterator[Finding]:
    if state == "masked" and not _runs_control_plane(facts):
        remedy = f"systemctl unmask {unit} && systemctl start {unit}"
        yield warn(Check.KUBELET_DOWN, host.name, f"{unit} is masked: it cannot be restarted", remedy)
    elif state in ("failed", "activating"):
        what = f"{unit} keeps exiting ({state}): it would not start the pods of this host again"
        remedy = f"check its log: journalctl -u {unit} -n 50; then: systemctl start {unit}"
        yield _warn_unless_needed(facts, block(Check.KUBELET_DOWN, host.name, what, remedy, can_override=True))
    elif state not in ("active", *_UNAVAILABLE_STATES):
        what = f"{unit} is {state}: nothing restarts the containers of this host"
        has_no_data = _runs_control_plane(facts) and facts.member.config and not facts.volume.members_on_disk
        leave_down = "leave it stopped until the restore starts it: without data, etcd would start an empty cluster"
        yield warn(Check.KUBELET_DOWN, host.name, what, leave_down if has_no_data else f"systemctl start {unit}")
    elif state == "active" and facts.machine.kubelet_health not in ("", "ok"):
        what = f"{unit} runs, but is unhealthy: {facts.machine.kubelet_health}"
        yield warn(Check.KUBELET_DOWN, host.name, what, f"systemctl restart {unit}")


def _check_runtime(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Report a runtime that is down or hung, because kubelet can neither stop nor start containers without it."""
    for name in facts.machine.hung_runtimes:
        what = f"{name} runs, but does not respond: kubelet can neither stop nor start containers"
        yield _warn_unless_needed(
            facts, block(Check.RUNTIME_DOWN, host.name, what, f"systemctl restart {name}", can_override=True)
        )
    states = {unit: state for unit, state in facts.machine.runtimes.items() if state != "not-found"}
    own = f"{host.units.runtime}.service"
    if facts.kubelet.runtime and own in states:  # only the runtime that kubelet uses matters
        states = {own: states[own]}
    if not states or "active" in states.values():
        return
    unit = own if own in states else min(states)
    what = f"{unit} is {states[unit]}: no container can start"
    if unit in facts.machine.units and states[unit] != "masked":  # the restore starts this unit anyway
        yield warn(Check.RUNTIME_DOWN, host.name, what, f"systemctl start {unit}")
    elif unit not in facts.machine.units:
        unmask = f"systemctl unmask {unit} && " if states[unit] == "masked" else ""
        remedy = f"{unmask}systemctl start {unit}"
        yield _warn_unless_needed(facts, block(Check.RUNTIME_DOWN, host.name, what, remedy, can_override=True))


def _runs_control_plane(facts: HostFacts) -> bool:
    return any(pod.component for pod in (*facts.pods, *facts.moved_pods))


def _has_etcd_container(facts: HostFacts) -> bool:
    return bool(facts.member.config and facts.member.config.image)


def _warn_unless_needed(facts: HostFacts, finding: Finding) -> Finding:
    """Return a warning unless the service runs a part of the control plane, because a restore needs no other."""
    is_needed = _runs_control_plane(facts) or (finding.name == Check.RUNTIME_DOWN and _has_etcd_container(facts))
    return finding if is_needed else replace(finding, severity=Severity.WARN)


def _check_missing_files(host: Host, facts: HostFacts) -> Iterator[Finding]:
    if facts.is_rebuilt:
        for path in facts.needs.missing_files:
            what = f"{components_using(path, facts.pods)} needs {path}, which is neither in the archive nor on the host"
            yield block(Check.MISSING_FILE, host.name, what, "put it on the host", can_override=True)
        return
    for lost, paths in group_by_loss(facts).items():
        if set(paths).isdisjoint(facts.needs.missing_files):  # etcd's own have another check
            continue
        what = f"{lost} does not exist: {components_using(lost, facts.pods)} cannot start without it"
        if len(paths) > 1:
            what = describe_loss(lost, paths)
        remedy = "restore it with `put-back` or from another master, or correct the manifest"
        yield block(Check.MISSING_FILE, host.name, what, remedy, can_override=True)


def check_start_requirements(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Report missing files, missing images and unreadable certificates that would keep a component from restarting.

    A running process may depend on a file or image that was deleted long ago. Nobody notices until it restarts.
    """
    yield from _check_missing_files(host, facts)
    for image in facts.needs.missing_images:
        if facts.is_rebuilt:
            what = f"the run will pull the image {image} before it stops anything"
            yield Finding(name=Check.MISSING_IMAGE, severity=Severity.INFO, host=host.name, what=what)
            continue
        what = (
            f"the image {image} of {components_using(image, facts.pods)} is not on this host: kubelet would "
            "have to pull it"
        )
        remedy = f"pull it before the restore, for example: crictl pull {shlex.quote(image)}"
        yield block(Check.MISSING_IMAGE, host.name, what, remedy, can_override=True)
    for certificate in facts.needs.certificates:
        if certificate.state == "unread":
            users = components_using(certificate.path, facts.pods)
            what = f"{certificate.path} is not a certificate: {users} cannot start with it"
            yield block(Check.CERTIFICATE_UNREAD, host.name, what, BAD_CERTIFICATE_REMEDY, can_override=True)
    if facts.needs.unknown_images and not facts.markers.hold:
        what = "whether it has the control plane's images: its container runtime does not list them"
        yield unchecked(Check.MISSING_IMAGE, host.name, what, "make sure that it has them, or can pull them")

"""Check that a machine has whatever the archive's kubelet and static pods need, and the archive does not have."""

import shlex
from collections.abc import Iterator

from orchestrator.core.backups.path_rules import BALANCERS
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.rebuild.bare_machine import BareMachine
from orchestrator.core.hosts.rebuild.opened_paths import HostNeeds, KubeletNeeds, OpenedPath, PathKind
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.core.settings.value import API_SERVER, host_settings
from orchestrator.core.text import join_names, printable
from orchestrator.etcd.versions import minor_version

_ASKS_FOR_DRIVER = (1, 31)
"""From this version on, kubelet takes the cgroup driver from a runtime that reports it (KEP-4033)."""
_TELLS_DRIVER = {"containerd": (2, 0), "crio": (1, 28)}
_DRIVER_SETTINGS = {
    "containerd": "SystemdCgroup in /etc/containerd/config.toml",
    "crio": "cgroup_manager in /etc/crio",
    "docker": "native.cgroupdriver in /etc/docker/daemon.json",
}


def check_bare_machine(facts: HostFacts, needs: HostNeeds, machine: BareMachine) -> Iterator[Finding]:
    """``facts`` are those that the host will have with its files."""
    host = facts.host
    reported = {*facts.needs.missing_files, *facts.member.missing_certificates}
    for opened in needs.lacking:
        if not machine.has(opened) and opened.path not in reported:
            yield _missing_path(host, opened, machine)
    if machine.unknown_images and not facts.needs.unknown_images:
        what = f"whether it has {join_names(machine.unknown_images)}: its container runtime does not list its images"
        yield unchecked(Check.MISSING_IMAGE, host, what, "make sure that it has them, or can pull them")
    if needs.kubelet:
        yield from _check_kubelet_version(facts, needs.kubelet, machine)
        yield from _check_runtime(host, needs.kubelet, machine)
        yield from _check_cgroup_root(host, needs.kubelet, machine)
        if machine.has_swap and not needs.kubelet.allows_swap:
            remedy = "run `swapoff -a` there, and remove swap from /etc/fstab"
            yield block(Check.KUBEADM_PREFLIGHT, host, "swap is on, and kubelet would exit", remedy, can_override=True)


def check_balancer_units(host: str, needs: HostNeeds) -> Iterator[Finding]:
    for unit in needs.balancer_units:
        what = f"{unit} was not a static pod: the run will write {BALANCERS[unit]}, but not install or start it"
        remedy = (
            f"if the cluster's endpoint needs {unit}, set it up before you confirm; after the run, check that file, "
            f"then: systemctl enable {unit} && systemctl restart {unit}"
        )
        yield warn(Check.UNITS, host, what, remedy)


def _missing_path(host: str, opened: OpenedPath, machine: BareMachine) -> Finding:
    found = machine.paths.get(opened.path, "missing")
    what = f"{opened.user} needs {opened.path}, which is neither in the archive nor on the host"
    if found != "missing":
        what = f"{opened.user} needs {opened.path}, which the archive lacks; the host has only: {found}"
    remedy = _way_to_get(opened)
    if opened.user != "kubelet":
        remedy += f"; to rebuild without {opened.user}: --override {Check.MISSING_FILE}"
    return block(Check.MISSING_FILE, host, printable(what), printable(remedy), can_override=True)


def _way_to_get(opened: OpenedPath) -> str:
    if opened.is_configuration:
        return "put it on the host, from your configuration management or another copy"
    if opened.path.startswith("/run/systemd/resolve/"):
        return "install systemd-resolved, and run there: systemctl enable --now systemd-resolved"
    if opened.kind is PathKind.SOCKET:
        return "install and start the program that serves it"
    if opened.kind is PathKind.DIRECTORY:
        return f"install or mount what belongs there; if it may be empty, run: mkdir -p {shlex.quote(opened.path)}"
    return "install or create it, as on the old master"


def _check_kubelet_version(facts: HostFacts, kubelet: KubeletNeeds, machine: BareMachine) -> Iterator[Finding]:
    """Another minor version may refuse the archived flags, or ignore settings that it does not know."""
    server = _minor(host_settings(facts).component(API_SERVER).version or facts.api.version)
    installed = _minor(machine.kubelet_version)
    remedy = f"install the cluster's version, {server[0]}.{server[1]}" if server else "install the cluster's version"
    if not machine.has_kubelet:
        yield block(
            Check.TOOLS, facts.host, printable(f"{kubelet.program} is not installed"), remedy, can_override=True
        )
    elif not installed:
        yield unchecked(Check.TOOLS, facts.host, "kubelet's version: it was not reported", remedy)
    elif server and installed != server:
        remedy += f"; if the old master had this one: --override {Check.TOOLS}"
        yield block(Check.TOOLS, facts.host, f"kubelet is version {machine.kubelet_version}", remedy, can_override=True)


def _check_cgroup_root(host: str, kubelet: KubeletNeeds, machine: BareMachine) -> Iterator[Finding]:
    paths = kubelet.cgroup_paths
    if paths and all(machine.paths.get(path, "missing") == "missing" for path in paths):
        what = printable(f"kubelet needs the cgroup {kubelet.cgroup_root}, which this machine does not have")
        remedy = f"create it at every boot; if kubelet's unit does that itself: --override {Check.MISSING_FILE}"
        yield block(Check.MISSING_FILE, host, what, remedy, can_override=True)


def _check_runtime(host: str, kubelet: KubeletNeeds, machine: BareMachine) -> Iterator[Finding]:
    if not machine.sandbox_image:
        what = "which image the container runtime needs for each pod's sandbox: it was not reported"
        yield unchecked(Check.MISSING_IMAGE, host, what, "make sure that it has its pause image, or can pull it")
    if _is_driver_negotiated(machine):
        return
    wanted = printable(kubelet.cgroup_driver)
    if not machine.cgroup_driver:
        what = "the container runtime's cgroup driver: it was not reported"
        yield unchecked(Check.RUNTIME, host, what, f"make sure that it is {wanted}, like kubelet's")
    elif machine.cgroup_driver != wanted:
        what = (
            f"kubelet's cgroup driver is {wanted}, but {machine.runtime} has {machine.cgroup_driver}: pods would fail"
        )
        remedy = f"set {_DRIVER_SETTINGS.get(machine.runtime, 'it')} accordingly, and restart {machine.runtime}"
        yield block(Check.RUNTIME, host, what, remedy, can_override=True)


def _is_driver_negotiated(machine: BareMachine) -> bool:
    first = _TELLS_DRIVER.get(machine.runtime)
    if first is None:
        return False
    return _minor(machine.runtime_version) >= first and _minor(machine.kubelet_version) >= _ASKS_FOR_DRIVER


def _minor(version: str) -> tuple[int, ...]:
    """Return the first two numbers of a version, or none."""
    return minor_version(version) or ()

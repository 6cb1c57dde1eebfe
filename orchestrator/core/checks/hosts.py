"""Checks of one host: its programs, services, runtime and clock."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping

from orchestrator.core.hosts.completion import find_login
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.open_parts import give_to_root
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.finding import Finding, Severity, block, unchecked, warn
from orchestrator.core.timeouts import SLOW_REMEDY

NEEDED_TOOLS = frozenset(
    (
        "base64",
        "cat",
        "cp",
        "date",
        "df",
        "find",
        "flock",
        "getent",
        "grep",
        "head",
        "mv",
        "setsid",
        "sha256sum",
    )
) | frozenset(("sleep", "stat", "sync", "systemctl", "tail", "timeout", "touch", "truncate"))
OLDEST = {"systemd": (219, 0), "coreutils": (8, 22), "util-linux": (2, 23)}
"""What Red Hat 7 and Amazon Linux 2 have. No script uses a younger option without another way."""
CLOCK_WARN_S, CLOCK_BLOCK_S = 1.0, 30.0
SILENT_REMEDY = (
    "repair the connection; for an overloaded host add --host-timeout SECONDS; "
    "leave out a master only if it is lost: --without HOST"
)
REFUSED_REMEDY = "correct the login: `user:`, `key:` or `sudo:` in the inventory, or the password"


def no_answer(inventory: Inventory, why: Mapping[str, str], slow: Collection[str] = ()) -> Iterator[Finding]:
    """Findings for hosts that did not answer; ``why`` has the reason by host. A lost master is not expected to.
    ``slow`` are the hosts that are reachable, and took too long."""
    for host in inventory.hosts:
        if host.name not in why or host.role is Role.LEFT_OUT:
            continue
        if host.name in slow:
            finding = block("slow-host", host.name, f"the host is reachable, but slow: {why[host.name]}", SLOW_REMEDY)
            yield finding.model_copy(update={"severity": Severity.WARN}) if host.role is Role.WORKER else finding
        elif host.role is Role.WORKER:
            what = f"no answer ({why[host.name]}): a restore stays open until this worker is restarted"
            yield warn("worker-silent", host.name, what, f"if it is gone for good, skip it: --without {host.name}")
        else:
            yield block("no-answer", host.name, f"the host does not answer: {why[host.name]}", SILENT_REMEDY)


def host_is_usable(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Findings for what a restore needs on a master: programs, services, a correct clock."""
    yield from tools(host, view, NEEDED_TOOLS)
    if {"curl", "openssl"} <= view.machine.missing_tools:
        yield block("tools", host.name, "neither curl nor openssl is installed", "install one of the two")
    if not view.machine.systemd and view.machine.kills_user_processes:
        yield block(
            "logind",
            host.name,
            "logind kills a user's processes at logout (KillUserProcesses=yes): a step would die with the connection",
            "set KillUserProcesses=no in logind.conf and restart systemd-logind",
        )
    if parts := view.machine.open_to_state:
        yield block(
            "state-folder",
            host.name,
            f"others than root can write to {host.paths.state}: what is there runs as root",
            f"name another folder in `paths.state`, or run there as root: {give_to_root(parts)}",
        )
    if view.machine.selinux_enforces:
        yield warn(
            "selinux",
            host.name,
            "SELinux is enforcing: restored files may get a label that etcd cannot read",
            "if a member does not start, run restorecon -R on its data volume",
        )
    yield from _programs(host, view)
    if math.isnan(view.machine.clock_offset_s):
        yield unchecked("clock", host.name, "its clock: `date` gave no time", "compare it with this laptop's")
    elif abs(view.machine.clock_offset_s) > CLOCK_WARN_S:
        apart = abs(view.machine.clock_offset_s)
        severity = Severity.BLOCK if apart > CLOCK_BLOCK_S else Severity.WARN
        yield Finding(
            name="clock",
            severity=severity,
            host=host.name,
            what=f"its clock differs from the laptop's by {apart:.0f} s",
            remedy="set the clock; certificates, leases and tokens depend on it",
            can_override=True,
        )


def _programs(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Warns of old programs, and of a sudo that keeps what passes through it."""
    known = view.machine.versions
    old = [
        f"{name} {known[name][0]}.{known[name][1]}" for name in OLDEST if name in known and known[name] < OLDEST[name]
    ]
    if old:
        yield warn(
            "old-host",
            host.name,
            f"older than any host that this program was made for: {', '.join(old)}",
            "try `orchestrator backup` first: it uses the same programs and stops nothing",
        )
    if view.machine.sudo_logs:
        yield warn(
            "sudo-log",
            host.name,
            "sudo logs its input here: the snapshot, with every Secret, would stay in sudo's log",
            "turn it off for this login (sudoers: Defaults:LOGIN !log_input, !log_stdin), or delete that log later",
        )


def api_is_known(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Findings for an API server that the run would not stop: it would write its cached objects into the new data."""
    if not view.api.is_installed and view.api.port in view.machine.listens:
        yield block(
            "api-server",
            host.name,
            f"something listens on port {view.api.port}, but no unit or static pod that the run would stop",
            "set `units.api_server` or `paths.manifests` to the API server; otherwise: --override api-server",
            can_override=True,
        )


def api_login(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Report if the verification cannot log in to this host's API server, or must use another kubeconfig."""
    if not view.needs.logins:
        return
    _, fault = view.needs.logins[0]
    login = find_login(host, view)
    if not login:
        what = f"{fault}: after the restore, objects, watches, controllers and Nodes will not be verified here"
        yield warn("api-login", host.name, what, "set `paths.kubeconfig` to a kubeconfig on this host")
    elif fault:
        what = f"{fault}: the verification reads the API with {login}"
        yield Finding(name="api-login", severity=Severity.INFO, host=host.name, what=what)


def tools(host: Host, view: HostFacts, needed: frozenset[str]) -> Iterator[Finding]:
    """Blocks if a program is missing from the host's PATH."""
    if missing := sorted(needed & view.machine.missing_tools):
        yield block("tools", host.name, f"missing programs: {', '.join(missing)}", "install them")

"""Checks of a single host: its reachability, installed tools, system settings, clock and API server."""

import math
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from copy import replace

from orchestrator.core.checks.sudo_log import check_sudo_log
from orchestrator.core.hosts.completion import find_kubeconfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.parse_host import restrict_to_root_command
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, block, unchecked, warn
from orchestrator.core.text import split_reason
from orchestrator.core.timeouts import SLOW_HOST_ADVICE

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
OLD_CONTROLLERS_VERSIONS = {"systemd": (219, 0), "coreutils": (8, 22), "util-linux": (2, 23)}
"""The oldest supported versions of the system tools, which are those in Red Hat 7 and Amazon Linux 2.

A host script that uses an option of a newer version always has a fallback.
"""
CLOCK_WARN_S, CLOCK_BLOCK_S = 1.0, 30.0
"""The differences between a host's clock and the laptop's above which the check warns and blocks, respectively."""
UNREACHABLE_REMEDY = (
    "repair the connection; for an overloaded host add --host-timeout SECONDS; "
    "exclude a master only if it is lost: --without HOST"
)
LOGIN_REFUSED_REMEDY = "correct the login: `user:`, `key:` or `sudo:` in the inventory, or the password or code"


def unreachable_host_findings(
    inventory: Inventory, errors: Mapping[str, str], slow: Collection[str] = ()
) -> Iterator[Finding]:
    """Report the hosts that did not respond, except for masters that are excluded as lost.

    ``errors`` maps each such host to its error message. ``slow`` lists those that are reachable but timed out.
    Hosts that share a cause get equal findings, which the screen shows as one.
    """
    causes = {name: split_reason(name, error)[1] for name, error in errors.items()}
    counts = Counter((host.role, causes.get(host.name)) for host in inventory.hosts)
    for host in inventory.hosts:
        if host.name not in errors or host.role is Role.LEFT_OUT:
            continue
        is_shared = counts[host.role, causes[host.name]] > 1
        reason = causes[host.name] if is_shared else errors[host.name]
        if host.name in slow:
            finding = block(Check.SLOW_HOST, host.name, f"the host is reachable, but slow: {reason}", SLOW_HOST_ADVICE)
            yield replace(finding, severity=Severity.WARN) if host.role is Role.WORKER else finding
        elif host.role is Role.WORKER:
            what = f"unreachable ({reason}): unless its Node has left, a restore stays unfinished until it restarts"
            remedy = f"if it is permanently lost, exclude it: --without {'HOST' if is_shared else host.name}"
            yield warn(Check.WORKER_SILENT, host.name, what, remedy)
        else:
            yield block(Check.NO_ANSWER, host.name, f"the host is unreachable: {reason}", UNREACHABLE_REMEDY)


def check_host_usable(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Check what a restore needs on a control plane host: tools, a safe state directory and a correct clock."""
    yield from check_required_tools(host, facts, NEEDED_TOOLS)
    if {"curl", "openssl"} <= facts.machine.missing_tools:
        yield block(Check.TOOLS, host.name, "neither curl nor openssl is installed", "install one of the two")
    if not facts.machine.systemd and facts.machine.kills_user_processes:
        yield block(
            Check.LOGIND,
            host.name,
            "logind kills a user's processes at logout (KillUserProcesses=yes): a step would die with the connection",
            "set KillUserProcesses=no in logind.conf and restart systemd-logind",
        )
    if writable_paths := facts.machine.unsafe_state_paths:
        yield block(
            Check.STATE_FOLDER,
            host.name,
            f"users other than root can write to {host.paths.state}, whose contents run as root",
            f"set another directory in `paths.state`, or run there as root: {restrict_to_root_command(writable_paths)}",
        )
    if facts.machine.is_state_in_memory:
        yield block(
            Check.STATE_IN_MEMORY,
            host.name,
            f"{host.paths.state} is in memory (a tmpfs or RAM disk): after a reboot, the run could not be resumed",
            "set `paths.state` to a directory on a disk; to take the risk: --override state-in-memory",
            can_override=True,
        )
    if facts.machine.selinux_enforces:
        yield warn(
            Check.SELINUX,
            host.name,
            "SELinux is enforcing: restored files may get a label that etcd cannot read",
            "if a member does not start, run restorecon -R on its data volume",
        )
    yield from _check_system_tools(host, facts)
    if math.isnan(facts.machine.clock_offset_s):
        yield unchecked(
            Check.CLOCK, host.name, "its clock: `date` did not return a time", "compare it with this laptop's"
        )
    elif abs(facts.machine.clock_offset_s) > CLOCK_WARN_S:
        skew_s = abs(facts.machine.clock_offset_s)
        severity = Severity.BLOCK if skew_s > CLOCK_BLOCK_S else Severity.WARN
        yield Finding(
            name=Check.CLOCK,
            severity=severity,
            host=host.name,
            what=f"its clock differs from the laptop's by {skew_s:.0f} s",
            remedy="set the clock; certificates, leases and tokens depend on it",
            can_override=True,
        )


def _check_system_tools(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Warn about old system tools, and about a sudo that logs transfers."""
    versions = facts.machine.versions
    old = [
        f"{name} {versions[name][0]}.{versions[name][1]}"
        for name in OLD_CONTROLLERS_VERSIONS
        if name in versions and versions[name] < OLD_CONTROLLERS_VERSIONS[name]
    ]
    if old:
        yield warn(
            Check.OLD_HOST,
            host.name,
            f"older than the oldest supported versions: {', '.join(old)}",
            "try `orchestrator backup` first: it uses the same tools and does not stop anything",
        )
    yield from check_sudo_log(host.name, facts.machine.sudo_logs)


def check_unknown_api_server(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Block if the host runs an API server that the restore would not stop.

    Such a server would write its cached objects into the restored etcd.
    """
    if not facts.api.is_installed and facts.api.port in facts.machine.listens:
        yield block(
            Check.API_SERVER,
            host.name,
            f"port {facts.api.port} is in use, but not by a unit or static pod that the run would stop",
            "set `units.api_server` or `paths.manifests` to the API server; otherwise: --override api-server",
            can_override=True,
        )


def check_api_login(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Report if no kubeconfig on this host can authenticate to its API server, or if only a fallback kubeconfig can.

    The credentials are needed to verify the Kubernetes API after the restore.
    """
    if not facts.needs.logins:
        return
    _, fault = facts.needs.logins[0]
    login = find_kubeconfig(host, facts)
    if not login:
        what = f"{fault}: after the restore, objects, watches, controllers and Nodes will not be verified here"
        yield warn(Check.API_LOGIN, host.name, what, "set `paths.kubeconfig` to a kubeconfig on this host")
    elif fault:
        what = f"{fault}: the verification will read the API with {login}"
        yield Finding(name=Check.API_LOGIN, severity=Severity.INFO, host=host.name, what=what)


def check_required_tools(host: Host, facts: HostFacts, needed: frozenset[str]) -> Iterator[Finding]:
    if missing := sorted(needed & facts.machine.missing_tools):
        yield block(Check.TOOLS, host.name, f"missing programs: {', '.join(missing)}", "install them")

"""Find the processes that need a restart in order to see the files that are back.

A container keeps the directory that it has mounted, even if another one takes its name. It sees the files in the new
one only after a restart. The kernel marks such a mount with `//deleted` (proc_pid_mountinfo(5)). And a
process that has started on a wrong CA or key keeps that in its memory.
"""

import posixpath
from collections.abc import Iterator
from dataclasses import dataclass

from orchestrator.core.diagnosis.observations.host_health import HostHealth
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Cause, ClusterState, StaleMount
from orchestrator.core.hosts.distro import pod_of, service_name, unit_of
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.text import shell_line

_WAIT_FOR_ETCD = "timeout 300 sh -c 'until pgrep -x etcd; do sleep 1; done'"


@dataclass(frozen=True, slots=True)
class _Stale:
    """``test`` is a shell condition that holds only for these processes, as `$p`, so a restart is safe to repeat."""

    summary: str
    processes: set[str]
    test: str


def find_stale_mounts(observations: Observations, state: ClusterState) -> Iterator[StaleMount]:
    """Skip a member whose data is in doubt: it may serve that from deleted files too, and a restart would lose it."""
    for name, facts in observations.facts.items():
        host_health = observations.host_health.get(name, HostHealth())
        members = [member for member in state.members if member.host == name]
        if any(member.needs_new_data or not facts.volume.members_on_disk for member in members):
            continue
        if members and facts.volume.is_unused:
            continue
        stale = _deleted_mounts(facts, host_health) or _replaced_files(host_health)
        if stale is None:
            continue
        end = "kill $p; timeout 90 tail --pid=$p -f /dev/null || kill -9 $p"
        commands = [f"for p in $(pgrep ^kube-; pgrep ^etcd); do if {stale.test}; then {end}; fi; done"]
        host = observations.inventory.host(name)
        kubelet = service_name(host.units.kubelet)
        if facts.pods and facts.machine.units.get(kubelet) != "active":
            commands.insert(0, shell_line(("systemctl", "start", kubelet)))
        ended = [component for component in ControlPlaneComponent if component in stale.processes]
        # systemd may not restart a service that has ended normally.
        if units := [unit_of(host, component) for component in ended if not pod_of(facts, component)]:
            commands.append(shell_line(("systemctl", "start", "--no-block", *units)))
        if ControlPlaneComponent.ETCD in stale.processes:  # the next master must not restart before this one is back
            commands.append(_WAIT_FOR_ETCD)
        remedy = f"restart {', '.join(sorted(stale.processes))} on {name}, and check again: one master at a time"
        yield StaleMount(name, Cause(stale.summary, remedy, tuple(commands)))


def _deleted_mounts(facts: HostFacts, host_health: HostHealth) -> _Stale | None:
    # A mount's root is relative to its filesystem, so only the last name can be compared with a flag's path.
    used_names = {part for path in facts.needs.hashes for part in posixpath.dirname(path).split("/") if part}
    mounts = [mount for mount in host_health.deleted_mounts if posixpath.basename(mount.root) in used_names]
    if not mounts:
        return None
    roots = sorted({mount.root for mount in mounts})
    summary = f"the control plane still mounts the deleted {roots[0]}, and does not see the files that are there now"
    patterns = [word for root in roots for word in ("-e", f"{root}//deleted")]
    test = f"{shell_line(('grep', '-qsF', *patterns))} /proc/$p/mountinfo"
    return _Stale(summary, {mount.process for mount in mounts}, test)


def _replaced_files(host_health: HostHealth) -> _Stale | None:
    files = host_health.replaced_files
    if not files:
        return None
    summary = f"the control plane still uses the {files[0].path} that `put-back` has replaced"
    test = " || ".join(f"[ $p = {pid} ]" for pid in sorted({file.pid for file in files}))
    return _Stale(summary, {file.process for file in files}, test)

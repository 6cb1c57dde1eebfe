"""Find the pods that still mount a deleted directory.

A container keeps the directory that it has mounted, even if another one takes its name. It sees the files in the new
one only after a restart. The kernel marks such a mount with `//deleted` (proc_pid_mountinfo(5)).
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator

from orchestrator.core.diagnosis.observations.host_health import HostHealth
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Cause, ClusterState, StaleMount
from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.text import shell_line

_WAIT_FOR_ETCD = "timeout 300 sh -c 'until pgrep -x etcd; do sleep 1; done'"


def find_stale_mounts(observations: Observations, state: ClusterState) -> Iterator[StaleMount]:
    """Skip a member whose data is in doubt: it may serve that from deleted files too, and a restart would lose it."""
    for name, facts in observations.facts.items():
        host_health = observations.host_health.get(name, HostHealth())
        members = [member for member in state.members if member.host == name]
        if any(member.needs_new_data or not facts.volume.members_on_disk for member in members):
            continue
        if members and facts.volume.is_unused:
            continue
        # A mount's root is relative to its filesystem, so only the last name can be compared with a flag's path.
        used_names = {part for path in facts.needs.hashes for part in posixpath.dirname(path).split("/") if part}
        stale = [mount for mount in host_health.deleted_mounts if posixpath.basename(mount.root) in used_names]
        if not stale:
            continue
        roots = sorted({mount.root for mount in stale})
        processes = sorted({mount.process for mount in stale})
        commands = [_end_processes_with(roots)]
        kubelet = service_name(observations.inventory.host(name).units.kubelet)
        if facts.machine.units.get(kubelet) != "active":
            commands.insert(0, shell_line(("systemctl", "start", kubelet)))
        if ControlPlaneComponent.ETCD in processes:  # the next master must not restart before this one is back
            commands.append(_WAIT_FOR_ETCD)
        summary = (
            f"the control plane still mounts the deleted {roots[0]}, and does not see the files that are there now"
        )
        remedy = f"restart {', '.join(processes)} on {name}, and check again: one master at a time"
        yield StaleMount(name, Cause(summary, remedy, tuple(commands)))


def _end_processes_with(roots: list[str]) -> str:
    """Return a line that ends only the processes with these mounts, so that it is safe to repeat."""
    patterns = [word for root in roots for word in ("-e", f"{root}//deleted")]
    has_mount = f"{shell_line(('grep', '-qsF', *patterns))} /proc/$p/mountinfo"
    end = "kill $p; timeout 90 tail --pid=$p -f /dev/null || kill -9 $p"
    return f"for p in $(pgrep ^kube-; pgrep ^etcd); do if {has_mount}; then {end}; fi; done"

"""How long the rolling restart of the workers takes, and which batch size shortens a long restart."""

import math
from collections.abc import Mapping

from orchestrator.core import timeouts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory

LONG_RESTART_S = 30 * 60
"""A plan whose restarts take longer suggests a larger batch."""
WORKER_READY_S = 8
"""The time that a worker needs to restart its services and to report that it is Ready."""
USUAL_PODS_READY_S = 20
"""The time in which restarted containers are assumed to stop, start and pass their readiness probes."""
USUAL_BOOT_S = 30
"""The boot time of a worker that does not report its own."""
_PROBES_PER_BATCH = 2  # one for the Nodes, and one for their pods


def poll_interval_s(batch: int) -> float:
    """Return how often each worker of a batch is checked. Every check queries the masters too."""
    return max(timeouts.WORKER_POLL_S, timeouts.POLL_PER_WORKER_S * batch)


def estimate_restart_s(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> int:
    """Estimate the restart of one worker. A boot takes seconds or minutes, so the workers' last boots decide."""
    restart = inventory.policies.workers.restart
    if restart is Restart.NONE or not inventory.workers:
        return 0
    if restart.is_kubelet_only:
        return WORKER_READY_S
    if restart is Restart.PODS:
        return WORKER_READY_S + USUAL_PODS_READY_S
    machines = [facts_by_host[host.name].machine for host in inventory.workers if host.name in facts_by_host]
    boots_s = sorted(machine.boot_s for machine in machines if machine.boot_s)
    median_s = boots_s[len(boots_s) // 2] if boots_s else USUAL_BOOT_S
    return WORKER_READY_S + math.ceil(1.5 * median_s)  # the shutdown is assumed to take half as long as the boot


def rolling_restart_s(workers: int, batch: int, restart_s: int) -> int:
    """Return the time for all workers, if one takes ``restart_s``. A large batch is checked less often."""
    if not restart_s:
        return 0
    late_checks_s = _PROBES_PER_BATCH * (poll_interval_s(batch) - timeouts.WORKER_POLL_S)
    return round(math.ceil(workers / batch) * (restart_s + late_checks_s))


def estimate_workers_s(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> int:
    workers = len(inventory.workers)
    batch = inventory.policies.workers.batch_size(workers)
    return rolling_restart_s(workers, batch, estimate_restart_s(inventory, facts_by_host))


def better_batch(workers: int, batch: int, restart_s: int) -> int | None:
    """Return the smallest batch that completes a long restart in time, or else the largest that can be recommended.

    That is a quarter of the workers, like a Deployment's default maxUnavailable. Return None if the
    restart is not long, or if the batch has that size already.
    """
    larger = range(batch + 1, math.ceil(workers / 4) + 1)
    if not larger or rolling_restart_s(workers, batch, restart_s) <= LONG_RESTART_S:
        return None
    in_time = (size for size in larger if rolling_restart_s(workers, size, restart_s) <= LONG_RESTART_S)
    return next(in_time, larger[-1])

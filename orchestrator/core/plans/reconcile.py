"""Reconciliation of what the hosts report about runs: which run is still open, and which plan it executes.

A run is open until it has released its locks.

What a host reports is untrusted. No single host decides what is executed on another host or on the laptop:

- Only masters are queried. A run copies its plan to every master before it locks the first master, so a run that is
  unknown to most masters never started.
- All masters must report the same plan. If a laptop died while it was removing a lost master from the plan, only some
  masters have the reduced plan. So the operator's `--without` option is applied to every copy before the comparison.
- A plan that this laptop does not know needs the operator's confirmation. It may contain only scripts from a release of
  this tool, and hooks from the operator's inventory. An abort or a rollback takes only the hook for persistent volumes
  from such a plan, and uses the scripts of this release.
"""

import math
from collections import Counter
from collections.abc import Collection, Mapping

from orchestrator.core.hosts.host_facts import RunLock
from orchestrator.core.model.plan import Plan


def open_runs(run_locks: Mapping[str, str], runs_by_master: Mapping[str, Collection[str]]) -> tuple[str, ...]:
    """Return the runs that have locked masters, ignoring runs that are unknown to most masters.

    If one run has locked a majority of the masters, only that run is returned.

    Args:
        run_locks: For each locked master, the id of the run that has locked it.
        runs_by_master: For each master, the ids of the runs that are recorded there.
    """
    credible = []
    for run, run_lock_count in Counter(run_locks.values()).items():
        witness_count = sum(run in runs for runs in runs_by_master.values())
        if 2 * witness_count < len(runs_by_master):
            continue
        if 2 * run_lock_count > len(runs_by_master):
            return (run,)
        credible.append(run)
    return tuple(sorted(credible))


def median_live_run_lock(run_locks: Collection[RunLock]) -> RunLock | None:
    """Return the lock with the median heartbeat age, or None if that heartbeat is stale and the run may be taken over.

    The laptop that controls a run sends heartbeats to every master. At least half of the masters have a heartbeat that
    is as recent as that of the returned lock.
    """
    by_age = sorted(run_locks, key=lambda run_lock: math.inf if run_lock.silent_s is None else run_lock.silent_s)
    median = by_age[(len(by_age) - 1) // 2] if by_age else None
    return median if median and median.is_held else None


def most_reported_plan(plans_by_host: Mapping[str, Plan | None]) -> Plan | None:
    """Return the plan to display: the one that most masters report. A tie goes to the plan with more masters."""
    plans = [plan for plan in plans_by_host.values() if plan]
    return max(plans, key=lambda plan: (plans.count(plan), -len(plan.inventory.left_out)), default=None)

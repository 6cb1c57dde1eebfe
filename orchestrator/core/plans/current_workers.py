"""Plans the workers of a resumed run again, if the operator has corrected the inventory since.

The plan on the hosts stays as it is. The result is valid for one attempt; a worker's markers keep their names, so a
worker that is done stays done.
"""

from __future__ import annotations

from collections.abc import Mapping

from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.view import MasterView
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory, Role
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.leave_out import fit_quorum
from orchestrator.core.plans.workers import Workers, for_rollback
from orchestrator.core.scripts import used_by

_WORKERS = (Role.WORKER, Role.SKIPPED)


def merge_workers(plan: Plan, current: Inventory) -> Inventory:
    """Return the plan's inventory with the current workers and their policy.

    A worker that the plan skips, or that the current inventory lacks, is skipped.
    """
    planned = plan.inventory
    others = tuple(host for host in planned.hosts if host.role not in _WORKERS)
    taken = {host.name for host in others}
    listed = {host.name: host for host in current.hosts if host.role in _WORKERS and host.name not in taken}
    dropped = [host for host in planned.workers if host.name not in listed] + list(planned.skipped)
    workers = listed | {host.name: host.model_copy(update={"role": Role.SKIPPED}) for host in dropped}
    policy = current.policies.workers
    if plan.kind == "workers":  # `restart-workers --restart` may have overridden the inventory
        policy = policy.model_copy(update={"restart": planned.policies.workers.restart})
    policies = planned.policies.model_copy(update={"workers": policy})
    return planned.model_copy(update={"hosts": (*others, *workers.values()), "policies": policies})


def workers_differ(planned: Inventory, merged: Inventory) -> bool:
    """Return whether the steps of the workers would differ. How the laptop logs in is not part of a step."""

    def essentials(inventory: Inventory) -> object:
        workers = {host.name: (host.node, host.units, host.paths.state) for host in inventory.workers}
        return workers, inventory.policies.workers

    return essentials(planned) != essentials(merged)


def disrupts_more(planned: Inventory, merged: Inventory) -> bool:
    """Return whether the operator must confirm again: there are new workers, or a harsher restart."""
    order = (Restart.NONE, Restart.SERVICES, Restart.PODS, Restart.REBOOT)
    is_harsher = order.index(merged.policies.workers.restart) > order.index(planned.policies.workers.restart)
    return is_harsher or not {host.name for host in merged.workers} <= {host.name for host in planned.workers}


def with_workers(
    plan: Plan, merged: Inventory, views: Mapping[str, MasterView], distro: Distro, scripts: Mapping[str, str]
) -> Plan:
    """Return the plan with new steps for the workers of the merged inventory."""
    inventory = for_rollback(merged) if plan.kind == "rollback" else merged
    is_stale = plan.kind == "restore" and not plan.bump
    restarts = Workers(inventory, views, distro, plan.run, with_masters=False, watches_are_stale=is_stale).phase()
    phases = list(plan.phases)
    for index, phase in enumerate(phases):
        if phase.name is PhaseName.WORKERS:
            on_masters = tuple(step for step in phase.steps if step.name == StepName.WORKERS_PODS)
            phases[index] = restarts.model_copy(update={"steps": (*on_masters, *restarts.steps)})
    files = plan.files | used_by((restarts,), scripts)
    fitted = fit_quorum(plan.kind, merged, tuple(phases))
    return plan.model_copy(update={"inventory": merged, "phases": fitted, "files": files})

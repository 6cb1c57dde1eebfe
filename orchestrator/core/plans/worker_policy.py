"""How a run restarts the workers if the inventory does not say. The plan stores the result.

the run                restart                  batch and max_failures
lowers the revision    pods                     1 and 0
does not               services or if-needed    as `init` writes them, unless the restart stops pods
"""

from collections.abc import Collection
from copy import replace

from orchestrator.core.hosts.distro import Distro
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.defaults import default_batch, default_max_failures, one_at_a_time, with_defaults
from orchestrator.core.inventory.inventory import UNCONTACTED_ROLES, Inventory, Role
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.plans.services import managed_units
from orchestrator.etcd.versions import is_newer

_FIRST_RELEASE_WITH_DEFAULTS = "0.13.0"


def with_worker_defaults(
    inventory: Inventory, distro: Distro, reachable: Collection[str], *, lowers_revision: bool
) -> Inventory:
    """Return the inventory with the defaults of this run. Only a ``reachable`` worker's runtime is known."""
    policy = inventory.policies.workers
    if lowers_revision:  # containers that keep running would miss changes, without an error
        policy = with_defaults(policy, restart=Restart.PODS)
    restarts_runtime = any(
        f"{host.units.runtime}.service" in managed_units(distro, host)
        for host in inventory.workers
        if host.name in reachable
    )
    stops_containers = restarts_runtime or (lowers_revision and distro.restart_ends_pods)
    if stops_containers or not policy.restart.is_kubelet_only:
        return inventory.with_worker_policy(one_at_a_time(policy))
    # Skipped workers count, so that the policy does not change when a worker is skipped after the plan.
    workers = sum(host.role in (Role.WORKER, *UNCONTACTED_ROLES) for host in inventory.hosts)
    policy = with_defaults(policy, batch=default_batch(workers), max_failures=default_max_failures(workers))
    return inventory.with_worker_policy(policy)


def with_defaults_of(plan: Plan, inventory: Inventory, distro: Distro) -> Inventory:
    """Return today's inventory with the defaults that apply to a stored plan, so that only edits differ from it."""
    planned = plan.inventory.policies
    if plan.kind is PlanKind.WORKERS:  # `restart-workers --restart` may have overridden the inventory
        inventory = inventory.with_restart(planned.workers.restart)
    if is_newer(_FIRST_RELEASE_WITH_DEFAULTS, plan.tool_version):
        workers = one_at_a_time(with_defaults(inventory.policies.workers, restart=planned.workers.restart))
        pods = with_defaults(inventory.policies.pods, stop_for_volumes=False)
        policies = replace(inventory.policies, workers=workers, pods=pods)
        return replace(inventory, policies=policies)
    if plan.kind is PlanKind.WORKERS:
        return with_worker_defaults(inventory, distro, plan.host_keys, lowers_revision=False)
    if plan.restores_snapshot:
        return with_worker_defaults(inventory, distro, plan.host_keys, lowers_revision=not plan.bump)
    return inventory

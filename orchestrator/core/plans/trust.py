"""Decide whether the masters' plan and markers can be trusted, before a run is resumed or undone."""

from collections.abc import Collection, Mapping, Sequence
from copy import replace

from orchestrator.core.inventory.declared import VolumesHook
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.call import Exec
from orchestrator.core.model.hooks import Hook, LocalHook
from orchestrator.core.model.outcome import ActionRecord
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName, step_phase
from orchestrator.core.plans.leave_out import leave_out
from orchestrator.core.plans.volumes import with_current_limits
from orchestrator.core.scripts import Scripts, host_calls
from orchestrator.core.text import join_names, shell_line
from orchestrator.errors import HaltedError

_ALLOWED_COMMANDS = frozenset(("systemctl", "test", "true"))
"""The executables that a plan may run directly, without a script."""


def agreed_plan(plans_by_host: Mapping[str, Plan | None], without: Collection[str]) -> Plan:
    """Return the plan that all masters report, after removing the masters named in ``without``.

    ``plans_by_host`` has None for a master whose plan is unreadable. A master that is excluded from the agreed plan may
    report an older plan, because that master has missed the rest of the run. Raises HaltedError if the masters
    disagree.
    """
    reduced = {host: plan and _leave_out_listed(plan, without) for host, plan in plans_by_host.items()}
    for candidate in filter(None, reduced.values()):
        dissenters = {host for host, other in reduced.items() if not _is_same(candidate, other)}
        if 2 * len(dissenters) < len(reduced) and dissenters.isdisjoint(candidate.masters):
            return candidate
    raise HaltedError(f"the masters have different plans: {'; '.join(_describe_variants(reduced))}")


def _leave_out_listed(plan: Plan, names: Collection[str]) -> Plan:
    listed = {host.name for host in plan.inventory.hosts}
    return leave_out(plan, [name for name in names if name in listed])


def _is_same(one: Plan | None, other: Plan | None) -> bool:
    """Return whether two plans do the same thing."""
    if one is None or other is None:
        return False
    return one is other or _comparable(one) == _comparable(other)


def _comparable(plan: Plan) -> Plan:
    """Return the plan without the format and the sentences that ``leave_out`` writes.

    They depend on the release, and on the order in which masters were excluded.
    """
    phases = []
    for phase in plan.phases:
        may_be_reduced = plan.inventory.left_out and phase.barrier is None
        phases.append(replace(phase, note="") if may_be_reduced else phase)
    return replace(plan, losses=(), format=0, phases=tuple(phases))


def _describe_variants(plans_by_host: Mapping[str, Plan | None]) -> list[str]:
    """Describe which masters have which plan, including the `--without` option that could reconcile the plans."""
    hosts: dict[str, list[str]] = {}
    for host, plan in plans_by_host.items():
        label = plan.sha256[:12] if plan else "an unreadable plan"
        if plan and plan.inventory.left_out:
            label += f" (--without {join_names([master.name for master in plan.inventory.left_out])})"
        hosts.setdefault(label, []).append(host)
    return [f"{join_names(names)} {'has' if len(names) == 1 else 'have'} {label}" for label, names in hosts.items()]


def foreign_policy(plan: Plan, inventory: Inventory) -> tuple[str, ...]:
    """Return a phrase that names the plan's hook for persistent volumes if that hook is not the inventory's.

    Return an empty tuple if the plan has the same hook as the operator's inventory, or no hook.
    """
    planned = plan.inventory.policies.volumes
    current = inventory.policies.volumes
    is_foreign = isinstance(planned, VolumesHook) and with_current_limits(planned, current) != current
    return ("the inventory's volumes policy",) if is_foreign else ()


def foreign_parts(plan: Plan, inventory: Inventory, scripts: Scripts) -> tuple[str, ...]:
    """Describe the plan's scripts, hooks and commands that come from neither this tool nor the operator's inventory."""
    policy = inventory.policies.volumes
    allowed_hooks = (policy.hook, policy.undo) if isinstance(policy, VolumesHook) else ()
    foreign = [f"the script {name}" for name, text in plan.files.items() if not scripts.is_genuine(name, text)]
    foreign += foreign_policy(plan, inventory)
    actions = [step.act for phase in plan.phases for step in phase.all_steps]
    hook_actions = [action for action in actions if isinstance(action, Hook | LocalHook)]
    for hook in hook_actions:
        has_only_our_variables = all(map(_is_our_variable, hook.env))
        if hook.argv not in allowed_hooks or not has_only_our_variables:
            foreign.append(f"the hook {shell_line(hook.argv)}")
    commands = [call for call in host_calls(plan.phases) if isinstance(call, Exec)]
    foreign += [f"the program {shell_line(call.argv)}" for call in commands if call.argv[0] not in _ALLOWED_COMMANDS]
    return tuple(dict.fromkeys(foreign))


def _is_our_variable(name: str) -> bool:
    """Return whether this tool sets the variable for hooks. Others, such as PATH or LD_PRELOAD, could inject code."""
    return name.startswith("ORCHESTRATOR_")


def credible_records(plan: Plan, records: Mapping[str, Sequence[ActionRecord]]) -> dict[str, tuple[ActionRecord, ...]]:
    """Return each host's records of steps, without those that a worker reports outside the workers phase.

    A worker's records are evidence only of its own restart, never of the state of the masters.
    """
    control_plane = {host.name for host in plan.inventory.hosts_to_stop}
    credible = {}
    for host, host_records in records.items():
        if host in control_plane:
            credible[host] = tuple(host_records)
        else:
            credible[host] = tuple(record for record in host_records if step_phase(record.step) is PhaseName.WORKERS)
    return credible

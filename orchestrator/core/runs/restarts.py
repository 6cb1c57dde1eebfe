"""The restart that makes a master act at once on its corrected settings.

Otherwise kubelet waits for up to five minutes between the starts of a crashing pod, and it is slow to replace a static
pod while its own API server is down.
"""

from collections.abc import Collection

from orchestrator.core.inventory.host_commands import suggest_on_hosts
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import ProbeAnswer, ProbeVerdict
from orchestrator.core.model.plan import Phase, Plan
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.text import join_names, shell_line
from orchestrator.errors import Task


def hosts_that_do_not_start(phase: Phase, verdict: ProbeVerdict) -> Collection[str]:
    """Leave out a member that runs: if it has other data, its settings are not the cause."""
    if phase.name is PhaseName.API and verdict.answer is not ProbeAnswer.UNKNOWN:
        return verdict.reasons.keys()
    return verdict.exits.keys()


def restart_tasks(plan: Plan, phase: Phase, hosts: Collection[str]) -> list[Task]:
    """Return one task for all these hosts, if any of them needs it."""
    commands = {}
    for name in [host.name for host in plan.inventory.hosts_to_stop if host.name in hosts]:
        if unit := _starting_unit(plan, phase, name):
            # An etcd with `Type=notify` would wait for the members on the next hosts.
            restart = shell_line(("systemctl", "restart", "--no-block", unit))
            commands[name] = ["systemctl daemon-reload", restart]
    if not commands:
        return []
    text = f"After you correct a manifest or a unit on {join_names(list(commands))}, this applies it at once:"
    return [Task(text, suggest_on_hosts(commands, plan.inventory))]


def _starting_unit(plan: Plan, phase: Phase, name: str) -> str | None:
    units = plan.inventory.host(name).units
    if phase.name is PhaseName.START:
        is_pod = any(step.name == StepName.START_ADMIT and step.host == name for step in phase.steps)
        return units.kubelet if is_pod or plan.inventory.distribution == "kublr" else units.etcd
    if phase.name is PhaseName.API and phase.barrier:
        calls = [query.call for query in phase.barrier.looks if query.host == name]
        if any(isinstance(call, Script) and call.values.get("kubelet") for call in calls):
            return units.kubelet
    return None

"""The units that must be stopped before a master's files change, and started afterwards."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.host_commands import suggest_on_hosts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.text import join_names, shell_line
from orchestrator.errors import NextStep, RefusedError, suggest_retry

_RUNNING_STATES = ("active", "activating", "reloading")
_STOPPED_STATES = ("inactive", "failed")


def refuse_running(
    units: Mapping[str, Sequence[str]], facts_by_host: Mapping[str, HostFacts], inventory: Inventory
) -> RefusedError | None:
    """Return the error if any of these units runs, by host."""
    running = _in_states(units, facts_by_host, _RUNNING_STATES)
    if not running:
        return None
    all_units = " ".join(dict.fromkeys(unit for active in running.values() for unit in active))
    return RefusedError(
        f"{join_names(list(running))}: with these files, a running unit could start etcd without the cluster's data; "
        f"run there: systemctl stop {all_units}; if all data is lost, `restore --with-secrets` restores both",
        _on_hosts_then("systemctl stop", running, inventory, suggest_retry()),
    )


def suggest_start(
    units: Mapping[str, Sequence[str]], facts_by_host: Mapping[str, HostFacts], inventory: Inventory, then: NextStep
) -> NextStep:
    """Return the command that starts those of the units that are stopped, followed by ``then``."""
    stopped = _in_states(units, facts_by_host, _STOPPED_STATES)
    return _on_hosts_then("systemctl start --no-block", stopped, inventory, then) if stopped else then


def _in_states(
    units: Mapping[str, Sequence[str]], facts_by_host: Mapping[str, HostFacts], states: Collection[str]
) -> dict[str, list[str]]:
    found = {}
    for host, names in units.items():
        if matching := [unit for unit in names if facts_by_host[host].machine.units.get(unit) in states]:
            found[host] = matching
    return found


def _on_hosts_then(command: str, units: Mapping[str, Sequence[str]], inventory: Inventory, then: NextStep) -> NextStep:
    commands = {host: [f"{command} {shell_line(names)}"] for host, names in units.items()}
    step = suggest_on_hosts(commands, inventory)
    return replace(step, then=(*step.then, then))

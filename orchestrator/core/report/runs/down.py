"""Text and JSON that list the control plane components that are still stopped after a run."""

from collections.abc import Mapping, Sequence

from orchestrator.core.model.component import Component
from orchestrator.core.report.findings import group_hosts_by_message
from orchestrator.core.text import join_names

DOWN_LABEL = "still down"
"""The label for each line that ``down_lines`` returns."""
_COMPONENT_NAMES: Mapping[str, str] = {
    Component.ETCD: "etcd",
    Component.API_SERVER: "API server",
    Component.CONTROLLERS: "controller-manager, scheduler",
}


def down_lines(down: Mapping[str, Sequence[str]]) -> tuple[str, ...]:
    """Return one line for each group of hosts with the same stopped components. ``down`` lists them by host."""
    groups = group_hosts_by_message((host, _describe_components(components)) for host, components in down.items())
    return tuple(f"{join_names(hosts)}: {description}" for description, hosts in groups.items())


def _describe_components(components: Sequence[str]) -> str:
    if Component.UNKNOWN in components:
        return "unknown (no response); the run may have stopped etcd, the API server and the controllers"
    names = ", ".join(name for component, name in _COMPONENT_NAMES.items() if component in components)
    return names or "nothing yet, but the services are held down: they would not start after a reboot"

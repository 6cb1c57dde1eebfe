"""The inventory's workers that have left the cluster."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.inventory.inventory import Host
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.nodes import read_node


def departed_workers(forecast_input: ForecastInput, silent: Iterable[Host]) -> list[str]:
    """Return those whose Nodes have left. A ``node`` may be only a guess, so no live Node may have their address."""
    known = forecast_input.snapshot.names("Node")
    suspects = [host for host in silent if host.node in known and forecast_input.has_left(host.node)]
    live = forecast_input.live
    if live is None or not suspects:
        return []
    addresses = set()
    for name in live.names("Node"):
        with suppress(ObjectError):
            addresses.add(read_node(live.plain_value("Node", name)).address)
    return [host.name for host in suspects if host.address not in addresses]

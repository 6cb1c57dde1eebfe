"""Which of its pod CIDRs a Node's pods use. A network plugin keeps the old one until its host is reset or rebooted."""

from collections.abc import Collection
from contextlib import suppress
from ipaddress import ip_address, ip_network

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.kubernetes.outline_store import OutlineStore


def pod_cidrs(store: OutlineStore | None, name: str) -> set[str]:
    node = store.get("Node", name) if store else None
    return {node.spec.podCIDR, *node.spec.podCIDRs} - {""} if node else set()


def has_any(cidrs: Collection[str], addresses: Collection[str]) -> bool:
    with suppress(ValueError):
        return any(ip_address(address) in ip_network(cidr, strict=False) for cidr in cidrs for address in addresses)
    return False


def uses_live_range(forecast_input: ForecastInput, node: str) -> bool | None:
    """Return None if the Node's pod CIDR has changed, and its host shows pods in both ranges or in neither."""
    old = pod_cidrs(forecast_input.snapshot, node)
    new = pod_cidrs(forecast_input.live, node)
    if old == new:
        return False
    addresses = [*pod.addresses for pod in forecast_input.pods_by_node.get(node, ())]
    uses_new = has_any(new, addresses)
    return None if uses_new == has_any(old, addresses) else uses_new

"""Give a recovered Service its old cluster IPs and node ports, unless another Service uses them."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem

Json = Any

SERVICES = "services"
_IPS_FIELD = "spec.clusterIPs"
_HEALTH_PORT_FIELD = "spec.healthCheckNodePort"
_ADDRESS_FIELD = re.compile(r"spec\.(?:(clusterIPs?)(?:\[\d+\])?|ports\[\d+\]\.nodePort|healthCheckNodePort)")


def _allocations(spec: Mapping[str, Json]) -> Iterator[tuple[str, str]]:
    """Yield the field path and a description of each IP address and node port that is allocated to a Service."""
    for address in spec.get("clusterIPs") or [spec.get("clusterIP")]:
        if address and address != "None":
            yield _IPS_FIELD, f"address {address}"
    for index, port in enumerate(spec.get("ports") or ()):
        if port.get("nodePort"):
            yield f"spec.ports[{index}].nodePort", f"node port {port['nodePort']}"
    if spec.get("healthCheckNodePort"):
        yield _HEALTH_PORT_FIELD, f"node port {spec['healthCheckNodePort']}"


def cluster_ips(service: Mapping[str, Json]) -> list[str]:
    """Return descriptions such as `address 10.96.0.10`."""
    allocations = _allocations(service.get("spec") or {})
    return [address for field, address in allocations if field == _IPS_FIELD]


def services_by_address(services: Iterable[Mapping[str, Json]]) -> dict[str, str]:
    """Map each allocated IP address and node port to the `NAMESPACE/NAME` of the Service that uses it.

    The keys are descriptions such as `address 10.96.0.10` and `node port 30080`.
    """
    holders = {}
    for service in services:
        for _, address in _allocations(service.get("spec") or {}):
            holders[address] = f"{service['metadata'].get('namespace')}/{service['metadata'].get('name')}"
    return holders


def with_old_addresses(item: RecoveryItem, stored: Mapping[str, Json], taken: Mapping[str, str]) -> RecoveryItem:
    """Return a Service's recovery item with the IP addresses and node ports that the Service has in the snapshot.

    ``stored`` is the Service in the snapshot. The addresses and ports in ``taken``, which is the result of
    ``services_by_address``, are omitted. For a Service that exists, see `moved_services`.
    """
    spec = stored.get("spec") or {}
    if item.action is not RecoveryAction.CREATE:
        return item
    ip_fields = {name: spec[name] for name in ("clusterIP", "clusterIPs") if spec.get(name)}
    item = replace(item, value={**item.value, "spec": {**item.value.get("spec", {}), **ip_fields}})
    for field, address in _allocations(spec):
        if address in taken:
            item = _drop_address(item, field, f"{address} is taken by {taken[address]}")
    return item


def without_rejected_address(item: RecoveryItem, response: ApiResponse) -> RecoveryItem | None:
    """Return a Service's recovery item without the IP address or node port that the API server rejected.

    Return None if the response is not such a rejection.
    """
    if item.key.resource != SERVICES or item.action is not RecoveryAction.CREATE or response.status != 422:
        return None
    allocations = dict(_allocations(item.value["spec"]))
    for cause in (response.body.get("details") or {}).get("causes") or ():
        match = _ADDRESS_FIELD.fullmatch(str(cause.get("field")))
        if not match:
            continue
        field = _IPS_FIELD if match[1] else match[0]
        if field in allocations:
            return _drop_address(item, field, f"{allocations[field]} is taken or out of range")
    return None


def _drop_address(item: RecoveryItem, field: str, reason: str) -> RecoveryItem:
    """Remove one IP address or node port from a Service, so that the API server allocates a new one.

    The Service is written after the other Services. Otherwise it could be given an address that one of them needs.
    """
    spec_keys = {_IPS_FIELD: ("clusterIP", "clusterIPs"), _HEALTH_PORT_FIELD: ("healthCheckNodePort",)}.get(field, ())
    spec = {name: value for name, value in item.value["spec"].items() if name not in spec_keys}
    if not spec_keys:
        spec["ports"] = [dict(port) for port in spec["ports"]]
        for index, port in enumerate(spec["ports"]):
            if field == f"spec.ports[{index}].nodePort":
                port.pop("nodePort", None)
    return replace(item, value={**item.value, "spec": spec}, write_order=1).with_remark(
        f"{reason}: a new one is allocated"
    )

"""Give a recovered Service its cluster IPs and node ports back, unless they are taken."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.recovery import Item, RecoveryAction

Json = Any

SERVICES = "services"
_IPS, _HEALTH_PORT = "spec.clusterIPs", "spec.healthCheckNodePort"
_FIELD = re.compile(r"spec\.(?:(clusterIPs?)(?:\[\d+\])?|ports\[\d+\]\.nodePort|healthCheckNodePort)")


def _assigned(spec: Mapping[str, Json]) -> Iterator[tuple[str, str]]:
    """Yield the field and the description of each address and port that only one Service can have."""
    for address in spec.get("clusterIPs") or [spec.get("clusterIP")]:
        if address and address != "None":
            yield _IPS, f"address {address}"
    for number, port in enumerate(spec.get("ports") or ()):
        if port.get("nodePort"):
            yield f"spec.ports[{number}].nodePort", f"node port {port['nodePort']}"
    if spec.get("healthCheckNodePort"):
        yield _HEALTH_PORT, f"node port {spec['healthCheckNodePort']}"


def holders(services: Iterable[Mapping[str, Json]]) -> dict[str, str]:
    """Return which live Service has each address and port."""
    return {
        what: f"{it['metadata'].get('namespace')}/{it['metadata'].get('name')}"
        for it in services
        for _, what in _assigned(it.get("spec") or {})
    }


def with_addresses(item: Item, stored: Mapping[str, Json], live: ApiResponse, taken: Mapping[str, str]) -> Item:
    """Return a new Service with its old addresses, apart from those that are ``taken``; remark on a live one's."""
    spec = stored.get("spec") or {}
    if item.fate is not RecoveryAction.CREATE:
        present = {what for _, what in _assigned(live.body.get("spec") or {})}
        lost = [what for field, what in _assigned(spec) if field == _IPS and what not in present]
        return item.noting(f"it exists without its old {', '.join(lost)}") if lost and live.is_good else item
    addresses = {name: spec[name] for name in ("clusterIP", "clusterIPs") if spec.get(name)}
    item = replace(item, value={**item.value, "spec": {**item.value.get("spec", {}), **addresses}})
    for field, what in _assigned(spec):
        if what in taken:
            item = _without(item, field, f"{what} is taken by {taken[what]}")
    return item


def without_refused_address(item: Item, answer: ApiResponse) -> Item | None:
    """Return the Service without the address or port that the API server refuses; None if it refuses something else."""
    if item.key.resource != SERVICES or item.fate is not RecoveryAction.CREATE or answer.status != 422:
        return None
    assigned = dict(_assigned(item.value["spec"]))
    for cause in (answer.body.get("details") or {}).get("causes") or ():
        found = _FIELD.fullmatch(str(cause.get("field")))
        if found and (field := _IPS if found[1] else found[0]) in assigned:
            return _without(item, field, f"{assigned[field]} is taken or out of range")
    return None


def _without(item: Item, field: str, why: str) -> Item:
    """Drop one address or port. The Service is written late, so that its new one is not another's old one."""
    names = {_IPS: ("clusterIP", "clusterIPs"), _HEALTH_PORT: ("healthCheckNodePort",)}.get(field, ())
    spec = {name: it for name, it in item.value["spec"].items() if name not in names}
    if not names:
        spec["ports"] = [
            {name: it for name, it in port.items() if f"spec.ports[{number}].{name}" != field}
            for number, port in enumerate(spec["ports"])
        ]
    return replace(item, value={**item.value, "spec": spec}, turn=1).noting(f"{why}: it gets a new one")

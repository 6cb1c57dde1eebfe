"""Parse the operator's document into a resolved `Inventory`, or report all of its faults at once.

Some rules involve several keys: names and addresses must be unique, and each `jump` must name a bastion. These rules
work on the unvalidated document, so they report their faults even if some other value is invalid. They skip values of
the wrong type, because the pydantic models report those.
"""

import ipaddress
from collections.abc import Collection, Iterator, Mapping
from copy import replace
from dataclasses import dataclass
from typing import Protocol

from pydantic import ValidationError

from orchestrator.core.inventory.declared import InventoryDocument, Units
from orchestrator.core.inventory.defaults import complete_policies
from orchestrator.core.inventory.document import (
    MAX_CHARACTERS,
    Fault,
    MarkedDocument,
    Path,
    did_you_mean,
    faults_error,
    format_path,
    model_faults,
)
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.inventory.schema import declared_schema
from orchestrator.core.inventory.shorthand import expand_shorthand
from orchestrator.core.inventory.values import MAX_HOSTS
from orchestrator.errors import UsageError

_GROUPS = {
    "masters": Role.MASTER,
    "workers": Role.WORKER,
    "bastions": Role.BASTION,
    "api_servers": Role.API,
}

_SYNONYMS = {
    **dict.fromkeys(("host", "hostname", "ip", "ansible_host"), "address"),
    **dict.fromkeys(("login", "username", "ansible_user"), "user"),
    **dict.fromkeys(("ssh_port", "ansible_port"), "port"),
    **dict.fromkeys(("identity_file", "private_key", "ansible_ssh_private_key_file"), "key"),
    **dict.fromkeys(("bastion", "proxy_jump", "gateway"), "jump"),
    **dict.fromkeys(("become", "ansible_become"), "sudo"),
}
"""Maps wrong keys that operators often write to the correct keys, for suggestions in error messages."""


@dataclass(frozen=True, slots=True)
class _HostEntry:
    """One host of the document, before validation.

    Attributes:
        layers: The defaults, the group's settings and the host's own settings, each keyed by its path in the document.
        settings: The result of merging those layers.
    """

    group: str
    name: str
    layers: Mapping[Path, Mapping[str, object]]
    settings: Mapping[str, object]

    @property
    def path(self) -> Path:
        return (self.group, "hosts", self.name)

    def origin(self, key: str) -> Path:
        """Return the path at which the effective value of this setting was written."""
        layer_paths = [path for path, layer in self.layers.items() if key in layer]
        return (*(layer_paths or [self.path])[-1], key)


class Distribution(Protocol):
    """The part of `hosts.distro.Distro` that the inventory parser needs."""

    @property
    def default_units(self) -> Mapping[str, str]:
        """The unit names that this distribution uses instead of the general defaults."""

    @property
    def allows_separate_api_hosts(self) -> bool:
        """Whether an API server may run on a host that has no etcd member."""


def parse_inventory(document: MarkedDocument, source: str, distros: Mapping[str, Distribution]) -> Inventory:
    """Parse and resolve an inventory.

    ``source`` is the file name to use in messages. ``distros`` maps each distribution's name to the distribution.
    Raises UsageError that lists every fault of the document as ``file:line:column path: message``.
    """
    if document.data is None and document.faults:
        raise faults_error(source, document.faults)
    document = expand_shorthand(document)
    entries = _host_entries(document.data)
    if len(entries) > MAX_HOSTS:
        raise UsageError(f"{source} exceeds the limit of {MAX_HOSTS:,} hosts")
    characters = 0
    for entry in entries:
        characters += len(str(entry.settings))
        if characters > MAX_CHARACTERS:
            raise UsageError(f"{source} exceeds the limit of {MAX_CHARACTERS:,} characters in its hosts' settings")
    faults = [*document.faults, *_model_faults(document, distros), *_misplaced_api_servers(document, distros)]
    for rule in (_duplicate_names, _duplicate_addresses, _duplicate_nodes, _invalid_jumps):
        faults += rule(entries, document)
    if faults:
        raise faults_error(source, faults)
    declared = InventoryDocument.model_validate(document.data)
    return Inventory(
        format=declared.format,
        cluster=declared.cluster,
        distribution=declared.distribution,
        policies=complete_policies(declared.policies, declared.distribution),
        hosts=tuple(_resolve_host(entry, distros[declared.distribution].default_units) for entry in entries),
    )


def _resolve_host(entry: _HostEntry, units: Mapping[str, str]) -> Host:
    node = entry.settings.get("node") or entry.name
    identity = {"name": entry.name, "role": _GROUPS[entry.group], "node": node}
    host = Host.model_validate({**entry.settings, **identity})
    declared = host.units.model_dump(exclude_unset=True)
    if "runtime" in declared:  # the runtime is recognized by its bare name
        declared["runtime"] = host.units.runtime.removesuffix(".service")
    # Only what the operator wrote counts as set: a detected value may replace a default without a warning.
    return replace(host, units=Units.model_construct(set(declared), **{**units, **declared}))


def _model_faults(document: MarkedDocument, distributions: Collection[str]) -> Iterator[Fault]:
    try:
        InventoryDocument.model_validate(document.data, context={"distributions": tuple(distributions)})
    except ValidationError as error:
        yield from model_faults(error, document, declared_schema(distributions), _SYNONYMS)


def _host_entries(data: object) -> tuple[_HostEntry, ...]:
    """Return every host, masters first. A value that should be a mapping but is not is treated as empty."""
    entries = []
    for group in _GROUPS:
        group_data = _mapping_at(data, group)
        for name, host_data in _mapping_at(group_data, "hosts").items():
            layers: dict[Path, Mapping[str, object]] = {
                ("defaults",): _mapping_at(data, "defaults"),
                (group, "settings"): _mapping_at(group_data, "settings"),
                (group, "hosts", name): host_data if isinstance(host_data, Mapping) else {},
            }
            settings: dict[str, object] = {}
            for layer in layers.values():
                settings = _deep_merge(settings, layer)
            entries.append(_HostEntry(group, str(name), layers, settings))
    return tuple(entries)


def _mapping_at(data: object, key: str) -> Mapping[str, object]:
    value = data.get(key) if isinstance(data, Mapping) else None
    return value if isinstance(value, Mapping) else {}


def _deep_merge(base: Mapping[str, object], overrides: Mapping[str, object]) -> dict[str, object]:
    merged = dict(base)
    for key, value in overrides.items():
        base_value = merged.get(key)
        are_mappings = isinstance(base_value, Mapping) and isinstance(value, Mapping)
        merged[key] = _deep_merge(base_value, value) if are_mappings else value  # type: ignore[arg-type]
    return merged


def _duplicate_names(entries: tuple[_HostEntry, ...], document: MarkedDocument) -> Iterator[Fault]:
    first: dict[str, _HostEntry] = {}
    for entry in entries:
        other = first.setdefault(entry.name, entry)
        if other is not entry:
            text = f"the name {entry.name} is already used by {format_path(other.path)}"
            yield document.fault(entry.path, text, at_key=True)


def _duplicate_addresses(entries: tuple[_HostEntry, ...], document: MarkedDocument) -> Iterator[Fault]:
    """Find hosts with the same address and port. Bastions are exempt, because a bastion may also be a master."""
    first: dict[tuple[str, str], str] = {}
    for entry in entries:
        address = entry.settings.get("address")
        if entry.group == "bastions" or not isinstance(address, str):
            continue
        endpoint = (_normalise_address(address), str(entry.settings.get("port") or "22"))
        other = first.setdefault(endpoint, entry.name)
        if other != entry.name:
            text = f"{address} port {endpoint[1]} is already the address of {other}"
            yield document.fault(entry.origin("address"), text)


def _normalise_address(address: str) -> str:
    """Normalise an address, because IPv6 has many spellings and DNS ignores case and a trailing dot."""
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        return address.lower().removesuffix(".")


def _duplicate_nodes(entries: tuple[_HostEntry, ...], document: MarkedDocument) -> Iterator[Fault]:
    first: dict[str, str] = {}
    for entry in entries:
        if entry.group == "bastions":
            continue
        node = str(entry.settings.get("node") or entry.name)
        other = first.setdefault(node, entry.name)
        if other != entry.name:
            yield document.fault(entry.origin("node"), f"{node} is already the Node of {other}")


def _invalid_jumps(entries: tuple[_HostEntry, ...], document: MarkedDocument) -> Iterator[Fault]:
    """Find jumps that do not name a bastion, and bastions that are reached through themselves."""
    jumps = {entry.name: _jump_name(entry) for entry in entries if entry.group == "bastions"}
    groups = {entry.name: entry.group for entry in entries}
    for entry in entries:
        jump = _jump_name(entry)
        if jump is None:
            continue
        cycle = _find_cycle(entry.name, jumps)
        if jump not in groups:
            text = f"{jump} is not a bastion{did_you_mean(jump, jumps)}"
        elif jump not in jumps:
            text = f"{jump} is in {groups[jump]}; a jump must be in bastions"
        elif cycle and entry.name == min(cycle):
            text = f"the jumps form a cycle: {' -> '.join((*cycle, entry.name))}; set `jump: none` on one of them"
        else:
            continue
        yield document.fault(entry.origin("jump"), text)


def _jump_name(entry: _HostEntry) -> str | None:
    jump = entry.settings.get("jump")
    return str(jump) if isinstance(jump, str) and jump != "none" else None


def _find_cycle(start: str, jumps: Mapping[str, str | None]) -> tuple[str, ...]:
    """Return the bastions of the jump cycle through ``start``, or an empty tuple if there is no such cycle."""
    route: list[str] = []
    name: str | None = start
    while name is not None and name not in route:
        route.append(name)
        name = jumps.get(name)
    return tuple(route) if name == start else ()


def _misplaced_api_servers(document: MarkedDocument, distros: Mapping[str, Distribution]) -> Iterator[Fault]:
    declared = document.data if isinstance(document.data, Mapping) else {}
    name = str(declared.get("distribution"))
    if name in distros and not distros[name].allows_separate_api_hosts and declared.get("api_servers"):
        text = f"with {name} every API server runs on a master: list these hosts under masters"
        yield document.fault(("api_servers",), text, at_key=True)

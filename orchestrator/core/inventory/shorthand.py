"""Rewrite the short forms that people plainly mean into the declared form of an inventory.

`schema.inventory_schema` describes the same short forms.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from orchestrator.core.inventory.document import MarkedDocument, Path, dotted
from orchestrator.core.inventory.draft import name_for

OPTIONAL_GROUPS = ("workers", "bastions", "api_servers")
LISTS = ("host_key", "known_hosts")
"""Settings for which one value stands for a list."""


def expand_shorthand(document: MarkedDocument) -> MarkedDocument:
    """Return the document in the declared form; values keep their places in the file. Faults stay for the models."""
    if not isinstance(document.data, Mapping):
        return document
    expander = _Expander(document)
    data = {
        key: value for key, value in document.data.items() if value is not None or key not in ("defaults", "policies")
    }
    if "defaults" in data:
        data["defaults"] = _settings(data["defaults"])
    for name in ("masters", *OPTIONAL_GROUPS):
        if data.get(name) is not None:
            data[name] = expander.group(name, data[name])
    return MarkedDocument(data, expander.keys, expander.values, tuple(expander.faults))


def _settings(settings: object) -> object:
    if not isinstance(settings, Mapping):
        return settings
    return {key: [value] if key in LISTS and isinstance(value, str) else value for key, value in settings.items()}


class _Expander:
    """Expands groups, and moves the marks of what it moves."""

    def __init__(self, document: MarkedDocument) -> None:
        self.document = document
        self.keys, self.values, self.faults = dict(document.keys), dict(document.values), list(document.faults)

    def group(self, name: str, written: object) -> object:
        """Return a group with its hosts by name, or None for an optional group without hosts."""
        is_list = isinstance(written, list)
        if not is_list and not isinstance(written, Mapping):
            return written
        group = dict(written) if isinstance(written, Mapping) else {"hosts": written}
        hosts = group.get("hosts")
        if name in OPTIONAL_GROUPS and hosts in (None, [], {}) and group.keys() <= {"hosts", "settings"}:
            return None
        if "settings" in group:
            group["settings"] = _settings(group["settings"])
        if isinstance(hosts, str | list | Mapping):
            group["hosts"] = self._hosts(name, (name,) if is_list else (name, "hosts"), hosts)
        return group

    def _hosts(self, group: str, path: Path, written: object) -> dict[str, object]:
        hosts: dict[str, object] = {}
        for name, source, host in _entries(path, written):
            target = (group, "hosts", name)
            if name in hosts:
                self.faults.append(self.document.fault(source, f"{name} is already in {dotted(path)}"))
                continue
            if source != target:
                self._move(source, target, host)
            if isinstance(host, str) and source in self.values:
                self.values[*target, "address"] = self.values[source]
            hosts[name] = {"address": host} if isinstance(host, str) else _settings(host)
        return hosts

    def _move(self, source: Path, target: Path, value: object) -> None:
        if source in self.values:
            self.values[target] = self.values[source]
            self.keys[target] = self.keys.get(source, self.values[source])
        for key, below in value.items() if isinstance(value, Mapping) else ():
            self._move((*source, key), (*target, key), below)


def _entries(path: Path, hosts: object) -> Iterator[tuple[str, Path, object]]:
    """Yield each host's name, the path at which it was written, and its address or mapping."""
    if isinstance(hosts, Mapping):
        yield from ((name, (*path, name), host) for name, host in hosts.items())
    elif isinstance(hosts, str):
        yield name_for(hosts), path, hosts
    elif isinstance(hosts, list):
        for index, host in enumerate(hosts):
            place = (*path, index)
            if not isinstance(host, Mapping):
                yield name_for(host) if isinstance(host, str) else str(index), place, host
            elif isinstance(host.get("name"), str):
                yield host["name"], place, {key: value for key, value in host.items() if key != "name"}
            elif "address" in host or len(host) != 1:
                yield name_for(str(host.get("address", index))), place, host
            else:
                yield from _entries(place, host)

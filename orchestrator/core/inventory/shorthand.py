"""Expand the shorthand forms of an inventory, such as a plain list of addresses, into the form that the models accept.

`schema.inventory_schema` describes the same shorthand forms.
"""

from collections.abc import Iterator, Mapping

from orchestrator.core.inventory.document import MarkedDocument, Path, format_path
from orchestrator.core.inventory.draft import to_valid_name

OPTIONAL_GROUPS = ("workers", "bastions", "api_servers")
"""The host groups that an inventory may omit or leave empty."""
LIST_SETTINGS = ("host_key", "known_hosts")
"""List settings that also accept a single value."""


def expand_shorthand(document: MarkedDocument) -> MarkedDocument:
    """Return the document with all shorthand expanded.

    Values keep their positions in the file. Invalid values are left unchanged, so that the models report them.
    """
    if not isinstance(document.data, Mapping):
        return document
    expander = _Expander(document)
    data = {
        key: value for key, value in document.data.items() if value is not None or key not in ("defaults", "policies")
    }
    if "defaults" in data:
        data["defaults"] = _expand_settings(data["defaults"])
    for name in ("masters", *OPTIONAL_GROUPS):
        if data.get(name) is not None:
            data[name] = expander.group(name, data[name])
    return MarkedDocument(data, expander.keys, expander.values, tuple(expander.faults))


def _expand_settings(settings: object) -> object:
    if not isinstance(settings, Mapping):
        return settings
    return {
        key: [value] if key in LIST_SETTINGS and isinstance(value, str) else value for key, value in settings.items()
    }


class _Expander:
    """An expander for the shorthand forms of host groups.

    Expanding moves a value to a new path in the document. The expander records the value's position in the file under
    that new path, so that error messages still point to the right line.
    """

    def __init__(self, document: MarkedDocument) -> None:
        self.document = document
        self.keys, self.values, self.faults = dict(document.keys), dict(document.values), list(document.faults)

    def group(self, name: str, written: object) -> object:
        """Return the group with its hosts keyed by name, or None for an optional group without hosts."""
        is_list = isinstance(written, list)
        if not is_list and not isinstance(written, Mapping):
            return written
        group = dict(written) if isinstance(written, Mapping) else {"hosts": written}
        hosts = group.get("hosts")
        if name in OPTIONAL_GROUPS and hosts in (None, [], {}) and group.keys() <= {"hosts", "settings"}:
            return None
        if "settings" in group:
            group["settings"] = _expand_settings(group["settings"])
        if isinstance(hosts, str | list | Mapping):
            group["hosts"] = self._expand_hosts(name, (name,) if is_list else (name, "hosts"), hosts)
        return group

    def _expand_hosts(self, group: str, path: Path, written: object) -> dict[str, object]:
        hosts: dict[str, object] = {}
        for name, source, host in _host_entries(path, written):
            target = (group, "hosts", name)
            if name in hosts:
                self.faults.append(self.document.fault(source, f"{name} is already in {format_path(path)}"))
                continue
            if source != target:
                self._copy_marks(source, target, host)
            if isinstance(host, str) and source in self.values:
                self.values[*target, "address"] = self.values[source]
            hosts[name] = {"address": host} if isinstance(host, str) else _expand_settings(host)
        return hosts

    def _copy_marks(self, source: Path, target: Path, value: object) -> None:
        """Copy the file positions of ``value`` and of its nested values from the path ``source`` to ``target``."""
        if source in self.values:
            self.values[target] = self.values[source]
            self.keys[target] = self.keys.get(source, self.values[source])
        if isinstance(value, Mapping):
            for key, child in value.items():
                self._copy_marks((*source, key), (*target, key), child)


def _host_entries(path: Path, hosts: object) -> Iterator[tuple[str, Path, object]]:
    """Yield each host's name, the path at which it was written, and its address or mapping."""
    if isinstance(hosts, Mapping):
        yield from ((name, (*path, name), host) for name, host in hosts.items())
    elif isinstance(hosts, str):
        yield to_valid_name(hosts), path, hosts
    elif isinstance(hosts, list):
        for index, host in enumerate(hosts):
            item_path = (*path, index)
            if not isinstance(host, Mapping):
                yield to_valid_name(host) if isinstance(host, str) else str(index), item_path, host
            elif isinstance(host.get("name"), str):
                yield host["name"], item_path, {key: value for key, value in host.items() if key != "name"}
            elif "address" in host or len(host) != 1:
                yield to_valid_name(str(host.get("address", index))), item_path, host
            else:
                yield from _host_entries(item_path, host)

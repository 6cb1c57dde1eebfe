"""Parse an Ansible inventory into groups and variables, from INI, YAML, or the JSON of `ansible-inventory --list`.

Source: ansible-core 2.19, plugins/inventory/{__init__,ini,yaml}.py, inventory/helpers.py and vars/manager.py.
"""

import ast
import re
import string
import warnings
from collections import ChainMap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import accumulate

from orchestrator.core.inventory.file_kinds import INI_SECTION, as_mapping
from orchestrator.core.inventory.shell_words import split_words
from orchestrator.core.inventory.values import MAX_HOSTS
from orchestrator.errors import UsageError
from orchestrator.reasons import InvalidValueError, reason_for

MAX_GROUPS = 2_000
MAX_ENTRIES = 100_000
"""The limit on the hosts and child groups listed in all groups together, counting every repetition."""
MAX_GROUP_DEPTH = 50
_MAX_LINE_CHARACTERS = 500_000
"""The limit for a host's line. A system's CA bundle has about 220,000."""
VAULT_MARKER = "$ANSIBLE_VAULT"
"""The text that marks a value as encrypted with ansible-vault."""
_RANGE = re.compile(r"\[([0-9]{0,18}|[A-Za-z]):([0-9]{1,18}|[A-Za-z])(?::([1-9][0-9]{0,17}))?\]")
_MAX_PATTERN_LENGTH = 300

Variables = dict[str, str]
"""Ansible variables as strings. Null, lists and mappings become empty strings."""


@dataclass(slots=True)
class AnsibleGroup:
    """One group of an Ansible inventory.

    Attributes:
        hosts: The hosts that the group lists directly. The dictionary serves as an ordered set.
        variables: Its variables from the inventory file.
        file_variables: Its variables from the files in `group_vars`.
    """

    hosts: dict[str, None] = field(default_factory=dict)
    children: list[str] = field(default_factory=list)
    variables: Variables = field(default_factory=dict)
    file_variables: Variables = field(default_factory=dict)


@dataclass(slots=True)
class AnsibleInventory:
    """A parsed Ansible inventory.

    Attributes:
        hosts: Each host's own variables, by host name.
        defaults: The variables that come from ansible.cfg.
        entry_count: How many times any host has been added to any group. It must not exceed ``MAX_ENTRIES``.
    """

    groups: dict[str, AnsibleGroup] = field(default_factory=lambda: {"all": AnsibleGroup()})
    hosts: dict[str, Variables] = field(default_factory=dict)
    defaults: Variables = field(default_factory=dict)
    entry_count: int = 0

    def ensure_group(self, name: str) -> AnsibleGroup:
        """Return the named group, creating it if necessary. Raises UsageError if there are too many groups."""
        if name not in self.groups:
            _check_limit(len(self.groups), MAX_GROUPS, "groups")
            self.groups[name] = AnsibleGroup()
        return self.groups[name]

    def add_hosts(self, group: AnsibleGroup, pattern: str, variables: Variables) -> None:
        """Add the hosts of a pattern such as `node[01:03]:2222`. Raises UsageError."""
        _check_limit(len(pattern), _MAX_PATTERN_LENGTH, "characters in a host's name")
        names, port = _split_port(pattern)
        for host in _expand_ranges(names):
            self.entry_count += 1
            _check_limit(self.entry_count, MAX_ENTRIES, "entries in groups")
            # Ansible takes the port only from the first line that names a host.
            self.hosts.setdefault(host, {"ansible_port": port} if port else {}).update(variables)
            _check_limit(len(self.hosts), MAX_HOSTS, "hosts")
            group.hosts[host] = None

    def members(self, name: str) -> list[str]:
        """Return the hosts of a group and of all its descendants."""
        return list(dict.fromkeys(host for group in self._descendants(name, {}) for host in self.groups[group].hosts))

    def _descendants(self, name: str, visited: dict[str, None]) -> dict[str, None]:
        if name not in visited:
            visited[name] = None
            for child in self.groups[name].children:
                self._descendants(child, visited)
        return visited

    def depths(self) -> dict[str, int]:
        """Return each group's longest distance from the group `all`.

        Raises UsageError if the groups form a cycle or exceed a size limit.
        """
        depths = dict.fromkeys(self.groups, 1) | {"all": 0}
        children = {*group.children for group in self.groups.values()}
        pending: list[tuple[str, ...]] = [(name,) for name in self.groups if name not in children]
        reached: set[str] = set()
        entries = 0
        while pending:
            path = pending.pop()
            *ancestors, name = path
            if name in ancestors:
                raise UsageError(f"the group {name} is among its own children")
            entries += len(self.groups[name].children)
            _check_limit(entries, MAX_ENTRIES, "entries in groups, counting each repeated child group")
            _check_limit(len(path), MAX_GROUP_DEPTH, "levels of child groups")
            reached.add(name)
            depths[name] = max(depths[name], len(path) - (path[0] == "all"))
            pending += [(*path, child) for child in self.groups[name].children]
        if unreached := sorted(self.groups.keys() - reached):
            raise UsageError(f"the children of these groups form a cycle: {', '.join(unreached)}")
        return depths

    def variables_by_host(self) -> dict[str, ChainMap[str, str]]:
        """Return the effective variables of each host.

        A child group overrides its parents. Among groups of equal depth, the higher `ansible_group_priority` wins, and
        then the name that sorts last. `group_vars` override the group variables in the inventory file, and a host's own
        variables override those of all groups.
        """
        depths = self.depths()
        memberships: dict[str, list[str]] = {host: ["all"] for host in self.hosts}
        for name in sorted(self.groups, key=lambda name: (depths[name], _priority(self.groups[name]), name)):
            if name != "all" and (self.groups[name].variables or self.groups[name].file_variables):
                for host in self.members(name):
                    memberships[host].append(name)
        inherited: dict[tuple[str, ...], Variables] = {}
        for names in {tuple(names) for names in memberships.values()}:
            layers = [self.groups[name].variables for name in names] + [
                self.groups[name].file_variables for name in names
            ]
            inherited[names] = {key: value for layer in layers for key, value in layer.items()}
        return {
            host: ChainMap(host_variables, inherited[tuple(memberships[host])], self.defaults)
            for host, host_variables in self.hosts.items()
        }


def read_groups(text: str, data: object) -> AnsibleInventory:
    """Parse an Ansible inventory in any format. Raises UsageError.

    ``data`` is the parsed content of ``text`` if the file is YAML or JSON.
    """
    inventory = AnsibleInventory()
    if isinstance(data, Mapping):
        for name, body in data.items():
            if name != "_meta":
                _read_group(inventory, str(name), body)
        for host, variables in as_mapping(as_mapping(data.get("_meta")).get("hostvars")).items():
            if host in inventory.hosts:
                inventory.hosts[host] |= as_variables(variables)
    else:
        _read_sections(inventory, text)
    inventory.depths()  # rejects cycles and excessive nesting
    for entries in accumulate(len(inventory.members(name)) for name in inventory.groups):
        _check_limit(entries, MAX_ENTRIES, "entries in groups, counting the hosts of child groups")
    return inventory


def as_variables(value: object) -> Variables:
    return {str(name): _as_text(item) for name, item in as_mapping(value).items()}


def _as_text(value: object) -> str:
    if isinstance(value, Mapping):
        return VAULT_MARKER if "__ansible_vault" in value else str(value.get("__ansible_unsafe", ""))
    return "" if value is None or isinstance(value, list) else str(value)


def _check_limit(number: int, limit: int, unit: str) -> None:
    if number > limit:
        raise UsageError(f"the inventory exceeds the limit of {limit:,} {unit}")


def _priority(group: AnsibleGroup) -> int:
    priority = group.variables.get("ansible_group_priority", "")
    return int(priority) if re.fullmatch(r"-?[0-9]{1,18}", priority) else 1


def _read_group(inventory: AnsibleInventory, name: str, body: object) -> None:
    """Add a group in the YAML format, and the groups that are nested in it."""
    group = inventory.ensure_group(name)
    for key, value in as_mapping(body).items():
        if key == "vars":
            group.variables |= as_variables(value)
        elif key == "hosts":
            for pattern, variables in _as_name_mapping(value).items():
                inventory.add_hosts(group, str(pattern), as_variables(variables))
        elif key == "children":
            for child, child_body in _as_name_mapping(value).items():
                group.children.append(str(child))
                _read_group(inventory, str(child), child_body)


def _as_name_mapping(value: object) -> Mapping[str, object]:
    """Return hosts or child groups as a mapping by name, even if the file has a list or a single name."""
    if isinstance(value, list):
        return dict.fromkeys(map(str, value))
    return {value: None} if isinstance(value, str) else as_mapping(value)


def _read_sections(inventory: AnsibleInventory, text: str) -> None:
    """Add the groups of an INI file. Errors give a line's number but not its text, which may contain a password."""
    group, kind = inventory.ensure_group("ungrouped"), "hosts"
    lines = text.splitlines()
    _check_limit(len(lines), MAX_ENTRIES, "lines")
    for number, line in enumerate(map(str.strip, lines), 1):
        if not line or line.startswith((";", "#")):
            continue
        try:
            if section := INI_SECTION.match(line):
                group, kind = inventory.ensure_group(section[1]), section[2] or "hosts"
            _read_line(inventory, group, kind, "" if section else line)
        except ValueError as error:
            raise UsageError(f"cannot read line {number}: {reason_for(error, 'a quote is not closed')}") from error


def _read_line(inventory: AnsibleInventory, group: AnsibleGroup, kind: str, line: str) -> None:
    """Add one line of a section. For an empty line, only check the section's kind. Raises ValueError."""
    if kind not in ("hosts", "children", "vars") or (line.startswith("[") and line.endswith("]")):
        raise InvalidValueError("expected [GROUP], [GROUP:children] or [GROUP:vars], without spaces")
    if not line:
        return
    if kind == "children":
        child = line.partition("#")[0].strip()
        inventory.ensure_group(child)
        group.children.append(child)
    elif kind == "vars":
        group.variables.update([_split_assignment(line)])
    elif len(line) > _MAX_LINE_CHARACTERS:
        raise InvalidValueError(f"it exceeds the limit of {_MAX_LINE_CHARACTERS:,} characters")
    else:
        pattern, *words = split_words(line) if re.search(r"[\"'#\\]", line) else line.split()
        inventory.add_hosts(group, pattern, dict(map(_split_assignment, words)))


def _split_assignment(text: str) -> tuple[str, str]:
    """Parse `NAME=VALUE`. Ansible reads the value as a Python literal if it is one. Raises ValueError."""
    name, equals, value = (part.strip() for part in text.partition("="))
    if not equals:
        raise InvalidValueError("expected NAME=VALUE")
    if not re.match(r"[\"']|None|[0-9]+\s", value):
        return name, value
    try:
        with warnings.catch_warnings(action="ignore"):
            return name, _as_text(ast.literal_eval(value))
    except ValueError, SyntaxError, TypeError, RecursionError, MemoryError:
        return name, value


def _split_port(pattern: str) -> tuple[str, str]:
    """Split `HOST:PORT` or `[IPV6]:PORT`. The colons of a range, or of a bare IPv6 address, do not start a port."""
    match = re.fullmatch(r"((?:[^:\[\]]|\[[^\]]*\])+):([0-9]+)", pattern)
    if not match:
        return pattern, ""
    is_bracketed = match[1].startswith("[") and match[1].endswith("]") and not _RANGE.match(match[1])
    return match[1][1:-1] if is_bracketed else match[1], match[2]


def _expand_ranges(pattern: str) -> Iterator[str]:
    """Expand every range: `[01:03]`, `[a:c]`, `[1:9:2]`. Raises UsageError."""
    match = _RANGE.search(pattern)
    if not match:
        if "[" in pattern:
            raise UsageError(f"invalid range in {pattern!r} (expected for example [01:03], [a:c] or [1:9:2])")
        yield pattern
        return
    first, last, step = match[1] or "0", match[2], int(match[3] or 1)
    letters = string.ascii_letters
    items: Iterator[str]
    if first.isalpha() and last.isalpha() and letters.index(first) <= letters.index(last):
        items = iter(letters[letters.index(first) : letters.index(last) + 1 : step])
    elif first.isdecimal() and last.isdecimal() and int(first) <= int(last):
        width = len(first) if first.startswith("0") else 0
        items = (str(number).zfill(width) for number in range(int(first), int(last) + 1, step))
    else:
        raise UsageError(f"invalid range in {pattern!r} (expected two numbers or two letters, the lower one first)")
    for item in items:
        yield from _expand_ranges(pattern[: match.start()] + item + pattern[match.end() :])

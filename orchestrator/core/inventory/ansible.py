"""Convert Ansible's inventories, as kubespray and others use them: each host's role, and how to log in.

Sources: the options of ansible-core's `ssh` connection plugin; the sample inventories of kubespray and kubeasz.
"""

from __future__ import annotations

import re
import shlex
from collections import ChainMap
from collections.abc import Iterable, Iterator, Mapping, MutableMapping
from dataclasses import replace

from orchestrator.core.inventory.ansible_groups import VAULT, Groups
from orchestrator.core.inventory.draft import Bastions, Draft, DraftHost, cluster_name, name_for
from orchestrator.core.inventory.login import Login
from orchestrator.core.inventory.ssh_arguments import Options, config_file, names_of, parse_options, take, take_jumps
from orchestrator.core.inventory.values import is_user_name
from orchestrator.core.text import join_names
from orchestrator.errors import UsageError

CONTROL_PLANE = r"control_?planes?|masters?|controllers?"
WORKERS = r"workers?|nodes?"
ETCD = r"etcds?"
_BASTIONS = r"bastions?"
_SUFFIX = r"(_(nodes?|hosts?|servers?|ips?|addresses))?"
_REFERENCE = re.compile(r"\{\{\s*(\w+)\s*\}\}")
_MOST_SUBSTITUTIONS = 32
_LONGEST_VALUE = 4096
_WITHOUT_EFFECT = re.compile(
    r"ansible_(\w+_interpreter|(ssh_)?pipelining|group_priority|become|remote_tmp|managed|(scp|sftp)_\w+)"
)
_AS_WE_DO = {
    "ansible_connection": ("ssh", "smart"),
    "ansible_become_method": ("sudo",),
    "ansible_become_user": ("root",),
}


def names_for_role(names: Iterable[str], role: str) -> list[str]:
    """Return the names that mean a role. If some start with `kube` or `k8s`, the others belong to other software."""
    spellings = {name: name.lower().replace("-", "_") for name in names}
    for prefix in ("(kube|k8s|kubernetes)_?", ""):
        pattern = re.compile(f"{prefix}({role}){_SUFFIX}")
        if matching := sorted(name for name, spelling in spellings.items() if pattern.fullmatch(spelling)):
            return matching
    return []


def draft_of(inventory: Groups, name: str, distribution: str) -> tuple[Draft, tuple[str, ...]]:
    """Return the inventory's draft, and a sentence for each unknown address. Raises UsageError without a master."""
    control, etcd = _with_role(inventory, CONTROL_PLANE), _with_role(inventory, ETCD)
    if not etcd and not control:
        known = join_names(sorted(inventory.groups.keys() - {"all"}))
        raise UsageError(f"no group names the masters (expected etcd or kube_control_plane; the file has {known})")
    roles: dict[str, str] = {}
    workers = _with_role(inventory, WORKERS)
    for role, hosts in (("masters", etcd or control), ("api_servers", control), ("workers", workers)):
        roles |= {host: role for host in hosts if host not in roles}
    variables = inventory.variables()
    readers = {host: _HostReader(host, variables[host]) for host in roles}
    routes = {host: reader.route() for host, reader in readers.items()}
    # kubespray sends every connection through the host that is called `bastion`.
    gates = [host for host in (*_with_role(inventory, _BASTIONS), "bastion") if host in variables and host not in roles]
    if gates and all(len(route) == 1 for route in routes.values()):
        readers[gates[0]] = _HostReader(gates[0], variables[gates[0]])
        gate = readers[gates[0]].route()
        routes = {host: (*gate, *route) for host, route in routes.items()}
    bastions = Bastions(roles)
    drafts = {host: replace(route[-1], jump=bastions.add(route[:-1])) for host, route in routes.items()}
    aliases = _aliases(drafts)

    def hosts_of(role: str) -> tuple[DraftHost, ...]:
        return tuple(draft for host, draft in drafts.items() if roles[host] == role and host not in aliases)

    draft = Draft(
        cluster=name or cluster_name(hosts_of("masters")),
        distribution=distribution,
        login=Login("", "", None),
        key="",
        masters=hosts_of("masters"),
        api_servers=hosts_of("api_servers"),
        workers=hosts_of("workers"),
        bastions=bastions.hosts,
        left_out=(
            *(f"the host {alias}: it has the address of {host}" for alias, host in aliases.items()),
            *_without_role(inventory, inventory.hosts.keys() - readers.keys() - _used_as_bastion(variables, bastions)),
            *_settings_left_out(readers),
        ),
    )
    return draft.with_defaults(), tuple(reader.unknown for reader in readers.values() if reader.unknown)


def _with_role(inventory: Groups, role: str) -> list[str]:
    groups = names_for_role(inventory.groups, role)
    return list(dict.fromkeys(host for group in groups for host in inventory.members(group)))


def _aliases(hosts: Mapping[str, DraftHost]) -> dict[str, str]:
    """Find second names of one machine, as when the groups of etcd and of the control plane each name it."""
    first: dict[tuple[str, int, str], str] = {}
    owners = {
        name: first.setdefault((host.address.lower(), host.port or 22, host.jump), name) for name, host in hosts.items()
    }
    return {name: owner for name, owner in owners.items() if owner != name}


def _used_as_bastion(variables: Mapping[str, Mapping[str, str]], bastions: Bastions) -> set[str]:
    addresses = {bastion.address for bastion in bastions.hosts}
    return {host for host, own in variables.items() if own.get("ansible_host", host) in addresses}


def _without_role(inventory: Groups, hosts: set[str]) -> Iterator[str]:
    """Name each host that has no role, once, with its group."""
    for name in sorted(inventory.groups, key=lambda name: (name in ("all", "ungrouped"), name)):
        if members := [host for host in inventory.groups[name].hosts if host in hosts]:
            hosts = hosts.difference(members)
            where = "no group" if name in ("all", "ungrouped") else f"the group {name}"
            yield f"{', '.join(members)} (in {where}): no known role; add those that are Nodes under `workers`"


def _settings_left_out(readers: Mapping[str, _HostReader]) -> Iterator[str]:
    hosts: dict[tuple[str, str], list[str]] = {}
    for host, reader in readers.items():
        for setting, reason in reader.left_out.items():
            hosts.setdefault((setting, reason), []).append(host)
    for (setting, reason), names in sorted(hosts.items()):
        yield f"{setting} of {'all hosts' if len(names) == len(readers) > 1 else ', '.join(names)}: {reason}"


class _HostReader:
    """Translates the variables of one host, and records the settings that it leaves out, each with the reason."""

    def __init__(self, name: str, variables: MutableMapping[str, str]) -> None:
        self.name = name
        self.left_out: dict[str, str] = {}
        self.unknown = ""
        own_names = {"inventory_hostname": name, "inventory_hostname_short": name.partition(".")[0]}
        self._variables = ChainMap(own_names, variables)
        self._read: set[str] = set()

    def route(self) -> tuple[DraftHost, ...]:
        """Return the host's bastions, the nearest first, and then the host."""
        options = self._ssh_options()
        user, port = take(options, "user"), take(options, "port")
        if user and not is_user_name(user):
            user, self.left_out["the user"] = "", "not a login name"
        if port and not (re.fullmatch(r"[0-9]{1,5}", port) and 0 < int(port) < 65536):
            port, self.left_out["the port"] = "", "not a number from 1 to 65535"
        node = self._value("kube_override_hostname", "k8s_nodename")
        known_hosts = take(options, "userknownhostsfile").split()
        host = DraftHost(
            self.name,
            take(options, "hostname") or self._address(),
            user=user,
            port=int(port) if port else None,
            key=take(options, "identityfile"),
            node=name_for(node) if node and node != self.name else "",
            config=config_file(take(options, "-F")),
            known_hosts=tuple(path for path in known_hosts if path not in ("/dev/null", "none")),
        )
        jumps = take_jumps(options, host.config)
        self._record_rest(options)
        return (*jumps, host)

    def _address(self) -> str:
        address = self._value("ansible_ssh_host", "ansible_host")
        for name in ("ansible_ssh_host", "ansible_host"):
            if reason := self.left_out.get(name):
                self.unknown = f"the address of {self.name}: {name} is {reason}; the host's name stands in for it"
        if not address and not self.unknown and self._variables.get("ip"):
            self.left_out["ip"] = "without ansible_host, Ansible connects to the host's name"
        return address or self.name

    def _ssh_options(self) -> Options:
        """Return the options of ssh, in the order in which Ansible passes them."""
        words = self._words("ansible_ssh_args")
        for flag, value in (
            ("-p", self._value("ansible_ssh_port", "ansible_port")),
            ("-l", self._value("ansible_ssh_user", "ansible_user")),
            ("-i", self._value("ansible_ssh_private_key_file", "ansible_private_key_file")),
        ):
            words += [flag, value] if value else []
        return parse_options(words + self._words("ansible_ssh_common_args") + self._words("ansible_ssh_extra_args"))

    def _words(self, name: str) -> list[str]:
        try:
            return shlex.split(self._value(name))
        except ValueError:
            self.left_out[name] = "a quote is not closed"
            return []

    def _value(self, *names: str) -> str:
        """Return the first of these variables that is set, with `{{ NAME }}` resolved; empty if that fails."""
        self._read.update(names)
        name = next((name for name in names if self._variables.get(name)), "")
        value = self._variables.get(name, "")
        for _ in range(_MOST_SUBSTITUTIONS):
            match = _REFERENCE.search(value)
            if not match or not self._variables.get(match[1]) or len(value) > _LONGEST_VALUE:
                break
            value = value[: match.start()] + self._variables[match[1]] + value[match.end() :]
        if VAULT in value:
            self.left_out[name] = "encrypted with ansible-vault"
        elif "{{" in value or "{%" in value:
            reference = _REFERENCE.search(value)
            self.left_out[name] = "an unresolved template" + (f" ({reference[0]})" if reference else "")
        else:
            return value
        return ""

    def _record_rest(self, options: Options) -> None:
        for option in names_of(options):
            is_check = option.lower().startswith("stricthostkeychecking")
            reason = "host keys are always checked" if is_check else "set it in your ssh_config"
            self.left_out[f"the ssh option {option}"] = reason
        for name in self._variables:
            if not name.startswith("ansible_") or name in self._read or _WITHOUT_EFFECT.fullmatch(name):
                continue
            if re.search(r"_pass(word|phrase)?$", name):
                self.left_out[name] = "an inventory holds no passwords"
            elif self._variables[name] not in _AS_WE_DO.get(name, ()):
                self.left_out[name] = "an inventory has no such setting"

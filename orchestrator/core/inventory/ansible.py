"""Convert an Ansible inventory, such as kubespray's, into a draft inventory with each host's role and SSH settings.

Sources: the options of ansible-core's `ssh` connection plugin; the sample inventories of kubespray and kubeasz.
"""

import re
import shlex
from collections import ChainMap
from collections.abc import Iterator, Mapping, MutableMapping
from dataclasses import replace

from orchestrator.core.inventory.ansible_groups import VAULT_MARKER, AnsibleInventory
from orchestrator.core.inventory.ansible_roles import (
    BASTIONS_PATTERN,
    GroupChoice,
    assign_roles,
    hosts_of,
    names_for_role,
)
from orchestrator.core.inventory.draft import BastionCollector, Draft, DraftHost, derive_cluster_name, to_valid_name
from orchestrator.core.inventory.ssh_arguments import (
    SshOptions,
    option_names,
    parse_options,
    pop_jumps,
    pop_option,
    to_config_setting,
)
from orchestrator.core.inventory.values import Login, is_user_name

_REFERENCE = re.compile(r"\{\{\s*(\w+)\s*\}\}")
_MAX_SUBSTITUTIONS = 32
_MAX_VALUE_LENGTH = 4096
_IRRELEVANT_VARIABLE = re.compile(
    r"ansible_(\w+_interpreter|(ssh_)?pipelining|group_priority|become|remote_tmp|managed|(scp|sftp)_\w+)"
)
_SUPPORTED_VALUES = {
    "ansible_connection": ("ssh", "smart"),
    "ansible_become_method": ("sudo",),
    "ansible_become_user": ("root",),
}
"""The values of Ansible variables that match what the orchestrator does anyway, and so need no translation."""


def draft_from_ansible(
    inventory: AnsibleInventory, name: str, distribution: str, choice: GroupChoice | None = None
) -> tuple[Draft, tuple[str, ...]]:
    """Return the draft for an Ansible inventory, and a warning for each host whose address could not be resolved.

    ``name`` is the cluster's name; if it is empty, a name is derived from the masters' names.
    Raises UsageError if the inventory has no master.
    """
    groups = assign_roles(inventory, choice or GroupChoice())
    roles: dict[str, str] = {}
    for role, names in (
        ("masters", groups.masters),
        ("api_servers", groups.control_plane),
        ("workers", groups.workers),
    ):
        roles |= {host: role for host in hosts_of(inventory, names) if host not in roles}
    variables = inventory.variables_by_host()
    readers = {host: _HostReader(host, variables[host]) for host in roles}
    routes = {host: reader.route() for host, reader in readers.items()}
    # kubespray sends every connection through the host that is called `bastion`.
    in_bastion_groups = hosts_of(inventory, names_for_role(inventory.groups, BASTIONS_PATTERN))
    bastion_names = [host for host in (*in_bastion_groups, "bastion") if host in variables and host not in roles]
    if bastion_names and all(len(route) == 1 for route in routes.values()):
        readers[bastion_names[0]] = _HostReader(bastion_names[0], variables[bastion_names[0]])
        bastion_route = readers[bastion_names[0]].route()
        routes = {host: (*bastion_route, *route) for host, route in routes.items()}
    bastions = BastionCollector(roles)
    drafts = {host: replace(route[-1], jump=bastions.add(route[:-1])) for host, route in routes.items()}
    aliases = _find_aliases(drafts)

    def hosts_in(role: str) -> tuple[DraftHost, ...]:
        return tuple(draft for host, draft in drafts.items() if roles[host] == role and host not in aliases)

    draft = Draft(
        cluster=name or derive_cluster_name(hosts_in("masters")),
        distribution=distribution,
        login=Login("", "", None),
        key="",
        masters=hosts_in("masters"),
        api_servers=hosts_in("api_servers"),
        workers=hosts_in("workers"),
        bastions=bastions.hosts,
        left_out=(
            *(f"the host {alias}: it has the address of {host}" for alias, host in aliases.items()),
            *_describe_hosts_without_role(
                inventory, inventory.hosts.keys() - readers.keys() - _hosts_used_as_bastions(variables, bastions)
            ),
            *_describe_left_out_settings(readers),
        ),
    )
    return draft.with_defaults(), tuple(reader.address_warning for reader in readers.values() if reader.address_warning)


def _find_aliases(hosts: Mapping[str, DraftHost]) -> dict[str, str]:
    """Map each additional name of a machine to its first name.

    A machine may have one name in the etcd group and another in the control plane group.
    """
    first_name_by_endpoint: dict[tuple[str, int, str], str] = {}
    first_names = {
        name: first_name_by_endpoint.setdefault((host.address.lower(), host.port or 22, host.jump), name)
        for name, host in hosts.items()
    }
    return {name: first_name for name, first_name in first_names.items() if first_name != name}


def _hosts_used_as_bastions(variables: Mapping[str, Mapping[str, str]], bastions: BastionCollector) -> set[str]:
    addresses = {bastion.address for bastion in bastions.hosts}
    return {host for host, host_variables in variables.items() if host_variables.get("ansible_host", host) in addresses}


def _describe_hosts_without_role(inventory: AnsibleInventory, hosts: set[str]) -> Iterator[str]:
    """Yield a note for each group that contains some of ``hosts``. Each host is mentioned only once."""
    for name in sorted(inventory.groups, key=lambda name: (name in ("all", "ungrouped"), name)):
        if members := [host for host in inventory.groups[name].hosts if host in hosts]:
            hosts = hosts.difference(members)
            group_label = "no group" if name in ("all", "ungrouped") else f"the group {name}"
            yield f"{', '.join(members)} (in {group_label}): no known role; add those that are Nodes under `workers`"


def _describe_left_out_settings(readers: Mapping[str, _HostReader]) -> Iterator[str]:
    """Yield a note for each setting that could not be translated, with the affected hosts and the reason."""
    hosts: dict[tuple[str, str], list[str]] = {}
    for host, reader in readers.items():
        for setting, reason in reader.left_out.items():
            hosts.setdefault((setting, reason), []).append(host)
    for (setting, reason), names in sorted(hosts.items()):
        yield f"{setting} of {'all hosts' if len(names) == len(readers) > 1 else ', '.join(names)}: {reason}"


class _HostReader:
    """A translator for the Ansible variables of one host.

    Attributes:
        left_out: The settings that could not be translated, each with the reason.
        address_warning: Why the host's address could not be resolved, or an empty string.
    """

    def __init__(self, name: str, variables: MutableMapping[str, str]) -> None:
        self.name = name
        self.left_out: dict[str, str] = {}
        self.address_warning = ""
        magic_variables = {"inventory_hostname": name, "inventory_hostname_short": name.partition(".")[0]}
        self._variables = ChainMap(magic_variables, variables)
        self._used_variables: set[str] = set()

    def route(self) -> tuple[DraftHost, ...]:
        """Return the host's bastions, starting with the one nearest to the laptop, followed by the host itself."""
        options = self._ssh_options()
        user, port = pop_option(options, "user"), pop_option(options, "port")
        if user and not is_user_name(user):
            user, self.left_out["the user"] = "", "not a login name"
        if port and not (re.fullmatch(r"[0-9]{1,5}", port) and 0 < int(port) < 65536):
            port, self.left_out["the port"] = "", "not a number from 1 to 65535"
        node = self._value("kube_override_hostname", "k8s_nodename")
        known_hosts = pop_option(options, "userknownhostsfile").split()
        host = DraftHost(
            self.name,
            pop_option(options, "hostname") or self._address(),
            user=user,
            port=int(port) if port else None,
            key=pop_option(options, "identityfile"),
            node=to_valid_name(node) if node and node != self.name else "",
            config=to_config_setting(pop_option(options, "-F")),
            known_hosts=tuple(path for path in known_hosts if path not in ("/dev/null", "none")),
        )
        jumps = pop_jumps(options, host.config)
        self._record_untranslated(options)
        return (*jumps, host)

    def _address(self) -> str:
        address = self._value("ansible_ssh_host", "ansible_host")
        for name in ("ansible_ssh_host", "ansible_host"):
            if reason := self.left_out.get(name):
                self.address_warning = (
                    f"the address of {self.name}: {name} is {reason}; the host's name is used instead"
                )
        if not address and not self.address_warning and self._variables.get("ip"):
            self.left_out["ip"] = "without ansible_host, Ansible connects to the host's name"
        return address or self.name

    def _ssh_options(self) -> SshOptions:
        """Return the host's ssh options, in the order in which Ansible passes them."""
        words = self._split_arguments("ansible_ssh_args")
        for flag, value in (
            ("-p", self._value("ansible_ssh_port", "ansible_port")),
            ("-l", self._value("ansible_ssh_user", "ansible_user")),
            ("-i", self._value("ansible_ssh_private_key_file", "ansible_private_key_file")),
        ):
            words += [flag, value] if value else []
        return parse_options(
            words + self._split_arguments("ansible_ssh_common_args") + self._split_arguments("ansible_ssh_extra_args")
        )

    def _split_arguments(self, name: str) -> list[str]:
        if len(self._value(name)) > _MAX_VALUE_LENGTH:  # each host splits them again, in quadratic time
            self.left_out[name] = "it is too long"
            return []
        try:
            return shlex.split(re.sub(r"\s", " ", self._value(name)))  # shlex does not split at a no-break space
        except ValueError:
            self.left_out[name] = "a quote is not closed"
            return []

    def _value(self, *names: str) -> str:
        """Return the value of the first of these variables that is set, with each `{{ NAME }}` resolved.

        If the value is encrypted or cannot be resolved, record the reason in ``left_out`` and return an empty string.
        """
        self._used_variables.update(names)
        name = next((name for name in names if self._variables.get(name)), "")
        value = self._variables.get(name, "")
        for _ in range(_MAX_SUBSTITUTIONS):
            match = _REFERENCE.search(value)
            if not match or not self._variables.get(match[1]) or len(value) > _MAX_VALUE_LENGTH:
                break
            value = value[: match.start()] + self._variables[match[1]] + value[match.end() :]
        if VAULT_MARKER in value:
            self.left_out[name] = "encrypted with ansible-vault"
        elif "{{" in value or "{%" in value:
            reference = _REFERENCE.search(value)
            self.left_out[name] = "an unresolved template" + (f" ({reference[0]})" if reference else "")
        else:
            return value
        return ""

    def _record_untranslated(self, options: SshOptions) -> None:
        """Record in ``left_out`` the remaining ssh options and the Ansible variables that have no equivalent."""
        for option in option_names(options):
            is_check = option.lower().startswith("stricthostkeychecking")
            reason = "host keys are always checked" if is_check else "set it in your ssh_config"
            self.left_out[f"the ssh option {option}"] = reason
        for name in self._variables:
            proper_name = name.lower().replace("-", "_")
            if name in self._used_variables or _IRRELEVANT_VARIABLE.fullmatch(proper_name):
                continue
            if proper_name in self._used_variables:
                self.left_out[name] = f"Ansible ignores this spelling too; write {proper_name}"
            elif not proper_name.startswith("ansible_"):
                continue
            elif re.search(r"_pass(word|phrase)?$", proper_name):
                self.left_out[name] = "an inventory does not store passwords"
            elif self._variables[name] not in _SUPPORTED_VALUES.get(proper_name, ()):
                self.left_out[name] = "an inventory has no such setting"

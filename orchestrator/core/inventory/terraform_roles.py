"""Decide which of Terraform's lists of hosts are the masters and the workers.

A *family* is the lists of one role whose names differ only in numbers and filler, such as `master_1_ip` and
`other_master_ips`. Two families of a role may be two networks, two clusters or two pools, so the operator chooses.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from orchestrator.core.inventory.ansible_roles import (
    CONTROL_PLANE_PATTERN,
    ETCD_PATTERN,
    WORKERS_PATTERN,
    GroupChoice,
    RoleGroups,
    UnknownMastersError,
    role_and_stem,
)
from orchestrator.core.inventory.draft import DraftHost
from orchestrator.core.inventory.terraform_outputs import ListedHost, has_word, host_lists, is_ip
from orchestrator.core.text import printable

HostLists = Mapping[str, Sequence[DraftHost]]
Stem = frozenset[str]
Family = tuple[str | None, Stem]
"""A role, and the other words of a name."""

_FILLER = r"ips?|ipv4|addr|address(es)?|info|details?|data|instances?|list|map|[0-9]+"
_NETWORKS = {"public": "public", "external": "public", "private": "private", "internal": "private", "ipv6": "ipv6"}
_LOGIN_WORDS = frozenset({"ssh", "login", "logins", "connect", "connection", "connections"})
_PART_NAMES = {ETCD_PATTERN: "etcd", CONTROL_PLANE_PATTERN: "masters", WORKERS_PATTERN: "workers"}


class Outputs(NamedTuple):
    """The lists of hosts by name, and the names of the *shortcuts* among them, which count only if they are chosen.

    A shortcut, such as `master_ssh` beside `master_ips`, tells people how to log in, and often has only the first host.
    """

    lists: HostLists
    shortcuts: frozenset[str]


def read_outputs(values: Mapping[str, object]) -> Outputs:
    """Find the lists of hosts. One that mixes roles is split, as into `vms.masters` and `vms.workers`."""
    lists: dict[str, list[DraftHost]] = {}
    with_plain_addresses: set[str] = set()
    for output, value in values.items():
        for name, hosts in host_lists(str(output), value):
            for listed in hosts:
                part = _part_name(name, listed, hosts)
                lists.setdefault(part, []).append(listed.host)
                if listed.host.address and not listed.is_login:
                    with_plain_addresses.add(part)
    addressed = with_addresses(lists)
    logins = addressed.keys() - with_plain_addresses
    login_sizes = _family_sizes(addressed, logins)
    plain_sizes = _family_sizes(addressed, with_plain_addresses)
    outranked = {family for family, size in login_sizes.items() if _is_shortcut(family, size, plain_sizes)}
    return Outputs(lists, frozenset(name for name in logins if _parse(name) in outranked))


def _family_sizes(lists: HostLists, names: Iterable[str]) -> dict[Family, int]:
    addresses: dict[Family, set[str]] = {}
    for name in names:
        addresses.setdefault(_parse(name), set()).update(host.address for host in lists[name])
    return {family: len(found) for family, found in addresses.items()}


def _is_shortcut(family: Family, size: int, plain_sizes: Mapping[Family, int]) -> bool:
    """Return whether a family of `USER@ADDRESS` values may only repeat the hosts of a family of plain addresses.

    The addresses cannot tell, because a login often has the public address of a host that is listed by its private one.
    """
    rivals = [plain_size for plain, plain_size in plain_sizes.items() if _may_repeat(family, plain)]
    if not rivals:
        return False
    role, stem = family
    if role in (WORKERS_PATTERN, None) and stem & _LOGIN_WORDS:  # `node_ssh` may have the masters too
        return size <= sum(plain_sizes.values())
    return size <= max(rivals)


def _may_repeat(logins: Family, plain: Family) -> bool:
    """Return whether the names allow that these logins lead to the hosts with these plain addresses."""
    role, stem = logins
    plain_role, plain_stem = plain
    is_for_logging_in = bool(stem & _LOGIN_WORDS)
    if "k8s" in stem and "k8s" not in plain_stem:
        # `k8s_master_ssh` may repeat `master_ips`, but not `db_master_ips`.
        has_own_word = bool(plain_stem - _NETWORKS.keys())
        if has_own_word or not is_for_logging_in:
            return False
    if {role, plain_role} == {ETCD_PATTERN, CONTROL_PLANE_PATTERN}:
        # `etcd_ssh` leads to the masters, whereas `etcd` is a cluster beside them.
        return is_for_logging_in
    return role in (plain_role, None)


def with_addresses(lists: HostLists) -> HostLists:
    """Return the lists without the hosts that have no address, and without the lists that this leaves empty."""
    kept = {}
    for name, hosts in lists.items():
        if addressed := [host for host in hosts if host.address]:
            kept[name] = addressed
    return kept


def _part_name(name: str, listed: ListedHost, hosts: Sequence[ListedHost]) -> str:
    is_general = _role(name) is None or (_role(name) == WORKERS_PATTERN and has_word(name, "nodes?"))
    has_masters = any(_role(host.role_hint) in (ETCD_PATTERN, CONTROL_PLANE_PATTERN) for host in hosts)
    if not (is_general and has_masters):
        return name
    role = _role(listed.role_hint)
    return f"{name}.{_PART_NAMES[role]}" if role else name


def _parse(name: str) -> Family:
    role, stem = role_and_stem(re.sub(r"(?<![vk0-9])([0-9]+)", r"_\1", name))
    return role, frozenset(word for word in stem if not re.fullmatch(_FILLER, word))


def _role(name: str) -> str | None:
    return _parse(name)[0]


def hosts_in(lists: HostLists, names: Iterable[str]) -> list[DraftHost]:
    """Return each address once, with its name if any list has one."""
    by_address: dict[str, DraftHost] = {}
    for name in names:
        for host in lists[name]:
            if host.address not in by_address or host.name != host.address:
                by_address[host.address] = host
    return list(by_address.values())


def _families(lists: HostLists, role: str) -> dict[Stem, list[str]]:
    names = [name for name in lists if _role(name) == role]
    # Beside addresses, short names are only the hosts' names.
    beyond_names = [name for name in names if not _has_only_short_names(lists[name])]
    names = _prefer_kubernetes(lists, role, beyond_names or names)
    families: dict[Stem, list[str]] = {}
    for name in names:
        families.setdefault(_parse(name)[1], []).append(name)
    by_addresses = {
        frozenset(host.address for host in hosts_in(lists, names)): stem for stem, names in families.items()
    }
    return {stem: names for stem, names in families.items() if stem in by_addresses.values()}


def _prefer_kubernetes(lists: HostLists, role: str, names: list[str]) -> list[str]:
    """Return only the lists that name Kubernetes, if any do: beside `k8s_masters`, `db_masters` is a database.

    A single `k8s_master_ip` may also be the first master of a longer list, so it displaces none of those.
    """
    of_kubernetes = [name for name in names if "k8s" in _parse(name)[1]]
    if not of_kubernetes:
        return names
    if role == WORKERS_PATTERN or len(hosts_in(lists, of_kubernetes)) > 1:
        return of_kubernetes
    sizes = _family_sizes(lists, names)
    longer = [name for name in names if sizes[_parse(name)] > 1]
    return of_kubernetes + longer


def _has_only_short_names(hosts: Iterable[DraftHost]) -> bool:
    return not any("." in host.address or is_ip(host.address) for host in hosts)


def _networks(stem: Stem) -> set[str]:
    return {_NETWORKS[word] for word in stem if word in _NETWORKS}


def _beside(masters: Sequence[str], families: Mapping[Stem, list[str]]) -> list[list[str]]:
    """Return the families that may belong to these masters: those on the same network, if there are any."""
    networks = _networks(_parse(masters[0])[1])
    same_network = [names for stem, names in families.items() if _networks(stem) == networks]
    return same_network or list(families.values())


def assign_output_roles(lists: HostLists, choice: GroupChoice) -> RoleGroups:
    """Return the lists of each role. Raises UnknownMastersError."""
    if unknown := sorted({*choice.masters, *choice.workers}.difference(lists)):
        raise _ambiguous(f"no addresses are in an output {', '.join(unknown)}", lists, _master_candidates(lists))
    candidates = [list(choice.masters)] if choice.masters else _master_candidates(lists)
    if len(candidates) != 1 or not (choice.masters or _role(candidates[0][0]) in (ETCD_PATTERN, CONTROL_PLANE_PATTERN)):
        raise _ambiguous("cannot tell which output has the masters' SSH addresses", lists, candidates)
    (masters,) = candidates
    roles = RoleGroups(etcd=masters, workers=choice.workers)
    if _role(masters[0]) == ETCD_PATTERN:
        control_planes = _beside(masters, _families(lists, CONTROL_PLANE_PATTERN))
        if len(control_planes) > 1:
            raise _ambiguous("cannot tell which output has the API servers' addresses; keep only one", lists, [])
        roles = replace(roles, control_plane=control_planes[0] if control_planes else ())
    if choice.workers:
        return roles
    workers = _worker_candidates(lists, masters)
    if len(workers) > 1:
        raise _ambiguous("cannot tell which outputs have the workers' addresses", lists, candidates)
    return replace(roles, workers=workers[0] if workers else ())


def _master_candidates(lists: HostLists) -> list[list[str]]:
    families = _families(lists, ETCD_PATTERN) or _families(lists, CONTROL_PLANE_PATTERN)
    if families:
        return list(families.values())
    others = [[name] for name in lists if _role(name) is None]
    # `nodes` may mean all hosts, but `workers` does not.
    return others or [[name] for name in lists if has_word(name, "nodes?")]


def _worker_candidates(lists: HostLists, masters: Sequence[str]) -> list[list[str]]:
    others = {name: hosts for name, hosts in lists.items() if name not in masters}
    families = _families(others, WORKERS_PATTERN)
    stem = _parse(masters[0])[1]
    is_one_of_several = any(other - stem - _NETWORKS.keys() for other in _families(lists, CONTROL_PLANE_PATTERN))
    if is_one_of_several and stem in families:  # the other workers belong to the other cluster
        return [families[stem]]
    return _beside(masters, families)


def _ambiguous(problem: str, lists: HostLists, candidates: Sequence[Sequence[str]]) -> UnknownMastersError:
    choices: dict[GroupChoice, list[str]] = {}
    for masters in candidates:
        addresses = [host.address for host in hosts_in(lists, masters)]
        workers = _worker_candidates(lists, masters)
        if len({frozenset(_networks(_parse(names[0])[1])) for names in workers}) <= 1:  # pools of one network
            workers = [[*names for names in workers]]
        for names in workers:
            choices[GroupChoice(tuple(masters), tuple(names))] = addresses
    listed = ", ".join(f"{name} ({hosts[0].address}{', ...' if hosts[1:] else ''})" for name, hosts in lists.items())
    return UnknownMastersError(printable(f"{problem}; the file has {listed or 'no addresses'}"), choices)

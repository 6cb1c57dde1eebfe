"""Decide which of Terraform's lists of hosts are the masters and the workers.

A *family* is the lists of one role whose names differ only in numbers and filler, such as `master_1_ip` and
`other_master_ips`. Two families of a role may be two networks, two clusters or two pools, so the operator chooses.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace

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

_FILLER = r"ips?|ipv4|addr|address(es)?|info|details?|data|instances?|list|map|[0-9]+"
_NETWORKS = {"public": "public", "external": "public", "private": "private", "internal": "private", "ipv6": "ipv6"}
_PART_NAMES = {ETCD_PATTERN: "etcd", CONTROL_PLANE_PATTERN: "masters", WORKERS_PATTERN: "workers"}


def read_host_lists(values: Mapping[str, object]) -> dict[str, list[DraftHost]]:
    """Return the lists of hosts by name. One that mixes roles is split, as into `vms.masters` and `vms.workers`."""
    lists: dict[str, list[DraftHost]] = {}
    with_plain_addresses: set[str] = set()
    for output, value in values.items():
        for name, hosts in host_lists(str(output), value):
            for listed in hosts:
                part = _part_name(name, listed, hosts)
                lists.setdefault(part, []).append(listed.host)
                if listed.host.address and not listed.is_login:
                    with_plain_addresses.add(part)
    return {name: hosts for name, hosts in lists.items() if not _is_shortcut(name, hosts, with_plain_addresses)}


def _is_shortcut(name: str, hosts: Sequence[DraftHost], with_plain_addresses: Collection[str]) -> bool:
    """Return whether a list has only `USER@ADDRESS` values, while another has the plain addresses of that role.

    Such an output, as `master_ssh` beside `master_ips`, tells people how to log in, and often has only the first host.
    """
    if name in with_plain_addresses or not any(host.address for host in hosts):
        return False
    role, stem = _parse(name)
    if "k8s" in stem:  # beside `k8s_masters`, `db_masters` is a database
        with_plain_addresses = [other for other in with_plain_addresses if "k8s" in _parse(other)[1]]
    plain_roles = set(map(_role, with_plain_addresses))
    if role is None:
        return bool(plain_roles)
    if role == WORKERS_PATTERN:
        return role in plain_roles
    return ETCD_PATTERN in plain_roles or CONTROL_PLANE_PATTERN in plain_roles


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


def _parse(name: str) -> tuple[str | None, Stem]:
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
    # Beside addresses, short names are only the hosts' names. And beside `k8s_masters`, `db_masters` is a database.
    beyond_names = [name for name in names if not _has_only_short_names(lists[name])]
    names = beyond_names or names
    of_kubernetes = [name for name in names if "k8s" in _parse(name)[1]]
    names = of_kubernetes or names
    families: dict[Stem, list[str]] = {}
    for name in names:
        families.setdefault(_parse(name)[1], []).append(name)
    by_addresses = {
        frozenset(host.address for host in hosts_in(lists, names)): stem for stem, names in families.items()
    }
    return {stem: names for stem, names in families.items() if stem in by_addresses.values()}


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
            workers = [[name for names in workers for name in names]]
        for names in workers:
            choices[GroupChoice(tuple(masters), tuple(names))] = addresses
    listed = ", ".join(f"{name} ({hosts[0].address}{', ...' if hosts[1:] else ''})" for name, hosts in lists.items())
    return UnknownMastersError(printable(f"{problem}; the file has {listed or 'no addresses'}"), choices)

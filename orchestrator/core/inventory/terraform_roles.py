"""Decide which of Terraform's lists of hosts are the masters and the workers.

A name is *exact* if it is only a role, such as `master_ips` or `k8s_workers`. Any other name with a role in it may be
that of something else, as `etcd_backup_host` is. If an output has an exact name, only such outputs count, unless
another has more masters. A role takes its sole candidate. In any doubt, the operator chooses.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import zip_longest

from orchestrator.core.inventory.ansible_roles import (
    CONTROL_PLANE_PATTERN,
    ETCD_PATTERN,
    WORKERS_PATTERN,
    GroupChoice,
    RoleGroups,
    UnknownMastersError,
    names_for_role,
    role_and_stem,
)
from orchestrator.core.inventory.draft import DraftHost
from orchestrator.core.inventory.terraform_outputs import has_word, host_lists, is_ip
from orchestrator.core.text import join_names, printable

HostLists = Mapping[str, Sequence[DraftHost]]

_MASTER_ROLES = (ETCD_PATTERN, CONTROL_PLANE_PATTERN)
_PART_NAMES = {ETCD_PATTERN: "etcd", CONTROL_PLANE_PATTERN: "masters", WORKERS_PATTERN: "workers"}
_NETWORKS = ("public|external", "private|internal", "ipv6")


def read_outputs(values: Mapping[str, object]) -> HostLists:
    """Find the lists of hosts. One that mixes roles is split, as into `vms.masters` and `vms.workers`."""
    lists: dict[str, list[DraftHost]] = {}
    for output, value in values.items():
        for name, hosts in host_lists(str(output), value):
            is_mixed = _may_have_all_hosts(name) and any(_role(host.role_hint) in _MASTER_ROLES for host in hosts)
            for listed in hosts:
                part = name
                role = _role(listed.role_hint) or _role(name)
                if is_mixed and role:
                    part = f"{name}.{_PART_NAMES[role]}"
                lists.setdefault(part, []).append(listed.host)
    return lists


def with_addresses(lists: HostLists) -> HostLists:
    """Return the lists without the hosts that have no address, and without the lists that this leaves empty."""
    kept = {}
    for name, hosts in lists.items():
        if addressed := [host for host in hosts if host.address]:
            kept[name] = addressed
    return kept


def hosts_in(lists: HostLists, names: Iterable[str]) -> list[DraftHost]:
    """Return each address once, with its name if any list has one."""
    by_address: dict[str, DraftHost] = {}
    for name in names:
        for host in lists[name]:
            if host.address not in by_address or host.name != host.address:
                by_address[host.address] = host
    return list(by_address.values())


def assign_output_roles(lists: HostLists, choice: GroupChoice) -> RoleGroups:
    """Return the lists of each role. Raises UnknownMastersError."""
    if unknown := sorted({*choice.masters, *choice.workers}.difference(lists)):
        raise _ask(f"no addresses are in an output {', '.join(unknown)}", lists, GroupChoice())
    masters = choice.masters or _sole_candidate(lists, _master_candidates(_counting(lists)))
    if not masters or (not choice.masters and _larger_than(lists, masters)):
        raise _ask("cannot tell which output has the masters' SSH addresses", lists, choice)

    others = _without_hosts_of(lists, masters)
    counting = {name: others[name] for name in _counting(lists) if name in others}
    api_servers: Sequence[str] = ()
    if _role(masters[0]) == ETCD_PATTERN:
        candidates = _on_network_of(masters, _candidates(counting, CONTROL_PLANE_PATTERN))
        api_servers = _sole_candidate(others, candidates)
        if candidates and not api_servers:
            problem = f"cannot tell which of {join_names(candidates)} has the API servers' addresses: keep only one"
            raise UnknownMastersError(printable(problem), {})
    if choice.workers:
        return RoleGroups(masters, api_servers, choice.workers)

    others = _without_hosts_of(others, api_servers)
    candidates = [name for name in _candidates(counting, WORKERS_PATTERN) if name in others]
    workers = _sole_candidate(others, candidates)
    # `--masters` alone is how the operator says that an inexact name, such as `agent_ip`, has no workers.
    has_open_candidate = not choice.masters and _candidates(others, WORKERS_PATTERN)
    if not workers and (candidates or has_open_candidate):
        raise _ask("cannot tell which outputs have the workers' addresses", lists, GroupChoice(tuple(masters)))
    return RoleGroups(masters, api_servers, workers)


def _role(name: str) -> str | None:
    return role_and_stem(re.sub(r"(?<![vk0-9])([0-9]+)", r"_\1", name))[0]  # `master1` has one, too


def _may_have_all_hosts(name: str) -> bool:
    return _role(name) is None or (_role(name) == WORKERS_PATTERN and has_word(name, "nodes?"))


def _is_exact(name: str, *roles: str) -> bool:
    output = name.partition(".")[0]
    return any(names_for_role([output], role) for role in roles)


def _counting(lists: HostLists) -> HostLists:
    """Return the lists of the outputs with exact names, if there are any."""
    return {name: hosts for name, hosts in lists.items() if _is_exact(name, *_PART_NAMES)} or lists


def _candidates(lists: HostLists, *roles: str) -> list[str]:
    names = [name for name in lists if _role(name) in roles]
    # Beside addresses, short names are only the hosts' names.
    beyond_names = [name for name in names if not _has_only_short_names(lists[name])]
    return beyond_names or names


def _has_only_short_names(hosts: Iterable[DraftHost]) -> bool:
    return not any("." in host.address or is_ip(host.address) for host in hosts)


def _master_candidates(lists: HostLists) -> list[str]:
    """Only an exact name shows that etcd has hosts of its own: `patroni_etcd_ips` is no better than `cp_ips`."""
    for role in _MASTER_ROLES:
        if exact := [name for name in _candidates(lists, role) if _is_exact(name, role)]:
            return exact
    return _candidates(lists, *_MASTER_ROLES)


def _larger_than(lists: HostLists, masters: Sequence[str]) -> list[str]:
    """Return the ignored lists with more masters. `master_ip` may be only the first one, or their load balancer."""
    count = len(hosts_in(lists, masters))
    counting = _counting(lists)
    ignored = [name for name in _candidates(lists, *_MASTER_ROLES) if name not in counting]
    return [name for name in ignored if len(hosts_in(lists, [name])) > count]


def _sole_candidate(lists: HostLists, names: Sequence[str]) -> Sequence[str]:
    """Return the names if they all have the same addresses. An exact `master_ip` may repeat one of `master_ips`."""
    addresses = {host.address for host in hosts_in(lists, names)}
    for name in names:
        own = {host.address for host in lists[name]}
        if own != addresses and not (len(own) == 1 and _is_exact(name, *_PART_NAMES)):
            return ()
    is_complete_in_one = any(len(hosts_in(lists, [name])) == len(addresses) for name in names)
    return names if is_complete_in_one else ()


def _without_hosts_of(lists: HostLists, names: Sequence[str]) -> HostLists:
    """`node_ips` may have the masters too."""
    taken = {host.address for host in hosts_in(lists, names)}
    return with_addresses(
        {name: [host for host in hosts if host.address not in taken] for name, hosts in lists.items()}
    )


def _network(name: str) -> list[str]:
    return [network for network in _NETWORKS if has_word(name, network)]


def _on_network_of(masters: Sequence[str], names: Sequence[str]) -> Sequence[str]:
    return [name for name in names if _network(name) == _network(masters[0])] or names


def _ask(problem: str, lists: HostLists, known: GroupChoice) -> UnknownMastersError:
    """Return an error with the likely choices. Each candidate for the masters comes once before any comes again."""
    rows = []
    for masters in [known.masters] if known.masters else _master_offers(lists):
        offers = [known.workers] if known.workers else _worker_offers(lists, masters)
        rows.append([GroupChoice(masters, workers) for workers in offers])
    choices = {}
    for column in zip_longest(*rows):
        for choice in filter(None, column):
            choices[choice] = [host.address for host in hosts_in(lists, choice.masters)]
    listed = ", ".join(f"{name} ({hosts[0].address}{', ...' if hosts[1:] else ''})" for name, hosts in lists.items())
    return UnknownMastersError(printable(f"{problem}; the file has {listed or 'no addresses'}"), choices)


def _master_offers(lists: HostLists) -> list[tuple[str, ...]]:
    without_role = [name for name in lists if _role(name) is None]
    general = list(filter(_may_have_all_hosts, lists))  # `nodes` may mean all hosts, but `workers` does not
    names = _master_candidates(lists) or without_role or general
    names += [name for name in _larger_than(lists, names) if name not in names]
    offers = _series(names)
    # A union stays on one network, because it would otherwise have each master twice.
    for network in [_network(name) for name in names if _network(name)] or [[]]:
        union = tuple(name for name in names if _network(name) in (network, []))
        count = len(hosts_in(lists, union))
        if union and all(len(hosts_in(lists, offer)) < count for offer in offers if set(offer) <= set(union)):
            offers.insert(2, union)  # not last, because only the first few are shown
    return offers


def _worker_offers(lists: HostLists, masters: Sequence[str]) -> list[tuple[str, ...]]:
    others = _without_hosts_of(lists, masters)
    names = _on_network_of(masters, _candidates(others, WORKERS_PATTERN))
    counting = _counting(lists)
    exact = [name for name in names if name in counting]
    offers = _series(exact or names)
    if len(offers) > 1 and all(_network(name) == _network(names[0]) for name in names):  # they may be pools
        offers.append(tuple(exact or names))
    if not exact:
        offers.append(())
    return offers


def _series(names: Sequence[str]) -> list[tuple[str, ...]]:
    """Group the names that continue one another, such as `master_1_ip` and `master_2_ip`, or `other_master_ips`."""
    series: dict[str, tuple[str, ...]] = {}
    for name in names:
        key, count = re.subn(r"(?<![vk])[0-9]+|first|primary|others?|secondary|additional|extra", "", name)
        key = re.sub(r"s\b|s?[-_]", "", key) if count else name
        series[key] = (*series.get(key, ()), name)
    return list(series.values())

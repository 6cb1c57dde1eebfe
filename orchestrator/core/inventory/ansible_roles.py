"""Decide from their names which groups of an Ansible inventory hold etcd, the control plane and the workers."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from orchestrator.core.inventory.ansible_groups import AnsibleInventory
from orchestrator.core.text import join_names
from orchestrator.errors import UsageError

# Patterns for the group names that stand for each role.
CONTROL_PLANE_PATTERN = r"control_?planes?|masters?|controllers?"
WORKERS_PATTERN = r"workers?|nodes?"
ETCD_PATTERN = r"etcds?"
BASTIONS_PATTERN = r"bastions?"
_SUFFIX = r"(_(nodes?|hosts?|servers?|ips?|addresses))?"

# Patterns for single words. In `etcd_nodes`, the first role that matches decides.
_ROLE_WORDS = {
    ETCD_PATTERN: ETCD_PATTERN,
    CONTROL_PLANE_PATTERN: r"(control|ctrl|ctl|c)planes?|masters?|controllers?|controls?|ctrl|cps?",
    WORKERS_PATTERN: r"workers?|nodes?|minions?|slaves?|agents?|computes?|dataplanes?",
}
_VAGUE = rf"(?i)(control|agents?|computes?){_SUFFIX}"
"""Ambiguous names. If a group has an exact name, these may be Ansible's control node or the agents of a CI system."""
_KUBERNETES = r"kubernetes|kubeadm|kube|k8s"
_FILLER = (
    r"(node|host|server|machine|vm|group|member)s?|cluster|all"
    r"|first|primary|init|initial|others?|secondary|additional|extra|join"
)


@dataclass(frozen=True, slots=True)
class GroupChoice:
    """The groups that the operator has selected with `--masters` and `--workers`."""

    masters: tuple[str, ...] = ()
    workers: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RoleGroups:
    etcd: Sequence[str] = ()
    control_plane: Sequence[str] = ()
    workers: Sequence[str] = ()

    @property
    def masters(self) -> Sequence[str]:
        return self.etcd or self.control_plane


class UnknownMastersError(UsageError):
    """The masters' group is unknown. ``choices`` lists the candidates, likeliest first, each with its masters."""

    def __init__(self, message: str, choices: dict[GroupChoice, list[str]]) -> None:
        super().__init__(message)
        self.choices = choices


def names_for_role(names: Iterable[str], role: str) -> list[str]:
    """Return the names of the groups that match ``role``, such as ``WORKERS_PATTERN``.

    If some matching names start with `kube` or `k8s`, only those are returned: the others belong to other software.
    """
    spellings = {name: name.lower().replace("-", "_") for name in names}
    for prefix in ("(kube|k8s|kubernetes)_?", ""):
        pattern = re.compile(f"{prefix}({role}){_SUFFIX}")
        if matching := sorted(name for name, spelling in spellings.items() if pattern.fullmatch(spelling)):
            return matching
    return []


def assign_roles(inventory: AnsibleInventory, choice: GroupChoice) -> RoleGroups:
    """Return the groups of each role. Raises UnknownMastersError."""
    names = [name for name in inventory.groups if inventory.members(name)]
    if unknown := sorted({*choice.masters, *choice.workers}.difference(names)):
        raise _unknown_masters(f"no hosts are in a group {join_names(unknown)}", inventory, names)
    roles = _chosen_roles(names, choice.masters) if choice.masters else _recognised_roles(names)
    if not roles.masters:
        raise _unknown_masters("cannot tell which group contains the masters", inventory, names)
    return replace(roles, workers=choice.workers or roles.workers)


def hosts_of(inventory: AnsibleInventory, groups: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(host for group in groups for host in inventory.members(group)))


def _exact_roles(names: Sequence[str]) -> RoleGroups:
    return RoleGroups(*(names_for_role(names, role) for role in _ROLE_WORDS))


def _recognised_roles(names: Sequence[str]) -> RoleGroups:
    exact = _exact_roles(names)
    if exact.masters:
        specific = [name for name in names if not re.fullmatch(_VAGUE, name)]
        loose = _families(specific).get(role_and_stem(exact.masters[0])[1], RoleGroups())
        return RoleGroups(exact.etcd, exact.control_plane or loose.control_plane, exact.workers or loose.workers)
    families = _families(names)
    # `db_masters` may belong to other software, and `k8s_a_masters` and `k8s_b_masters` to two clusters.
    stems = [stem for stem, family in families.items() if family.masters]
    stems = [stem for stem in stems if "k8s" in stem] or stems
    is_kubernetes = all("k8s" in stem or not stem for stem in stems)
    if len(stems) == 1 and is_kubernetes:
        family = families[stems[0]]
        return replace(family, workers=family.workers or exact.workers)
    return RoleGroups(workers=exact.workers)


def _chosen_roles(names: Sequence[str], masters: Sequence[str]) -> RoleGroups:
    """Add the groups that are named like the masters' group. Any other group may belong to another cluster."""
    role, stem = role_and_stem(masters[0])
    if role is None:
        return replace(_exact_roles(names), etcd=masters)
    family = _families(names)[stem]
    return RoleGroups(masters, family.control_plane if role == ETCD_PATTERN else (), family.workers)


def role_and_stem(name: str) -> tuple[str | None, frozenset[str]]:
    """Return a group's role, and its stem: the words that tell clusters apart, such as `prod` in `prod_masters`."""
    text = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name).lower()
    text = re.sub(_KUBERNETES, "_k8s_", text)
    text = re.sub(r"[-_.]plane", "plane", text)
    text = re.sub(r"(node|host|server)s?$", r"_\g<0>", text)
    words = re.findall(r"[^-_.]+", text)
    for role, pattern in _ROLE_WORDS.items():
        if any(re.fullmatch(pattern, word) for word in words):
            return role, frozenset(word for word in words if not re.fullmatch(f"{pattern}|{_FILLER}", word))
    return None, frozenset()


def _families(names: Sequence[str]) -> dict[frozenset[str], RoleGroups]:
    """Return the groups that share each stem."""
    groups: dict[frozenset[str], dict[str, list[str]]] = {}
    for name in names:
        role, stem = role_and_stem(name)
        if role:
            groups.setdefault(stem, {key: [] for key in _ROLE_WORDS})[role].append(name)
    return {stem: RoleGroups(*by_role.values()) for stem, by_role in groups.items()}


def _unknown_masters(problem: str, inventory: AnsibleInventory, names: Sequence[str]) -> UnknownMastersError:
    families = [family for family in _families(names).values() if family.masters]
    workers = tuple(names_for_role(names, WORKERS_PATTERN)) if len(families) == 1 else ()
    choices = [GroupChoice(tuple(family.masters), tuple(family.workers) or workers) for family in families]
    bastions = names_for_role(names, BASTIONS_PATTERN)
    groups = [name for name in names if name != "all"] or names
    if not choices:
        leaves = [name for name in groups if inventory.groups[name].hosts and name not in bastions]
        choices = _choices_without_hint(leaves or groups)
    return UnknownMastersError(
        f"{problem}; the file has {join_names(groups) or 'no hosts'}",
        {choice: hosts_of(inventory, choice.masters) for choice in choices},
    )


def _choices_without_hint(groups: Sequence[str]) -> list[GroupChoice]:
    workers = [name for name in groups if role_and_stem(name)[0] == WORKERS_PATTERN]
    candidates = [name for name in groups if name not in workers] or groups
    if len(groups) == 2:
        workers = list(groups)
    elif len(_families(workers)) > 1:
        workers = []
    return [GroupChoice((name,), tuple(other for other in workers if other != name)) for name in candidates]

"""The resolved inventory, which the rest of the program uses.

The operator writes an `InventoryDocument`, with settings for all hosts, for a group, or for one host. In the
`Inventory`, each `Host` has every setting resolved: the host's own value overrides its group's, which overrides the
default. No field holds a password, so an inventory, and any plan that contains it, is safe to show.
"""

import operator
from collections.abc import Collection, Mapping
from copy import replace
from enum import StrEnum
from functools import cached_property
from typing import Any, Literal, Self, override

from pydantic import Field

from orchestrator.core.inventory.declared import Policies, Restart, Settings, WorkerPolicy
from orchestrator.core.inventory.defaults import one_at_a_time
from orchestrator.core.inventory.document import did_you_mean
from orchestrator.core.inventory.values import (
    Address,
    DistributionName,
    Name,
)
from orchestrator.errors import UsageError
from orchestrator.frozen import Frozen


class Role(StrEnum):
    """The role of a host in the restore.

    A `master` has an etcd member, and an `api` host has an API server but no etcd member. A `bastion` is an SSH jump
    host. If the operator excludes a host with `--without`, a master gets the role `left-out` and a worker `skipped`.
    A command itself passes over a worker that is `departed` (silent, and its Node has left) or `reset` (its kubelet has
    no kubeconfig, and it runs no pods), or whose address leads to a `stranger` (a machine without a kubelet of this
    cluster).
    """

    MASTER = "master"
    LEFT_OUT = "left-out"
    WORKER = "worker"
    SKIPPED = "skipped"
    BASTION = "bastion"
    API = "api"
    DEPARTED = "departed"
    STRANGER = "stranger"
    RESET = "reset"


PASSED_OVER_ROLES = (Role.DEPARTED, Role.STRANGER, Role.RESET)
UNCONTACTED_ROLES = (Role.SKIPPED, *PASSED_OVER_ROLES)
_NO_NODE = "NONE"
"""A stranger's ``node``. No Node has capitals, so one with the host's name counts as missing from the inventory."""

_ROLE_WHEN_EXCLUDED = {
    Role.MASTER: Role.LEFT_OUT,
    Role.LEFT_OUT: Role.LEFT_OUT,
    Role.WORKER: Role.SKIPPED,
    **{role: role for role in UNCONTACTED_ROLES},
}
"""Maps a host's role to the role that the host gets if `--without` excludes it."""


class Host(Settings):
    """One machine with every setting resolved.

    ``name`` is the host's name in the inventory, and ``node`` is the name of its Kubernetes Node. ``kubectl``
    and ``admin_kubeconfig`` are the paths for suggested commands, if a control plane host has them.
    ``api_url`` leads to its own API server, if that is known to have a certificate for the address.
    """

    name: Name
    role: Role
    address: Address
    node: Name
    advertise_address: Address | None = None
    kubectl: str = Field(default="", exclude_if=operator.not_)
    admin_kubeconfig: str = Field(default="", exclude_if=operator.not_)
    api_url: str = Field(default="", exclude_if=operator.not_)


class Inventory(Frozen):
    """A cluster with all settings resolved. The hosts are in the order of the file, masters first.

    ``gone`` lists permanently lost etcd members by name or peer URL. The running cluster still knows these members, but
    they have no host in the inventory. The list comes from `--gone`, not from the file.
    """

    format: Literal[1]
    cluster: Name
    distribution: DistributionName
    policies: Policies
    hosts: tuple[Host, ...]
    gone: tuple[str, ...] = ()

    @cached_property
    def _by_name(self) -> Mapping[str, Host]:
        return {host.name: host for host in self.hosts}

    @cached_property
    def _by_role(self) -> Mapping[Role, tuple[Host, ...]]:
        return {role: tuple(host for host in self.hosts if host.role is role) for role in Role}

    @override
    def model_copy(self, *, update: Mapping[str, Any] | None = None, deep: bool = False) -> Self:
        """Return a copy without the cached indexes, because the copy may have other hosts."""
        inventory = super().model_copy(update=update, deep=deep)
        vars(inventory).pop("_by_name", None)
        vars(inventory).pop("_by_role", None)
        return inventory

    def hosts_with_role(self, role: Role) -> tuple[Host, ...]:
        return self._by_role[role]

    @property
    def masters(self) -> tuple[Host, ...]:
        """The hosts with an etcd member."""
        return self.hosts_with_role(Role.MASTER)

    @property
    def api_hosts(self) -> tuple[Host, ...]:
        """The hosts with an API server but no etcd member. A restore stops and starts them with the masters."""
        return self.hosts_with_role(Role.API)

    @property
    def hosts_to_stop(self) -> tuple[Host, ...]:
        """The control plane hosts, which are the masters and the API hosts. A restore stops their services."""
        return (*self.masters, *self.api_hosts)

    @property
    def left_out(self) -> tuple[Host, ...]:
        """The masters that the operator has declared lost. A restore neither changes them nor waits for them."""
        return self.hosts_with_role(Role.LEFT_OUT)

    @property
    def skipped(self) -> tuple[Host, ...]:
        """The permanently lost workers: nothing connects to them or waits for their Nodes."""
        return self.hosts_with_role(Role.SKIPPED)

    @property
    def passed_over(self) -> tuple[Host, ...]:
        """The workers that are skipped without `--without`."""
        return tuple(host for role in PASSED_OVER_ROLES for host in self.hosts_with_role(role))

    def pass_over(self, roles: Mapping[str, Role]) -> Inventory:
        """Return a copy in which these workers have these roles, and are no longer contacted."""
        hosts = dict(self._by_name)
        for name, role in roles.items():
            node = _NO_NODE if role is Role.STRANGER else hosts[name].node
            hosts[name] = replace(hosts[name], role=role, node=node)
        return replace(self, hosts=tuple(hosts.values()))

    def is_majority(self, count: int) -> bool:
        """Return whether this many masters form a quorum of the original cluster, including its lost masters."""
        return 2 * count > len(self.masters) + len(self.left_out)

    @property
    def has_too_few_masters(self) -> bool:
        """Whether the remaining masters are too few for a quorum of the original cluster."""
        return not self.is_majority(len(self.masters))

    def leave_out(self, names: Collection[str]) -> Inventory:
        """Return a copy in which the named hosts are lost: masters become `left-out`, and workers `skipped`.

        Raises UsageError for a host of any other role.
        """
        for name in names:
            if self.host(name).role not in _ROLE_WHEN_EXCLUDED:
                raise UsageError(f"{name} is neither a master nor a worker: only those can be excluded")
        lost = set(names)
        hosts = tuple(
            replace(host, role=_ROLE_WHEN_EXCLUDED[host.role]) if host.name in lost else host for host in self.hosts
        )
        return replace(self, hosts=hosts)

    def without_members(self, names: Collection[str]) -> Inventory:
        """Return a copy in which these etcd members are marked as gone.

        Raises UsageError for the name of a host in the inventory, which must be excluded with ``leave_out`` instead.
        """
        for name in names:
            if name in self._by_name:
                raise UsageError(f"{name} is a host of the inventory: exclude a lost master with --without {name}")
        return replace(self, gone=tuple(names))

    @property
    def workers(self) -> tuple[Host, ...]:
        """The nodes to restart after the restore."""
        return self.hosts_with_role(Role.WORKER)

    def with_restart(self, restart: Restart) -> Inventory:
        """Return a copy whose policy for restarting the workers is ``restart``."""
        workers = replace(self.policies.workers, restart=restart)
        return self.with_worker_policy(workers if restart.is_kubelet_only else one_at_a_time(workers))

    def with_worker_policy(self, workers: WorkerPolicy) -> Inventory:
        return replace(self, policies=replace(self.policies, workers=workers))

    @property
    def bastions(self) -> tuple[Host, ...]:
        return self.hosts_with_role(Role.BASTION)

    def host(self, name: str) -> Host:
        """Return the host with this name. Raises UsageError if there is none."""
        if name in self._by_name:
            return self._by_name[name]
        hint = did_you_mean(name, self._by_name)
        raise UsageError(f"{name} is not a host of {self.cluster}{hint}")

    def master(self, name: str) -> Host:
        """Return the master with this name. Raises UsageError if there is none."""
        for host in self.masters:
            if host.name == name:
                return host
        names = ", ".join(host.name for host in self.masters)
        raise UsageError(f"{name} is not a master of the inventory (expected one of {names})")

    def bastions_to(self, host: Host) -> tuple[Host, ...]:
        """Return the bastions on the route to ``host``, starting with the one nearest to the laptop."""
        route: list[Host] = []
        while host.jump is not None:
            host = self.host(host.jump)
            route.insert(0, host)
        return tuple(route)

"""The cluster that a command works on, and the setup of its connections and adapters."""

import asyncio
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.liveness import AGENT_NOTE
from orchestrator.adapters.templates import read_templates
from orchestrator.app.session.sudo import SudoPasswords
from orchestrator.app.session.terminal import is_asking, stop_on_signals
from orchestrator.core.hosts.completion import complete_inventory, overruled_runtime_warnings
from orchestrator.core.hosts.distro import AssumedFiles, Distro
from orchestrator.core.inventory.inventory import UNCONTACTED_ROLES, Host, Inventory, Role
from orchestrator.core.inventory.kubectl import KubectlCommand, choose_kubectl, from_this_laptop
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.core.model.plan import Plan
from orchestrator.core.scripts import Scripts
from orchestrator.core.text import join_names, pluralize
from orchestrator.core.timeouts import BRIEFLY_SILENT_S, HOST_TIMEOUT_ENV, QUERY_S, WORKERS_S, parse_host_timeout
from orchestrator.core.transfer.relay import Relay
from orchestrator.distros import DISTROS
from orchestrator.engine.deadline import SharedDeadline
from orchestrator.engine.observe import KnownFacts, Observation, observe, raise_if_unreachable
from orchestrator.engine.stop import StopState
from orchestrator.errors import RefusedError, Render, render_nothing
from orchestrator.ports import Connections, FileDistributor, Remote, Reporter

# Loading the SSH library would double the startup time of the commands that only read a local file.
lazy from orchestrator.adapters.ssh.connection import Timeouts
lazy from orchestrator.adapters.ssh.pool import ConnectionPool

if TYPE_CHECKING:
    from orchestrator.adapters.objects.at_rest import EncryptionKeys

_LATE_HOST_OUTPUT = Output(None, failure=Failure.UNREACHABLE, detail="not queried, because of --late")
_SKIPPED_OUTPUT = Output(None, failure=Failure.UNREACHABLE, detail="skipped: it is no worker of this cluster")


@dataclass(slots=True)
class Cluster:
    """The cluster that a command works on: its inventory, its open connections, and the scripts for its hosts.

    Attributes:
        distro: The behaviour that is specific to the cluster's Kubernetes distribution.
        scripts: The text of the scripts that hosts run, by file name.
        connections: The open connections, and the failure of each host that could not be reached.
        reporter: Shows progress to the operator.
        stop: Whether the operator has asked the command to stop.
        fingerprint: Returns the fingerprint of a host's SSH key.
        public_key: Returns a host's public SSH key.
        create_distributor: Creates the adapter for master-to-master transfers, given the links and a rate limit.
        stream: Yields the output of a query on a host, up to a size in bytes.
        late: The masters that `resume --late` skips temporarily. They are not contacted, and catch up afterwards.
        log_in: Opens connections to further hosts, given whether the command needs them.
        presumed_lost: The excluded masters for which the checks did not wait. A run does, before its first change.
            Unlike the connections, this is not shared with a copy, which may exclude other masters.
        started_s: When the command started, as a Unix time.
        archived_keys: The encryption configurations in the archive that this command has opened.
        allows_logged_keys: Whether the operator lets encryption keys pass through a sudo that logs them.
        master_keys: The masters' encryption keys, once a restore has needed them.
        authorities: The CA bundles that the cluster is known to have or to have had, as PEM.
        present_authorities: The one reading of the masters' CAs, which all doubtful workers share.
        was_unlocked: Whether the latest call of ``observe`` showed all control plane hosts to be free: no run had
            locked any of them or was keeping their services stopped.
    """

    inventory: Inventory
    distro: Distro
    scripts: Scripts
    connections: Connections
    clock: SystemClock
    reporter: Reporter
    stop: StopState = field(default_factory=StopState)
    fingerprint: Callable[[str], str] = lambda _: ""
    public_key: Callable[[str], str] = lambda _: ""
    ssh_port: Callable[[str], int] = lambda _: 0
    create_distributor: Callable[[Relay, float], FileDistributor] | None = None
    stream: Callable[[str, Command, int], AsyncIterator[bytes]] | None = None
    late: frozenset[str] = frozenset()
    log_in: Callable[[Sequence[str], bool], Awaitable[Connections]] | None = None
    presumed_lost: frozenset[str] = frozenset()
    started_s: float = 0.0
    was_unlocked: bool = False
    inventory_path: str = ""
    render: Render = render_nothing
    preloads: Sequence[Callable[[Plan], None]] = ()  # those of the session
    archived_keys: tuple[bytes, ...] = field(default=(), repr=False)
    allows_logged_keys: bool = False
    master_keys: EncryptionKeys | None = field(default=None, repr=False)
    authorities: set[str] = field(default_factory=set, repr=False)
    present_authorities: asyncio.Task[str | None] | None = None
    deadline: SharedDeadline = field(default_factory=SharedDeadline)
    sudo_checked: set[str] = field(default_factory=set)  # the hosts that `warn_of_sudo_log` has queried
    with_sudo_password: Collection[str] = ()
    _known: KnownFacts = field(default_factory=KnownFacts)

    @property
    def remotes(self) -> Mapping[str, Remote]:
        """The connected hosts, by name. A later login adds to this mapping."""
        return self.connections.remotes

    def kubectl(self, planned: Inventory, down: Collection[str] = ()) -> KubectlCommand:
        """Return how the operator runs kubectl now, after a run with the inventory ``planned``."""
        planned_hosts = {host.name for host in planned.hosts_to_stop}
        own_hosts = {host.name for host in self.inventory.hosts_to_stop}
        responding = planned_hosts & own_hosts & self.remotes.keys()
        responding -= {*self.late, *self.connections.failures, *down}
        others = (planned_hosts | own_hosts) - responding
        chosen = choose_kubectl(planned, others)
        if chosen.has_placeholder:  # a plan before format 20 does not say which masters have kubectl
            chosen = choose_kubectl(self.inventory, others)
        return from_this_laptop(chosen, self.inventory, self.with_sudo_password)

    async def connect(self, hosts: Iterable[str], *, are_needed: bool = True) -> None:
        """Connect to the hosts that are untried or unresponsive. Wait only briefly unless they ``are_needed``."""
        await self._log_in([host for host in hosts if not self.connections.is_decided(host)], are_needed)

    async def connect_again(self, workers: Iterable[str]) -> None:
        """Retry the workers that are not connected."""
        await self._log_in([host for host in workers if host not in self.remotes], are_needed=True)

    async def _log_in(self, hosts: Sequence[str], are_needed: bool) -> None:
        """Log in to all hosts at once. The workers' timeout starts after the other logins, and their bastions'."""
        if self.log_in is None:
            return
        workers = filter(self._is_worker, hosts)
        others = [host for host in hosts if not self._is_worker(host)]
        logins = {host: asyncio.ensure_future(self.log_in([host], are_needed)) for host in workers}
        try:
            if others:
                self.connections.update(await self.log_in(others, are_needed))
            await asyncio.gather(*map(self._await_login, logins, logins.values(), strict=True))
        finally:
            for login in logins.values():
                login.cancel()

    async def _await_login(self, worker: str, login: Awaitable[Connections]) -> None:
        opened = await self.deadline.wait(worker, login)
        if opened is None:
            self._give_up(worker)
        else:
            self.connections.update(opened)

    def _is_worker(self, host: str) -> bool:
        return self.inventory.host(host).role is Role.WORKER

    def _give_up(self, worker: str) -> Output:
        failure = self.deadline.failure(worker)
        self.connections.give_up(worker, failure)
        return failure

    async def wait_for_silent(self, hosts: Iterable[str] | None = None) -> None:
        """Wait the full timeout for hosts that have not responded. The default is all hosts that are not excluded."""
        if hosts is None:
            hosts = (host.name for host in (*self.inventory.hosts_to_stop, *self.inventory.workers))
        await self.connect(host for host in hosts if host in self.connections.silent)

    async def connect_workers(self) -> None:
        """Connect to the workers, if the command started without them."""
        await self.connect((host.name for host in self.inventory.workers), are_needed=False)

    def command(self, script: Script) -> Command:
        """Return the command that runs a script on a host."""
        return script.command(self.scripts[script.file])

    async def query(self, host: str, script: Script, file_bytes: int = 0) -> Output:
        """Run a read-only script on a host, and return its output or the reason why it failed.

        If the script prints the content of files, ``file_bytes`` is the size limit for its output.
        """
        return await self.connections.query(host, replace(self.command(script), file_bytes=file_bytes))

    async def query_briefly(self, host: str, script: Script) -> Output:
        """Like ``query``, for a script that runs on every host. A worker that times out is not queried again."""
        if not self._is_worker(host):
            return await self.query(host, script)
        return await self.deadline.wait(host, self.query(host, script)) or self._give_up(host)

    async def observe(
        self,
        hosts: Collection[str] | None = None,
        *,
        all_must_answer: bool = True,
        with_members: bool = True,
        afresh: bool = False,
        optional: Collection[str] = (),
    ) -> Observation:
        """Gather facts from the given hosts, or from all hosts, and fill the inventory's gaps from those facts.

        A command queries each host once, unless it needs facts ``afresh`` because a run may have changed them. Without
        ``with_members``, the facts may lack etcd's status and its data, which take most of the time. A slow host
        gets the full timeout unless it is ``optional``.

        Raises UnreachableError or LoginError if a master is unreachable and ``all_must_answer`` is true.
        """
        observation = await observe(
            self.inventory,
            self.connections,
            self.distro,
            self.scripts,
            self.clock,
            only=hosts,
            known=None if afresh else self._known,
            with_members=with_members,
            deadline=self.deadline,
            wait_for=lambda host: self.connect([host], are_needed=host not in optional),
        )
        if all_must_answer:
            observation.require_reachable(self.inventory)
        for warning in overruled_runtime_warnings(self.inventory, observation.facts_by_host):
            self.reporter.note(f"warning: {warning}")
        self.inventory = complete_inventory(self.inventory, observation.facts_by_host, {})
        unclaimed = {
            name
            for name, facts in observation.facts_by_host.items()
            if not (facts.markers.run_lock or facts.markers.hold)
        }
        self.was_unlocked = all(host.name in unclaimed for host in self.inventory.hosts_to_stop)
        return observation

    async def peek(self, worker: str) -> Observation:
        """Gather a worker's facts during a run, which will change them. They are not kept."""
        return await observe(
            self.inventory, self.connections, self.distro, self.scripts, self.clock, [worker], deadline=self.deadline
        )

    def assuming(self, manifests: Mapping[str, Mapping[str, str]]) -> AbstractContextManager[None]:
        """Make ``observe`` see the hosts as if they had these manifests, which are given by host and file name."""
        return self._observing_with(replace(self.distro, assumed_manifests=manifests), manifests)

    def assuming_files(self, files: Mapping[str, AssumedFiles]) -> AbstractContextManager[None]:
        """Make ``observe`` see the hosts as if they had these files."""
        return self._observing_with(replace(self.distro, assumed_files=files), files)

    @contextmanager
    def _observing_with(self, assuming: Distro, hosts: Collection[str]) -> Iterator[None]:
        distro = self.distro
        known = self._known
        if hosts:
            self.distro = assuming
            self._known = KnownFacts({host: facts for host, facts in known.whole.items() if host not in hosts})
        try:
            yield
        finally:
            self.distro = distro
            self._known = known

    async def observe_until_quorum(self, hosts: Collection[str]) -> Observation:
        """Gather facts, and ignore an unreachable minority if a member has a quorum: it has every committed write."""
        observation = await self.observe(hosts, all_must_answer=False, optional=hosts)
        has_quorum = any(facts.member.has_quorum for facts in observation.facts_by_host.values())
        # A member that has started a new cluster of its own has a quorum too.
        answered = sum(host.name in observation.facts_by_host for host in self.inventory.masters)
        is_majority = 2 * answered > len(self.inventory.masters)
        if (has_quorum and is_majority) or self.connections.silent.isdisjoint(hosts):
            return observation
        return await self.observe(hosts, all_must_answer=False)

    def leave_out(self, names: Collection[str]) -> Cluster:
        """Return a cluster that shares these connections but excludes the named masters and workers."""
        return replace(self, inventory=self.inventory.leave_out(names))

    def skip_workers(self, workers: Iterable[Host]) -> Cluster:
        """Exclude workers as ``leave_out`` does, but ignore any host that is not a worker in this inventory.

        The workers may come from the inventory of an older plan.
        """
        return self.leave_out({host.name for host in workers} & {host.name for host in self.inventory.workers})

    @property
    def silent_workers(self) -> list[Host]:
        """The workers that are not known to be at their address. One that refuses a login has shown its host key."""
        failures = self.connections.failures
        silent = {name for name, output in failures.items() if output.failure not in (Failure.LOGIN, Failure.SUDO)}
        return [host for host in self.inventory.workers if host.name in silent]

    def pass_over(self, roles: Mapping[str, Role]) -> None:
        """Give these workers their new roles, and never query them again."""
        self.inventory = self.inventory.pass_over(roles)
        for name in roles:
            self.connections.give_up(name, _SKIPPED_OUTPUT)

    def adopt(self, plan: Plan, unless: Collection[str] = ()) -> None:
        """Learn the plan's CAs, and pass over the same workers, unless their addresses have been corrected."""
        self.authorities.update(plan.authorities)
        listed = {(host.name, host.address) for host in (*self.inventory.workers, *self.inventory.skipped)}
        same = (host for host in plan.inventory.passed_over if (host.name, host.address) in listed)
        self.pass_over({host.name: host.role for host in same if host.name not in unless})

    def require_masters_connected(self) -> None:
        """Raise UnreachableError or LoginError if the connection to a control plane host has failed.

        The masters in ``late`` are exempt.
        """
        masters = {host.name for host in self.inventory.hosts_to_stop if host.name not in self.late}
        raise_if_unreachable({name: failure for name, failure in self.connections.failures.items() if name in masters})


def _note_unanswered(reporter: Reporter, hosts: Sequence[str], waits_for_agent: bool) -> None:
    if waits_for_agent:
        reporter.note(AGENT_NOTE)
    elif hosts and not is_asking():
        reporter.note(f"no response yet from {join_names(hosts)}")


@asynccontextmanager
async def open_cluster(
    inventory: Inventory,
    reporter: Reporter,
    *,
    host_timeout: str = "",
    workers_later: bool = False,
    late: Collection[str] = (),
    inventory_path: str = "",
    render: Render = render_nothing,
) -> AsyncIterator[Cluster]:
    """Connect to all masters and workers concurrently, and yield the cluster. Wait only briefly for slow hosts.

    With ``workers_later``, the workers are not contacted until ``Cluster.connect_workers`` is called. ``late`` names
    the masters that `resume --late` skips. They are not contacted, because waiting for them would prolong the outage.

    Raises RefusedError for an unknown distribution, and UsageError if a host in ``late`` is not a master.
    """
    timeouts = Timeouts.scaled_by(parse_host_timeout(host_timeout or os.environ.get(HOST_TIMEOUT_ENV, "")) / QUERY_S)
    # The process has not waited for anything yet, so its CPU time approximates its age.
    started_s = time.time() - time.process_time()
    late_outputs = {inventory.master(name).name: _LATE_HOST_OUTPUT for name in late}
    distro = DISTROS.get(inventory.distribution)
    if distro is None:
        raise RefusedError(f"unknown distribution {inventory.distribution} (expected one of {', '.join(DISTROS)})")
    templates = read_templates()
    deferred_roles = {Role.BASTION, *UNCONTACTED_ROLES}
    if workers_later:
        deferred_roles.add(Role.WORKER)
    names = [host.name for host in inventory.hosts if host.role not in deferred_roles and host.name not in late_outputs]
    stop = StopState()
    passwords = SudoPasswords(inventory, reporter)
    with stop_on_signals(stop):
        async with ConnectionPool(
            inventory, templates, passwords.password_for, timeouts=timeouts, note=reporter.note
        ) as pool:
            connections = Connections()
            cluster = Cluster(
                inventory=inventory,
                distro=distro,
                scripts=Scripts(templates),
                connections=connections,
                clock=SystemClock(),
                reporter=reporter,
                stop=stop,
                fingerprint=pool.fingerprint,
                public_key=pool.public_key,
                ssh_port=pool.port,
                create_distributor=pool.make_distributor,
                stream=pool.stream,
                late=frozenset(late_outputs),
                log_in=pool.open,
                started_s=started_s,
                inventory_path=inventory_path,
                render=render,
                with_sudo_password=passwords.asking_hosts,
                deadline=SharedDeadline(
                    timeouts.factor * WORKERS_S, connections.remotes, lambda host: is_asking() or pool.is_held_up(host)
                ),
            )
            reporter.note(f"connecting to {pluralize(len(names), 'host')}")
            notice = asyncio.get_running_loop().call_later(
                BRIEFLY_SILENT_S, lambda: _note_unanswered(reporter, pool.unanswered, pool.waits_for_agent)
            )
            try:
                await cluster.connect(names, are_needed=False)
            finally:
                notice.cancel()
            if not any(host.name in cluster.remotes for host in inventory.masters):  # nothing to work on yet
                await cluster.wait_for_silent(names)
            cluster.connections.failures.update(late_outputs)
            yield cluster

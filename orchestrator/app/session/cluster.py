"""The cluster of a command: chooses the adapters and opens the connections."""

from __future__ import annotations

import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.ssh.connection import Timeouts
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.templates import read_templates
from orchestrator.app.session.sudo import SudoPasswords
from orchestrator.app.session.terminal import stop_on_signals
from orchestrator.core.hosts.completion import complete
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.core.scripts import Scripts
from orchestrator.core.text import pluralize
from orchestrator.core.timeouts import HOST_TIMEOUT, LOOK_S, parse_host_timeout
from orchestrator.distros import DISTROS
from orchestrator.engine.observe import Seen, observe, refuse_silent
from orchestrator.engine.stop import Stop
from orchestrator.errors import RefusedError
from orchestrator.ports import Connections, FileDistributor, Remote, Reporter

if TYPE_CHECKING:
    from orchestrator.core.transfer.relay import Relay

_NOT_ASKED = Output(None, failure=Failure.UNREACHABLE, detail="not asked, because of --late")


@dataclass(slots=True)
class Cluster:
    """The cluster of one command: its inventory, its open connections, and the scripts for its hosts. ``late`` are
    masters that a resumed run goes on without for now. ``began_s`` is when the command began, by the monotonic
    clock. ``was_free``: the last probe saw no claim and no hold on any host of the control plane."""

    inventory: Inventory
    distro: Distro
    scripts: Scripts
    opened: Connections
    clock: SystemClock
    reporter: Reporter
    stop: Stop = field(default_factory=Stop)
    host_key: Callable[[str], str] = lambda _: ""
    public_key: Callable[[str], str] = lambda _: ""
    ssh_port: Callable[[str], int] = lambda _: 0
    carrier: Callable[[Relay, float], FileDistributor] | None = None
    late: frozenset[str] = frozenset()
    log_in: Callable[[Sequence[str]], Awaitable[Connections]] | None = None
    began_s: float = 0.0
    was_free: bool = False

    @property
    def remotes(self) -> dict[str, Remote]:
        """The hosts that answer."""
        return dict(self.opened.remotes)

    async def connect(self, hosts: Iterable[str]) -> None:
        """Log in to those of the hosts that have not been tried yet."""
        tried = self.opened.hosts
        if self.log_in and (untried := [host for host in hosts if host not in tried]):
            added = await self.log_in(untried)
            self.opened.remotes.update(added.remotes)
            self.opened.failures.update(added.failures)

    async def open_workers(self) -> None:
        """Log in to the workers, too, if the command has begun without them."""
        await self.connect(host.name for host in self.inventory.workers)

    def command(self, script: Script) -> Command:
        """The command that runs this script."""
        return script.command(self.scripts[script.file])

    async def query(self, host: str, script: Script, file_bytes: int = 0) -> Output:
        """The host's answer to a read-only script, or the reason why there is none."""
        return await self.opened.look(host, replace(self.command(script), file_bytes=file_bytes))

    async def observe(self, hosts: Collection[str] | None = None, *, all_must_answer: bool = True) -> Seen:
        """Probe all hosts, or these, in one round, and complete the inventory with what they report.

        Raises UnreachableError or LoginError if a master does not answer and ``all_must_answer``.
        """
        seen = await observe(self.inventory, self.opened, self.distro, self.scripts, self.clock, only=hosts)
        if all_must_answer:
            seen.refuse_silent(self.inventory)
        self.inventory = complete(self.inventory, seen.views, {})
        free = {name for name, view in seen.views.items() if not (view.markers.claim or view.markers.hold)}
        self.was_free = all(host.name in free for host in self.inventory.stopped)
        return seen

    def leave_out(self, names: Collection[str]) -> Cluster:
        """The same cluster and connections, without these masters and workers."""
        return replace(self, inventory=self.inventory.leave_out(names))

    def skip(self, workers: Iterable[Host]) -> Cluster:
        """The same cluster without those of these workers that it still has."""
        return self.leave_out({host.name for host in workers} & {host.name for host in self.inventory.workers})

    def refuse_silent_masters(self) -> None:
        """Raises UnreachableError or LoginError if there is no connection to a master."""
        masters = {host.name for host in self.inventory.stopped if host.name not in self.late}
        refuse_silent({name: failure for name, failure in self.opened.failures.items() if name in masters})


@asynccontextmanager
async def open_cluster(
    inventory: Inventory, reporter: Reporter, *, workers_later: bool = False, late: Collection[str] = ()
) -> AsyncIterator[Cluster]:
    """Logs in to every master and worker at once, but not to ``late`` masters: waiting for them would be outage.

    Raises RefusedError, or UsageError if a late host is not a master.
    """
    began_s = time.monotonic() - time.process_time()  # until here the process has only computed
    unasked = {inventory.master(name).name: _NOT_ASKED for name in late}
    distro = DISTROS.get(inventory.distribution)
    if distro is None:
        raise RefusedError(f"unknown distribution {inventory.distribution} (expected one of {', '.join(DISTROS)})")
    templates = read_templates()
    later = {Role.BASTION, Role.SKIPPED, Role.WORKER} if workers_later else {Role.BASTION, Role.SKIPPED}
    names = [host.name for host in inventory.hosts if host.role not in later and host.name not in unasked]
    stop = Stop()
    with stop_on_signals(stop):
        async with ConnectionPool(inventory, templates, SudoPasswords(inventory).of, patience=_patience()) as fleet:
            reporter.note(f"connecting to {pluralize(len(names), 'host')}")
            opened = await fleet.open(names)
            opened.failures.update(unasked)
            yield Cluster(
                inventory=inventory,
                distro=distro,
                scripts=Scripts(templates),
                opened=opened,
                clock=SystemClock(),
                reporter=reporter,
                stop=stop,
                host_key=fleet.host_key,
                public_key=fleet.public_key,
                ssh_port=fleet.port,
                carrier=fleet.carrier,
                late=frozenset(unasked),
                log_in=fleet.open,
                began_s=began_s,
            )


def _patience() -> Timeouts:
    """Return the time limits for hosts. Raises UsageError if the variable is not a number of seconds."""
    return Timeouts.longer_by(parse_host_timeout(os.environ.get(HOST_TIMEOUT, "")) / LOOK_S)

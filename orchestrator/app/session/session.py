"""What one command holds while it runs: its progress display, its connections and its temporary files."""

from collections.abc import Callable, Collection
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING

from orchestrator.adapters.screen.layout import print_warning
from orchestrator.adapters.screen.reporters import QuietReporter, make_reporter, stderr_console
from orchestrator.adapters.ssh.scope import share_logins
from orchestrator.adapters.stores.spool import Spool, private_spool
from orchestrator.app.session.last_command import record_cluster
from orchestrator.app.session.passwords import LoginPrompts
from orchestrator.core.option_values import DEFAULT_INVENTORY
from orchestrator.errors import NotConfirmedError, Render, render_nothing
from orchestrator.ports import Reporter
lazy from orchestrator.adapters.config.inventory_file import load_inventory
lazy from orchestrator.app.session.cluster import open_cluster

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster
    from orchestrator.core.inventory.inventory import Inventory
    from orchestrator.core.model.plan import Plan


@dataclass
class Session:
    """An asynchronous context that connects to the hosts when they are first needed, and cleans up at its end.

    Attributes:
        inventory_path: None if the operator did not specify one. The default file is then read if a host is needed.
        declared: The inventory, if it does not come from that file.
        shows_steps: Whether a plan is shown with its steps.
        without: Hosts that are permanently lost. They must be in the inventory.
        gone: Lost etcd members that have no host in the inventory.
        late: Masters that a resumed restore skips for now.
        confirm: The cluster's name, if the operator has confirmed in advance.
        destroyed: The hosts of ``without`` whose old disk the operator has confirmed to be gone.
        workers_later: Whether to postpone connecting to the workers.
        needs_hosts: False for a command that connects only if its snapshot, WAL or keys are on a host.
        only_checks: True for `check`, which needs the hosts but never restores the snapshot.
        allows_logged_keys: Whether the operator has typed `--override sudo-log`.
        preloads: Each loads what a higher layer needs at the end of a run, before the run changes anything.
        cleanup: Ends with the session.
        connected: The cluster, once ``cluster`` has connected to it.
    """

    inventory_path: Path | None = None
    declared: Inventory | None = None
    host_timeout: str = ""
    quiet: bool = False
    verbose: int = 0
    shows_steps: bool = False
    without: Collection[str] | None = None
    gone: Collection[str] | None = None
    late: Collection[str] | None = None
    confirm: str | None = None
    destroyed: Collection[str] | None = None
    workers_later: bool = False
    needs_hosts: bool = True
    only_checks: bool = False
    allows_logged_keys: bool = False
    reporter: Reporter = field(default_factory=QuietReporter)
    cleanup: AsyncExitStack = field(default_factory=AsyncExitStack)
    connected: Cluster | None = None
    render: Render = render_nothing
    preloads: list[Callable[[Plan], None]] = field(default_factory=list)

    @classmethod
    def for_files(cls, inventory_path: Path | None, *, quiet: bool, host_timeout: str = "") -> Session:
        """Return the session of a command that reads files, which may be on a master."""
        return cls(inventory_path, host_timeout=host_timeout, quiet=quiet, workers_later=True, needs_hosts=False)

    @classmethod
    def on(cls, cluster: Cluster) -> Session:
        """Return a session that borrows the cluster's connections and display. End it with ``cleanup.aclose``."""
        return cls(declared=cluster.inventory, reporter=cluster.reporter, connected=cluster)

    async def __aenter__(self) -> Session:
        self.reporter = display = make_reporter(quiet=self.quiet, verbose=self.verbose)
        self.cleanup.enter_context(display)
        await self.cleanup.enter_async_context(share_logins(LoginPrompts(display)))
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.cleanup.__aexit__(kind, error, traceback)

    @property
    def has_inventory(self) -> bool:
        return bool(self.declared or self.inventory_path or self.connected)

    @cached_property
    def inventory(self) -> Inventory:
        """The inventory as it is declared, without the facts from the hosts. Raises UsageError or NotConfirmedError."""
        inventory = self.declared or load_inventory(self.inventory_path or Path(DEFAULT_INVENTORY), self.reporter.note)
        inventory = inventory.leave_out(self.without or ()).without_members(self.gone or ())
        refuse_wrong_name(inventory.cluster, self.confirm)
        record_cluster(inventory.cluster)  # after a wrong name, it is unclear which cluster was meant
        return inventory

    async def cluster(self, needs: Collection[str] | None = None) -> Cluster:
        """Connect, and wait for the hosts that the caller ``needs`` at once: by default, all that are not excluded."""
        if self.connected is None:
            self.connected = await self.cleanup.enter_async_context(
                open_cluster(
                    self.inventory,
                    self.reporter,
                    host_timeout=self.host_timeout,
                    workers_later=self.workers_later,
                    late=self.late or (),
                    inventory_path=str(self.inventory_path or ""),
                    render=self.render,
                )
            )
            self.connected.allows_logged_keys = self.allows_logged_keys
            self.connected.preloads = self.preloads
        if needs:  # the command may have started without the workers
            await self.connected.connect({host.name for host in self.inventory.workers}.intersection(needs))
        await self.connected.wait_for_silent(needs)
        return self.connected

    def new_spool(self, size_bytes: int = 0) -> Spool:
        return self.cleanup.enter_context(private_spool(size_bytes))

    @property
    def suggested_inventory(self) -> Path | None:
        """The inventory for suggested commands: the named one, or the default if it has been used."""
        return self.inventory_path or (Path(DEFAULT_INVENTORY) if self.connected and not self.declared else None)

    def warn(self, text: str) -> None:
        """Print a warning that `--quiet` does not hide."""
        with self.reporter.suspended():
            print_warning(stderr_console(), text)


def refuse_wrong_name(name: str, confirm: str | None) -> None:
    if confirm not in (None, name):
        raise NotConfirmedError(f"not confirmed: the cluster is {name}, not {confirm!r}")

"""The command `snapshot replay`, and the options `--at` and `--wal` that other commands share with it."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.exit import print_json, run_sync_command, warn
from orchestrator.cli.session import connect, open_standalone_snapshot
from orchestrator.errors import UsageError, suggest_retry

if TYPE_CHECKING:
    from contextlib import AbstractAsyncContextManager, AbstractContextManager

    from orchestrator.app.replay.snapshot import ReplayRequest
    from orchestrator.app.session.cluster import Cluster
    from orchestrator.app.session.local_snapshot import ReadableSnapshot
    from orchestrator.core.replay.point import Point
    from orchestrator.ports import Reporter

commands = typer.Typer()


@commands.command("replay")
def replay(
    base: Annotated[str, typer.Argument(metavar="BASE", help="The base snapshot, in any form that `restore` accepts.")],
    at: Annotated[str, typer.Option("--at", metavar="POINT", help="Revision, time, end, before:KIND/NAME.")],
    to: Annotated[Path, typer.Option("--to", metavar="FILE", help="File to create.")],
    inventory: options.OptionalInventory = None,
    wal: options.Wal = None,
    etcd: options.Etcd = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Make a snapshot of any moment from an older one and etcd's WAL.

    The result is exact, or the command refuses. If a real etcd is available here or on a master, it
    replays the same log to confirm the result.

    Example: orchestrator snapshot replay backup.db --at 14:02 --to new.db
    """
    from orchestrator.adapters.screen.layout import print_pairs
    from orchestrator.adapters.screen.reporters import make_reporter, stdout_console
    from orchestrator.adapters.stores.snapshot_file import open_snapshot
    from orchestrator.app.replay.access import save_snapshot, standalone_replay
    from orchestrator.app.replay.snapshot import Confirmation, ReplayRequest
    from orchestrator.core.report.replay import ReplayDocument, replay_lines

    def work() -> None:
        if to.exists():
            raise UsageError(f"{to} already exists: choose another name")
        if not to.parent.is_dir():
            raise UsageError(f"cannot write {to}: there is no directory {to.parent}")
        request = ReplayRequest(parse_at(at), tuple(wal or ()), Confirmation.IF_POSSIBLE, etcd)
        connection = connect(inventory, quiet=quiet, workers_later=True)
        with standalone_replay(
            base, request, connection, lambda: make_reporter(quiet=quiet), always_connect=bool(inventory)
        ) as (snapshot, _):
            save_snapshot(snapshot, to)
        assert snapshot.replay is not None
        if as_json:
            print_json(ReplayDocument(path=str(to), snapshot=open_snapshot(to).facts, replay=snapshot.replay))
        else:
            print_pairs(stdout_console(), (("saved", str(to)), *replay_lines(snapshot.replay)))
        if not snapshot.replay.is_confirmed:
            advice = "delete it, and replay again with -i or --etcd FILE"
            warn(f"no real etcd has confirmed {to}, so `restore` will refuse it; {advice}")

    run_sync_command(work)


def parse_at(text: str, namespaces: Sequence[str] = ()) -> Point:
    """Parse the value of `--at`. Raises UsageError.

    For `before:KIND/NAME`, the object is in the given namespace, if there is exactly one.
    """
    from datetime import datetime

    from orchestrator.core.replay.point import parse_point

    return parse_point(text, datetime.now(), namespaces[0] if len(namespaces) == 1 else "")


def replay_request(
    at: str, wal: Sequence[Path] | None, namespaces: Sequence[str] = (), overrides: Sequence[str] | None = None
) -> ReplayRequest | None:
    """Return the replay that the options ask for, or None without `--at`. Raises UsageError."""
    if not at:
        if wal:
            raise UsageError("--wal needs --at, which says how far to replay", suggest_retry("--at", "end"))
        return None
    from orchestrator.app.replay.snapshot import ReplayRequest

    return ReplayRequest(parse_at(at, namespaces), tuple(wal or ()), allow_unhashed="unhashed" in (overrides or ()))


def connect_with_snapshot_at(
    snapshot: str, request: ReplayRequest | None, connection: AbstractAsyncContextManager[Cluster]
) -> AbstractAsyncContextManager[tuple[Cluster, ReadableSnapshot]]:
    """Connect to the cluster, and yield it with the snapshot, rolled forward if `--at` made a request."""
    from orchestrator.app.sources.access import connect_with_snapshot

    if request is None:
        return connect_with_snapshot(snapshot, connection)
    from orchestrator.app.replay.access import connect_with_replay

    return connect_with_replay(snapshot, request, connection)


def open_snapshot_at(
    snapshot: str, request: ReplayRequest | None, inventory: Path | None, *, quiet: bool
) -> AbstractContextManager[tuple[ReadableSnapshot, Reporter]]:
    """Open a snapshot for a command that is not asynchronous, and roll it forward if there is a request."""
    if request is None:
        return open_standalone_snapshot(snapshot, inventory, quiet=quiet)
    from orchestrator.adapters.screen.reporters import make_reporter
    from orchestrator.app.replay.access import standalone_replay

    connection = connect(inventory, quiet=quiet, workers_later=True)
    return standalone_replay(snapshot, request, connection, lambda: make_reporter(quiet=quiet))


def print_replay(snapshot: ReadableSnapshot, reporter: Reporter) -> None:
    """Show on standard error how a snapshot was replayed, if it was."""
    if snapshot.replay:
        from orchestrator.adapters.screen.layout import print_pairs
        from orchestrator.adapters.screen.reporters import stderr_console
        from orchestrator.core.report.replay import replay_lines

        with reporter.suspended():
            print_pairs(stderr_console(), replay_lines(snapshot.replay))

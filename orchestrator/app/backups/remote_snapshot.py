"""A snapshot that a master makes for this laptop: made there, copied here, checked, and deleted there."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from orchestrator.adapters.source import FileSource
from orchestrator.adapters.stores.master import MasterSnapshot
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_attempt
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import ActionResult, Command
from orchestrator.core.plans.steps import script_of
from orchestrator.etcd.snapshot import SnapshotError, SnapshotFacts
from orchestrator.kubernetes.contents import ContentsReader
from orchestrator.ports import HostReadError, Remote

_SETTLE_S = 10.0
_SWEEP = "backup.sweep"


class NoSnapshotError(Exception):
    """This master gave no snapshot; the message says why."""


@dataclass(frozen=True, slots=True)
class Making:
    """A master on which the folder of ``run`` gets a snapshot. All methods raise NoSnapshotError."""

    cluster: Cluster
    remote: Remote
    folder: str
    attempt: str

    async def act(self, step: str, script: Script) -> None:
        """Run one step there."""
        outcome = await self.remote.run_action(step, self.attempt, self.cluster.command(script))
        if outcome.result is not ActionResult.DONE:
            raise NoSnapshotError(f"the snapshot failed: {outcome.last_line}")

    async def send(self, path: Path, name: str) -> None:
        """Copy a file from the laptop into the run's directory."""
        source, host = FileSource(path), self.remote.name
        moved = partial(self.cluster.reporter.transfer_progress, host, total_bytes=source.size_bytes)
        outcome = await self.remote.push(source, f"{self.folder}/{name}", "", self.attempt, moved)
        if outcome.result is not ActionResult.DONE:
            raise NoSnapshotError(f"cannot copy {path}: {outcome.last_line}")

    async def bring(self, spool: Spool, name: str) -> SnapshotFacts:
        """Copy the snapshot into the spool's part of that name, and read all of it."""
        path = f"{self.folder}/safety.db"
        try:
            size_bytes, sha256 = await MasterSnapshot(self.remote, path, self.cluster.scripts).measure()
            spool.discard(name)  # of a master that was asked before
            if why := spool.why_no_room(size_bytes):
                raise NoSnapshotError(f"its snapshot does not fit: {why}")
            received = await spool.receive(
                name,
                self.remote.read(path, size_bytes),
                lambda done: self.cluster.reporter.transfer_progress(self.remote.name, done, size_bytes),
            )
        except HostReadError as error:
            raise NoSnapshotError(str(error)) from error
        if received != sha256:
            raise NoSnapshotError("the received file differs from the sent one: wrong sha256")
        return _verified(spool.part(name))


@asynccontextmanager
async def made_on(cluster: Cluster, view: HostFacts, run: str) -> AsyncIterator[Making]:
    """Prepare a master for a snapshot. At the end its copy is deleted there: it has every Secret of the cluster.
    Raises NoSnapshotError."""
    host, attempt = view.host, new_attempt(1)
    remote, state = cluster.remotes[host], cluster.inventory.host(host).paths.state
    if view.machine.state_disk and view.machine.state_disk.free_bytes < view.volume.data_bytes:
        raise NoSnapshotError(f"not enough free space in {state} for a copy of its data")
    settled = await remote.settle(run, attempt, _SETTLE_S)
    if not settled.ok:
        raise NoSnapshotError(settled.detail or "another run is in progress there")
    making = Making(cluster, remote, f"{state}/{run}", attempt)
    try:
        await remote.run_action(_SWEEP, attempt, cluster.command(Script(file=script_of(_SWEEP))))
        yield making
    finally:
        snapshot = f"{making.folder}/safety.db"
        command = Command(("rm", "-f", snapshot, f"{snapshot}.part", f"{making.folder}/etcd"))
        outcome = await remote.run_action("backup.remove", attempt, command)
        if outcome.result is not ActionResult.DONE:
            cluster.reporter.note(f"{host}: {snapshot} may be left there: {outcome.detail}")


def _verified(part: Path) -> SnapshotFacts:
    reader = ContentsReader()
    try:
        facts = open_snapshot(part, reader).facts
    except SnapshotError as error:
        raise NoSnapshotError(
            error.message.replace(f"snapshot {part}: ", "").removesuffix(f"; {error.remedy}")
        ) from error
    return facts.model_copy(update=reader.result().origin)

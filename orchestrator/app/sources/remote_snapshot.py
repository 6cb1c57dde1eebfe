"""Create a snapshot on a master, download and verify it, and delete the master's copy.

Each snapshot gets its own run id, and so its own directory on the master, with a log of each command. On the laptop,
the snapshot is downloaded into a spool, which is a private directory for temporary files.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from copy import replace
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from orchestrator.adapters.push_source import FileSource
from orchestrator.adapters.stores.master import MasterSnapshot
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_attempt_name
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.core import timeouts
from orchestrator.core.checks.health import explain_failed_snapshot
from orchestrator.core.checks.volume import space_for_copy
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.start_requirements import ArchivedEtcd, etcd_binary_values
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import ActionResult, Command
from orchestrator.core.plans.steps import step_script
from orchestrator.core.text import format_size
from orchestrator.etcd.live import KeyConsumer
from orchestrator.etcd.snapshot import SnapshotError, SnapshotFacts, SnapshotFault
from orchestrator.kubernetes.contents import ContentsReader
from orchestrator.ports import HostReadError, Remote

_SETTLE_S = 10.0
"""How long to wait for steps that are still running on the master."""
_SWEEP = "backup.sweep"
"""The step that deletes the snapshots that interrupted backups left on the master more than a day ago."""
_TAKE, _STAGE_ETCD = "backup.take", "stage.etcd"


class SnapshotJobError(Exception):
    """A master could not provide a snapshot. ``reason`` is the message without its ``heading``."""

    def __init__(self, reason: str, heading: str | None = None) -> None:
        super().__init__(f"{heading}: {reason}" if heading else reason)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class RemoteSnapshotJob:
    """The creation of one snapshot on one master.

    The methods raise SnapshotJobError if the master or the connection fails.

    Attributes:
        directory: The run's directory on the master, in which the snapshot is created.
        attempt: The id of this process's attempt at the run. The master tags each step's log with it.
    """

    cluster: Cluster
    remote: Remote
    directory: str
    attempt: str

    async def run_step(self, step: str, script: Script) -> str:
        """Run a script on the master as the step named ``step``, and return its output."""
        outcome = await self.remote.run_action(step, self.attempt, self.cluster.command(script))
        if outcome.result is not ActionResult.DONE:
            raise SnapshotJobError(outcome.last_line, heading="the snapshot failed")
        return outcome.log

    async def stage_etcd(self, etcd: EtcdConfig | ArchivedEtcd, runtime: str, local_binary: Path | None) -> str:
        """Make an etcd binary available on the master, and return its path.

        Upload ``local_binary`` if it is given. Otherwise use the installed binary, or copy the one in etcd's image.
        """
        if etcd.program and not local_binary:
            return etcd.program
        binary = f"{self.directory}/etcd"
        if local_binary:
            await self.upload(local_binary, "etcd")
        values = etcd_binary_values(etcd, runtime, binary, is_supplied=bool(local_binary))
        await self.run_step(
            _STAGE_ETCD, Script(file=step_script(_STAGE_ETCD), values={**values}, timeout_s=timeouts.COPY_S)
        )
        return binary

    async def upload(self, path: Path, name: str) -> None:
        """Upload a file from the laptop to the run's directory on the master."""
        source, host = FileSource(path), self.remote.name
        on_progress = partial(self.cluster.reporter.transfer_progress, host, total_bytes=source.size_bytes)
        outcome = await self.remote.push(source, f"{self.directory}/{name}", "", self.attempt, on_progress)
        if outcome.result is not ActionResult.DONE:
            raise SnapshotJobError(f"cannot copy {path}: {outcome.last_line}")

    async def download(self, spool: Spool, name: str, *consumers: KeyConsumer) -> SnapshotFacts:
        """Download the snapshot to the spool's temporary file ``name``, verify it, and return its facts.

        The snapshot ends with its own sha256, so the verification also detects damage in transit.
        """
        await warn_of_sudo_log(self.cluster, self.remote.name)
        path = f"{self.directory}/safety.db"
        try:
            size_bytes = await MasterSnapshot(self.remote, path, self.cluster.scripts).measure()
            spool.discard(name)  # an earlier download from another master may have left this file
            if reason := spool.disk_space_problem(size_bytes):
                raise SnapshotJobError(f"its snapshot does not fit: {reason}")
            await spool.receive(
                name,
                self.remote.read(path, size_bytes),
                lambda done: self.cluster.reporter.transfer_progress(self.remote.name, done, size_bytes),
            )
        except HostReadError as error:
            raise SnapshotJobError(str(error)) from error
        return verify_download(spool.part_path(name), *consumers)


@asynccontextmanager
async def remote_snapshot_job(
    cluster: Cluster, facts: HostFacts, run: str, size_bytes: int
) -> AsyncIterator[RemoteSnapshotJob]:
    """Prepare a master for taking a snapshot, and yield the job, which will write up to ``size_bytes`` there.

    On exit the master's copy is deleted, because it contains every Secret of the cluster. Raises SnapshotJobError.
    """
    host, attempt = facts.host, new_attempt_name(1)
    remote, state_directory = cluster.remotes[host], cluster.inventory.host(host).paths.state
    disk = facts.machine.state_disk
    needed_bytes = space_for_copy(facts, size_bytes)
    if disk and disk.free_bytes < needed_bytes:
        sizes = f"{format_size(disk.free_bytes)} free, {format_size(needed_bytes)} needed"
        raise SnapshotJobError(f"not enough free space in {state_directory} for a copy of its data: {sizes}")
    settle_result = await remote.settle(run, attempt, _SETTLE_S)
    if not settle_result.ok:
        raise SnapshotJobError(settle_result.detail or "another run is in progress there")
    job = RemoteSnapshotJob(cluster, remote, f"{state_directory}/{run}", attempt)
    try:
        await remote.run_action(_SWEEP, attempt, cluster.command(Script(file=step_script(_SWEEP))))
        yield job
    finally:
        snapshot = f"{job.directory}/safety.db"
        command = Command(("rm", "-f", snapshot, f"{snapshot}.part", f"{snapshot}.wal", f"{job.directory}/etcd"))
        outcome = await remote.run_action("backup.remove", attempt, command)
        if outcome.result is not ActionResult.DONE:
            cluster.reporter.note(f"{host}: could not delete {snapshot}: {outcome.detail}")


async def take_snapshot(
    cluster: Cluster, facts: HostFacts, spool: Spool, name: str, run: str, *consumers: KeyConsumer
) -> SnapshotFacts:
    """Take a snapshot on the host that ``facts`` describes, and download it to the spool's part file for ``name``.

    ``run`` names the working directory on the host. Raises SnapshotJobError.
    """
    script = cluster.distro.etcd.take_snapshot(cluster.inventory.host(facts.host), facts)
    size_bytes = facts.volume.database_bytes or facts.volume.data_bytes
    if facts.member.live:  # the member may run on another database
        size_bytes = max(size_bytes, facts.member.live.used_bytes)
    async with remote_snapshot_job(cluster, facts, run, size_bytes) as job:
        try:
            await job.run_step(_TAKE, replace(script, file=step_script(_TAKE)))
        except SnapshotJobError as error:
            raise SnapshotJobError(explain_failed_snapshot(facts, str(error))) from error
        return await job.download(spool, name, *consumers)


def verify_download(part: Path, *consumers: KeyConsumer) -> SnapshotFacts:
    """Verify a snapshot in a spool, and describe it and the Kubernetes cluster in it. Raises SnapshotJobError."""
    reader = ContentsReader(skips_volumes=True)
    try:
        facts = open_snapshot(part, reader, *consumers).facts
    except SnapshotError as error:
        if error.fault is SnapshotFault.UNHASHED:
            raise SnapshotJobError(error.without_path) from error
        raise SnapshotJobError(error.reason) from error  # a new snapshot has no other copy to suggest
    return reader.result().with_cluster_facts(facts)

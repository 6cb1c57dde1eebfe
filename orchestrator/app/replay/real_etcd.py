"""Let a real etcd replay the same entries, on the laptop or on a master, and return the HashKV that it reaches."""

import asyncio
import gzip
import mmap
import os
import posixpath
import shutil
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.file_status import is_file
from orchestrator.adapters.rehearsal.etcd import EtcdBinaries, TemporaryEtcd, read_version_line
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool, create_private_file
from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_run_id
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.sources.archives import find_archive
from orchestrator.app.sources.remote_snapshot import SnapshotJobError, remote_snapshot_job
from orchestrator.core import timeouts
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.checks.volume import WAL_BYTES
from orchestrator.core.hosts.completion import runtime_unit
from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.start_requirements import ArchivedEtcd, qualified_image_name
from orchestrator.core.inventory.host_commands import suggest_on_host
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Command
from orchestrator.core.plans.steps import step_script
from orchestrator.core.replay.confirmation import FINISHED_URL, WAL_FILE, detach_from_cluster, wal_frames
from orchestrator.core.text import join_names, printable, shell_line
from orchestrator.distros.rebuild.kubeadm_archive import read_archived_pods
from orchestrator.distros.rebuild.unit_file import read_unit
from orchestrator.errors import NextStep, OrchestratorError, RefusedError, UsageError, suggest_retry
from orchestrator.etcd.bbolt import Database
from orchestrator.etcd.legacy import needs_snapshot_for_hash
from orchestrator.etcd.members import HashKv, ResponseError, parse_hash_kv, parse_versions
from orchestrator.etcd.snapshot import ParsedSnapshot, SnapshotFacts
from orchestrator.etcd.versions import format_version, minor_version

_STEP = "backup.replay"
_DATABASE, _WAL = "member/snap/db", f"member/wal/{WAL_FILE}"
_POLL_S = 0.05
_COMMIT_S = 1.0
"""The time for etcd to write the meta page that commits the pages on its disk."""


class _NoBinaryError(SnapshotJobError):
    """A master cannot provide an etcd binary."""


@dataclass(frozen=True, slots=True)
class RealReplay:
    """The result of a replay by a real etcd. ``description`` names the etcd version and where it ran."""

    description: str
    result: HashKv


@dataclass(frozen=True, slots=True)
class RealEtcd:
    """The etcd that confirms a replay. It runs on the laptop if ``local`` is set, or else on the first usable master.

    Attributes:
        upload: The operator's binary, if it cannot run on the laptop and must be uploaded to the master.
        remedy: The advice after a failure. Not every command has `--etcd`.
        archived: The etcd of the lost masters, if the new ones are empty.
    """

    wal: WalAccess
    local: EtcdBinaries | None
    upload: Path | None = None
    remedy: str = "put another binary of the masters' etcd version on this laptop's PATH"
    archived: ArchivedEtcd | None = None

    async def replay(self, base: ParsedSnapshot, requests: Iterable[bytes], spool: Spool) -> RealReplay:
        """Apply the requests to a copy of the snapshot. Raises OrchestratorError if no etcd finishes the replay."""
        directory = spool.path / "etcd"
        await asyncio.to_thread(_write_data_directory, directory, base.database, requests)
        try:
            if self.local:
                self.wal.reporter.note(f"confirming the replay with etcd {self.local.version} on this laptop")
                return await _replay_on_laptop(self.local, directory)
            return await self._replay_on_any_master(directory)
        except (SnapshotJobError, ResponseError) as error:
            raise OrchestratorError(f"etcd could not confirm the replay: {error}; {self.remedy}") from error
        finally:
            shutil.rmtree(directory, ignore_errors=True)

    async def _replay_on_any_master(self, directory: Path) -> RealReplay:
        assert self.wal.cluster is not None
        reasons = {}
        lacking = {}
        for facts in _masters(self.wal) or self.wal.facts_by_host.values():
            self.wal.reporter.note(f"confirming the replay with a temporary etcd on {facts.host}")
            etcd = facts.member.config or self.archived or ArchivedEtcd()
            try:
                return await _replay_on_master(self.wal.cluster, facts, etcd, directory, self.upload)
            except (SnapshotJobError, ResponseError) as error:
                reasons[facts.host] = f"{facts.host}: {error}"
                if isinstance(error, _NoBinaryError):
                    lacking[facts.host] = facts
        if self.archived and self.archived.image and lacking:
            raise self._lacking_image_error(self.archived.image, lacking)
        raise SnapshotJobError("; ".join(reasons.values()))

    def _lacking_image_error(self, image: str, lacking: Mapping[str, HostFacts]) -> UsageError:
        assert self.wal.cluster is not None
        problem = f"no etcd can confirm the replay: {printable(image)} cannot be read on {join_names(list(lacking))}"
        if pull := _suggest_pull(image, lacking, self.wal.cluster.inventory):
            return UsageError(f"{problem}; pull it, or {self.remedy}", replace(pull, then=(suggest_retry(),)))
        return UsageError(f"{problem}; {self.remedy}")


async def etcd_for_empty_masters(source: ReadableSnapshot, base: ParsedSnapshot, wal: WalAccess) -> RealEtcd:
    """Use the etcd that the backup's secrets archive names. Raises UsageError if there is none."""
    minor = minor_version(base.facts.cluster_version or "")
    version = f"etcd {format_version(minor)}" if minor else "the backup's etcd version"
    remedy = f"specify a binary of {version} with --etcd FILE"
    archived = await _find_archived_etcd(source, wal) if wal.facts_by_host else None
    if archived is None:
        raise UsageError(f"no etcd can confirm the replay: {remedy}")
    return RealEtcd(wal, None, remedy=remedy, archived=archived)


def find_real_etcd(base: ParsedSnapshot, wal: WalAccess, binary: Path | None) -> RealEtcd | None:
    """Choose the operator's binary, or an etcd of the snapshot's minor version on the PATH, or the masters' own.

    Return None if there is none. Raises UsageError if the operator's binary cannot run anywhere.
    """
    if binary:
        remedy = "specify another binary with --etcd FILE"
        try:
            return RealEtcd(wal, _describe_binary(str(binary.absolute())), remedy=remedy)
        except UsageError:
            if not is_file(binary) or not wal.facts_by_host:
                raise
            return RealEtcd(wal, None, binary, remedy)
    with suppress(UsageError):
        installed = _describe_binary(path) if (path := shutil.which("etcd")) else None
        if installed and minor_version(installed.version) == minor_version(base.facts.cluster_version or ""):
            return RealEtcd(wal, installed)
    return RealEtcd(wal, None) if _masters(wal) else None


def _masters(wal: WalAccess) -> list[HostFacts]:
    return [facts for facts in wal.facts_by_host.values() if facts.member.config]


def _describe_binary(path: str) -> EtcdBinaries:
    # The data directory needs no restore, so the no-op command `true` stands in for the restore tool.
    return EtcdBinaries(path, "true", read_version_line(path).removeprefix("etcd Version: "))


def _write_data_directory(directory: Path, base: Database, requests: Iterable[bytes]) -> None:
    directory.mkdir(mode=0o700)
    for name in (_DATABASE, _WAL):
        (directory / name).parent.mkdir(parents=True)
    with create_private_file(directory / _DATABASE) as file:
        file.write(base.buffer[: base.meta.size_bytes])
        meta_pages = detach_from_cluster(base, file.write)
        file.seek(0)
        file.write(meta_pages)
    with create_private_file(directory / _WAL) as file:
        file.writelines(wal_frames(requests))


async def _replay_on_laptop(binaries: EtcdBinaries, directory: Path) -> RealReplay:
    description = f"etcd {binaries.version} on this laptop"
    database = directory.with_name("confirmed.db")
    with TemporaryEtcd(binaries, directory, directory, is_hashed=False) as etcd:
        await _wait_until(lambda: FINISHED_URL in etcd.query_peer("/members", ""), etcd)
        if not needs_snapshot_for_hash(binaries.version):
            body = await asyncio.to_thread(etcd.query_peer, "/members/hashkv", '{"revision":0}')
            return RealReplay(description, parse_hash_kv(body))
        await _wait_until(lambda: _has_last_entry(directory / _DATABASE), etcd)
        await asyncio.sleep(_COMMIT_S)
        (directory / _DATABASE).replace(database)  # the directory is deleted when etcd stops
    snapshot = await asyncio.to_thread(open_snapshot, database, allow_unhashed=True)
    database.unlink()
    return RealReplay(description, _hash_of(snapshot.facts))


async def _wait_until(is_done: Callable[[], bool], etcd: TemporaryEtcd) -> None:
    try:
        async with asyncio.timeout(timeouts.COPY_S):
            while not await asyncio.to_thread(is_done):
                if etcd.has_exited():
                    raise ResponseError(f"etcd has exited: {etcd.last_log_line()}")
                await asyncio.sleep(_POLL_S)
    except TimeoutError as error:
        raise ResponseError(f"etcd has not finished: {etcd.last_log_line()}") from error


def _has_last_entry(database: Path) -> bool:
    """Return whether the pages of the last entry are on the disk."""
    with database.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        is_written = content.find(FINISHED_URL.encode()) >= 0
        os.fsync(file.fileno())
    return is_written


def _hash_of(facts: SnapshotFacts) -> HashKv:
    return HashKv(revision=facts.revision, compacted_revision=facts.compacted_revision, hash_kv=facts.hash_kv)


async def _replay_on_master(
    cluster: Cluster, facts: HostFacts, etcd: EtcdConfig | ArchivedEtcd, directory: Path, local_binary: Path | None
) -> RealReplay:
    has_gzip = (await cluster.remotes[facts.host].query(Command(("sh", "-c", "command -v gzip")))).exit_code == 0
    files = [directory / _DATABASE, directory / _WAL]
    uploads = [await asyncio.to_thread(_compress, file) for file in files] if has_gzip else files
    size_bytes = sum(file.stat().st_size for file in {*files, *uploads}) + WAL_BYTES  # also room for etcd's binary
    async with remote_snapshot_job(cluster, facts, new_run_id(cluster.clock), size_bytes) as job:
        try:
            binary = await job.stage_etcd(etcd, facts.kubelet.runtime, local_binary)
        except SnapshotJobError as error:
            raise _NoBinaryError(str(error)) from error
        for upload, remote_name in zip(uploads, ("safety.db", "safety.db.wal"), strict=True):
            await job.upload(upload, remote_name)
        values = {
            "program": binary,
            "seconds": str(timeouts.COPY_S),
            "finished": FINISHED_URL,
            "compressed": "yes" * has_gzip,
        }
        log = await job.run_step(_STEP, Script(file=step_script(_STEP), values={**values}, timeout_s=timeouts.COPY_S))
        versions, response = ["", "", *filter(None, log.splitlines())][-2:]
        version = parse_versions(versions).server
        if needs_snapshot_for_hash(version):
            result = _hash_of(await job.download(Spool(directory), "confirmed"))
        else:
            result = parse_hash_kv(response)
    return RealReplay(f"etcd {version} on {facts.host}", result)


def _compress(path: Path) -> Path:
    target = path.with_name(f"{path.name}.gz")
    with (
        path.open("rb") as source,
        create_private_file(target) as file,
        gzip.open(file, "wb", compresslevel=1) as compressed,
    ):
        shutil.copyfileobj(source, compressed, 1 << 20)
    return target


async def _find_archived_etcd(backup: ReadableSnapshot, wal: WalAccess) -> ArchivedEtcd | None:
    """Return None if the backup has no secrets archive, or if that has neither a manifest nor a unit of etcd."""
    assert wal.cluster is not None
    try:
        archive = await find_archive(backup, wal.identity, wal.cluster)
    except RefusedError:
        return None
    master = wal.cluster.inventory.masters[0]
    unit = f"{master.paths.units}/{service_name(master.units.etcd)}"
    for files in archive.files.values():
        for pod in read_archived_pods(files):
            if pod.component is ControlPlaneComponent.ETCD:
                return ArchivedEtcd(image=pod.image)
        command = read_unit(FileTree(files), unit, "", "")["ExecStart"]
        if command and posixpath.basename(command[0]) == "etcd":
            return ArchivedEtcd(program=command[0])
    return None


def _suggest_pull(image: str, facts_by_host: Mapping[str, HostFacts], inventory: Inventory) -> NextStep | None:
    """Pull the image on one master, as a rebuild would. No binary can be copied out of CRI-O's images."""
    for name, facts in facts_by_host.items():
        # Without a kubelet's settings, the inventory has only the distribution's default.
        active = [unit.removesuffix(".service") for unit, state in facts.machine.runtimes.items() if state == "active"]
        runtime = active[0] if len(active) == 1 else runtime_unit(inventory.host(name), facts)
        if runtime == "docker":
            return suggest_on_host(name, [shell_line(("docker", "pull", image))], inventory)
        if runtime == "containerd":
            crictl = shell_line(("crictl", "-r", "unix:///run/containerd/containerd.sock", "pull", image))
            ctr = shell_line(("ctr", "-n", "k8s.io", "images", "pull", qualified_image_name(image)))
            return suggest_on_host(name, [f"{crictl} || {ctr}"], inventory)
    return None

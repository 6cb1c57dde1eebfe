"""The `rehearse` command, on the laptop or on a host."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.objects.at_rest import EncryptionKeys
from orchestrator.app.rebuild.archive_trial import try_archive
from orchestrator.app.rehearsal.backup_checks import check_backup
from orchestrator.app.rehearsal.binaries import RehearsalBinaries
from orchestrator.app.rehearsal.local import rehearse_with_binaries
from orchestrator.app.rehearsal.on_host import rehearse_on_host
from orchestrator.app.runs.reports import write_rehearsal_report
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.encryption_keys import read_local_keys, read_unlogged_keys
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.session.terminal import interruptible
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.checks import blockers
from orchestrator.core.rehearsal.result import Rehearsal
from orchestrator.core.report.backups.rehearsal import RehearsalResult
from orchestrator.engine.stop import interruption_error
from orchestrator.errors import UsageError


@dataclass(frozen=True, slots=True)
class RehearseRequest:
    snapshot: SnapshotRequest
    binaries: RehearsalBinaries
    host: str | None = None
    report_directory: Path | None = None


async def rehearse_backup(request: RehearseRequest, session: Session) -> RehearsalResult:
    if request.host:
        source, rehearsal = await _on_host(request.host, request, session)
    else:
        source, rehearsal = await _locally(request, session)
    if session.has_inventory:
        with suppress(UsageError):  # the rehearsal of a local file does not depend on the inventory
            rehearsal = replace(rehearsal, may_be_kublr=session.inventory.distribution == "kublr")
    if rehearsal.is_served:
        rehearsal = replace(rehearsal, rebuild=await try_archive(source, request.snapshot.identity, session))
    report = request.report_directory and write_rehearsal_report(request.report_directory, source.address, rehearsal)
    return RehearsalResult(source.address, rehearsal, str(report or ""))


async def _locally(request: RehearseRequest, session: Session) -> tuple[ReadableSnapshot, Rehearsal]:
    keys_path = None
    keys = None
    if location := request.binaries.encryption:  # accepts the same locations as a snapshot
        keys_path = (await load_snapshot(SnapshotRequest.parse(location, request.snapshot.identity), session)).path
        with suppress(UsageError):  # the API server reports an invalid file
            keys = read_local_keys(str(keys_path))
    source = await load_snapshot(request.snapshot, session)
    findings = await check_backup(source, keys, session)
    with interruptible():
        rehearsal = rehearse_with_binaries(
            source, request.binaries, keys_path, session.reporter, skips_api=bool(blockers(findings))
        )
    return source, replace(rehearsal, findings=findings)


async def _on_host(host: str, request: RehearseRequest, session: Session) -> tuple[ReadableSnapshot, Rehearsal]:
    request.binaries.require_usable_on(host)
    session.inventory.host(host)  # rejects an unknown host before connecting
    try:
        source = await load_snapshot(request.snapshot, session)
        cluster = await session.cluster(needs=())
        findings = await check_backup(source, await _chosen_keys(cluster, host, request.binaries), session)
        with request.binaries.extract_images(session.reporter) as extracted:
            binaries = extracted.without_api() if blockers(findings) else extracted
            rehearsal = await rehearse_on_host(cluster, host, source, binaries)
    except asyncio.CancelledError as error:
        message = f"interrupted; the rehearsal on {host} will end on its own and leave nothing behind"
        raise interruption_error(message) from error
    return source, replace(rehearsal, findings=findings)


async def _chosen_keys(cluster: Cluster, host: str, binaries: RehearsalBinaries) -> EncryptionKeys | None:
    """Return the keys of `--encryption-config HOST:PATH`. If they cannot be read, the API server still tries them."""
    if not binaries.encryption:
        return None
    await cluster.connect([host])
    try:
        return await read_unlogged_keys(cluster, HostLocation(host, binaries.encryption.removeprefix(f"{host}:")))
    except UsageError:
        return None

"""Run one action of the `fleet` command, such as `verify` or `backup`, on one cluster, and summarize the outcome.

The task and the result are JSON, so that any process or machine can run the task.
"""

from __future__ import annotations

import asyncio
import hashlib
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.fleet.task import ClusterOutcome, ClusterTask, FleetHandler, find_newest_backup
from orchestrator.app.objects.inspection import verify_file
from orchestrator.app.rehearsal.local import rehearse
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.sources.locations import fetch_snapshot, open_location, private_spool_for
from orchestrator.core.backups.catalog import StoredBackup, snapshot_mismatch_error, stored_file_mismatch_error
from orchestrator.core.backups.inspection import verification_lines
from orchestrator.core.backups.locations import Location
from orchestrator.core.inventory.fleet import BackupPolicy
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.report.fleet import ClusterResult, FleetAction, verdict_for_exit_code
from orchestrator.core.report.rehearsal import rehearsal_lines
from orchestrator.errors import OrchestratorError, RefusedError, UsageError

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster


def execute_task(task_json: str) -> str:
    """Run a task that is given as JSON, and return its result as JSON. A failure is also returned as a result."""
    task = ClusterTask.model_validate_json(task_json)
    started_s, name = time.monotonic(), Path(task.inventory).name
    try:
        inventory = load_inventory(Path(task.inventory))
        name = inventory.cluster
        outcome = load_action(task.action)(inventory, task)
    except OrchestratorError as error:
        outcome = ClusterOutcome(error.message, error=error)
    next_step = outcome.error.next_step if outcome.error else None
    return ClusterResult(
        cluster=name,
        inventory=task.inventory,
        verdict=verdict_for_exit_code(outcome.error.exit_code if outcome.error else 0),
        what=outcome.summary,
        age_s=None if outcome.taken_at_s is None else max(0, int(time.time() - outcome.taken_at_s)),
        took_s=round(time.monotonic() - started_s, 3),
        exit_code=outcome.error.exit_code if outcome.error else 0,
        next=next_step.to_shell(task.inventory) if next_step and next_step.kind != "again" else "",
    ).model_dump_json()


def _verify(inventory: Inventory, task: ClusterTask) -> ClusterOutcome:
    """Verify the cluster's newest backup, and compare its sha256 with the one in the backup's metadata."""
    with _fetch_newest_backup(inventory, task.policy) as (source, backup):
        verification = verify_file(source, QuietReporter())
    lines = (f"{source.address}: {verification_lines(verification)[0][1]}", *verification.damages[:1])
    summary = "; ".join(lines)
    error = (
        snapshot_mismatch_error(backup, source.address, verification.sha256)
        if verification.is_whole
        else RefusedError(summary)
    )
    return ClusterOutcome(error.message if error else summary, backup.taken_at_s, error)


def _rehearse(inventory: Inventory, task: ClusterTask) -> ClusterOutcome:
    """Restore the cluster's newest backup into a temporary etcd, and compare its sha256 with the recorded one."""
    with _fetch_newest_backup(inventory, task.policy) as (source, backup):
        rehearsal = rehearse(source, Path(task.etcd) if task.etcd else None, QuietReporter())
    summary = f"{source.address}: {next(rehearsal_lines(rehearsal))[1]}"
    error = (
        snapshot_mismatch_error(backup, source.address, rehearsal.snapshot.sha256)
        if rehearsal.is_good
        else RefusedError(summary)
    )
    return ClusterOutcome(error.message if error else summary, backup.taken_at_s, error)


@contextmanager
def _fetch_newest_backup(inventory: Inventory, policy: BackupPolicy) -> Iterator[tuple[ReadableSnapshot, StoredBackup]]:
    """Make a cluster's newest backup temporarily readable on this machine.

    This connects to the cluster only if the backup is stored on a master.
    """

    async def download(cluster: Cluster | None) -> tuple[ReadableSnapshot, StoredBackup]:
        location, backup = await find_newest_backup(inventory, policy, cluster)
        spool = stack.enter_context(private_spool_for(location))
        try:
            return await fetch_snapshot(location, spool, QuietReporter(), cluster), backup
        except UsageError as error:  # a wrong key and a damaged file look the same: only the sha256 tells them apart
            if damage_error := stored_file_mismatch_error(backup, str(location), await _sha256(location, cluster)):
                raise damage_error from error
            raise

    async def download_from_master() -> tuple[ReadableSnapshot, StoredBackup]:
        from orchestrator.app.session.cluster import open_cluster

        async with open_cluster(inventory, QuietReporter()) as cluster:
            return await download(cluster)

    with ExitStack() as stack:
        yield asyncio.run(download(None) if policy.backups else download_from_master())


async def _sha256(location: Location, cluster: Cluster | None) -> str:
    digest = hashlib.sha256()
    async with open_location(location, cluster) as stored:
        async for chunk in stored.chunks():
            digest.update(chunk)
    return digest.hexdigest()


def load_action(name: FleetAction) -> FleetHandler:
    """Return the function that implements an action.

    This imports the modules that the action needs. Call it before forking, so that the modules are imported only once.
    """
    if name == "verify":
        return _verify
    if name == "rehearse":
        return _rehearse
    from orchestrator.app.fleet.host_actions import ACTIONS

    return ACTIONS[name]

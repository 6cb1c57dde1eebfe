"""One cluster of a fleet: what its own command does, as one result. The task and the result are JSON, so that any
process can do it."""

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
from orchestrator.app.fleet.task import Action, ClusterTask, Found, newest
from orchestrator.app.objects.inspection import verify_file
from orchestrator.app.rehearsal.local import rehearse
from orchestrator.app.session.local_snapshot import Located
from orchestrator.app.sources.locations import fetch, open_location, private_spool_for
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.inspection import verification_lines
from orchestrator.core.backups.locations import Location
from orchestrator.core.backups.metadata_check import other_file, other_packed_file
from orchestrator.core.inventory.fleet import BackupPolicy
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.report.fleet import ClusterResult, FleetAction, verdict_of
from orchestrator.core.report.rehearsal import rehearsal_lines
from orchestrator.errors import OrchestratorError, RefusedError, UsageError

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster


def do_task(text: str) -> str:
    """Do a task, and return its result. A failure is a result, too."""
    task = ClusterTask.model_validate_json(text)
    began_s, name = time.monotonic(), Path(task.inventory).name
    try:
        inventory = load_inventory(Path(task.inventory))
        name = inventory.cluster
        found = action_of(task.action)(inventory, task)
    except OrchestratorError as error:
        found = Found(error.message, error=error)
    following = found.error.next_step if found.error else None
    return ClusterResult(
        cluster=name,
        inventory=task.inventory,
        verdict=verdict_of(found.error.exit_code if found.error else 0),
        what=found.what,
        age_s=None if found.taken_at_s is None else max(0, int(time.time() - found.taken_at_s)),
        took_s=round(time.monotonic() - began_s, 3),
        exit_code=found.error.exit_code if found.error else 0,
        next=following.line(task.inventory) if following and following.kind != "again" else "",
    ).model_dump_json()


def _verify(inventory: Inventory, task: ClusterTask) -> Found:
    with _brought(inventory, task.policy) as (source, backup):
        found = verify_file(source, QuietReporter())
    lines = (f"{source.address}: {verification_lines(found)[0][1]}", *found.damages[:1])
    what = "; ".join(lines)
    error = other_file(backup, source.address, found.sha256) if found.is_whole else RefusedError(what)
    return Found(error.message if error else what, backup.taken_at_s, error)


def _rehearse(inventory: Inventory, task: ClusterTask) -> Found:
    with _brought(inventory, task.policy) as (source, backup):
        found = rehearse(source, Path(task.etcd) if task.etcd else None, QuietReporter())
    what = f"{source.address}: {next(rehearsal_lines(found))[1]}"
    error = other_file(backup, source.address, found.snapshot.sha256) if found.is_good else RefusedError(what)
    return Found(error.message if error else what, backup.taken_at_s, error)


@contextmanager
def _brought(inventory: Inventory, policy: BackupPolicy) -> Iterator[tuple[Located, StoredBackup]]:
    """The newest backup of a cluster, on this laptop for now. Logs in only if a master has it."""

    async def bring(cluster: Cluster | None) -> tuple[Located, StoredBackup]:
        location, backup = await newest(inventory, policy, cluster)
        spool = held.enter_context(private_spool_for(location))
        try:
            return await fetch(location, spool, QuietReporter(), cluster), backup
        except UsageError as error:  # a wrong key and a damaged file look the same: only the sha256 tells them apart
            if damaged := other_packed_file(backup, str(location), await _sha256(location, cluster)):
                raise damaged from error
            raise

    async def bring_from_master() -> tuple[Located, StoredBackup]:
        from orchestrator.app.session.cluster import open_cluster

        async with open_cluster(inventory, QuietReporter()) as cluster:
            return await bring(cluster)

    with ExitStack() as held:
        yield asyncio.run(bring(None) if policy.backups else bring_from_master())


async def _sha256(location: Location, cluster: Cluster | None) -> str:
    digest = hashlib.sha256()
    async with open_location(location, cluster) as stored:
        async for chunk in stored.chunks():
            digest.update(chunk)
    return digest.hexdigest()


def action_of(name: FleetAction) -> Action:
    """The work of an action. Loads what it needs, so that a process and its copies do it once."""
    if name == "verify":
        return _verify
    if name == "rehearse":
        return _rehearse
    from orchestrator.app.fleet.host_actions import ACTIONS

    return ACTIONS[name]

"""`fleet`: does the same with many clusters, in several processes or on several machines."""

from __future__ import annotations

import asyncio
import os
import shlex
from collections.abc import Iterable, Sequence
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.adapters.fleet.local_processes import LocalProcesses
from orchestrator.app.fleet.actions import action_of, do_task
from orchestrator.app.fleet.task import ClusterTask
from orchestrator.core.inventory.fleet import FleetCluster
from orchestrator.core.report.fleet import ClusterResult, FleetAction, Verdict
from orchestrator.core.text import format_duration, join_names, pluralize
from orchestrator.errors import OrchestratorError, UnreachableError, UsageError, suggest_external, suggest_retry
from orchestrator.ports import Executor, Reporter, TaskLostError

if TYPE_CHECKING:
    from orchestrator.adapters.fleet.dask_workers import DaskWorkers

HOSTS_AT_ONCE = 16
"""Clusters whose hosts are asked at the same time: they mostly wait."""


def tasks_of(
    action: FleetAction, clusters: Iterable[FleetCluster], etcd: Path | None, elsewhere: Path | None = None
) -> tuple[ClusterTask, ...]:
    """A task for each cluster. ``etcd`` is the folder of etcd's programs, for a rehearsal.

    ``elsewhere`` is the fleet's folder if other machines do the tasks: they have a copy of it, at another place.
    """

    def path(name: str) -> str:
        is_copied = elsewhere and Path(name).is_relative_to(elsewhere.absolute())
        return str(Path(name).relative_to(elsewhere.absolute())) if elsewhere and is_copied else name

    return tuple(
        ClusterTask(
            action=action,
            inventory=path(it.inventory),
            policy=it.policy.model_copy(update={"backups": it.policy.backups and path(it.policy.backups)}),
            zone=it.zone,
            etcd=path(str(etcd.absolute())) if etcd else "",
        )
        for it in clusters
    )


def local_processes(action: FleetAction) -> LocalProcesses:
    """Processes of this machine."""
    action_of(action)  # before this process is copied
    return LocalProcesses(do_task)


def dask_workers(address: str) -> DaskWorkers:
    """Other machines. Raises UsageError."""
    scheme, _, where = address.rpartition("://")
    if scheme != "tls":
        raise UsageError(
            f"{address} is not encrypted: whoever is on that network could command the workers",
            suggest_retry("--scheduler", f"tls://{where}"),
        )
    if not where.rpartition(":")[2].isdecimal():
        raise UsageError(f"{address} has no port (expected for example tls://10.0.0.5:8786)")
    try:
        from orchestrator.adapters.fleet.dask_workers import DaskWorkers
    except ModuleNotFoundError as error:
        raise UsageError(
            f"--scheduler needs a library that is not installed: {error.name}; without pipx: pip install distributed",
            suggest_external("pipx", "inject", "etcd-orchestrator", "distributed"),
        ) from error
    return DaskWorkers(address, "orchestrator.app.fleet.worker")


async def run_tasks(
    tasks: Sequence[ClusterTask],
    opening: AbstractAsyncContextManager[Executor],
    jobs: int,
    limit_s: float,
    reporter: Reporter,
) -> list[ClusterResult]:
    """Do all tasks, at most ``jobs`` at the same time. Whatever happens to one cluster is its result."""
    slots, done = asyncio.Semaphore(jobs), 0

    async def work(task: ClusterTask) -> ClusterResult:
        nonlocal done
        async with slots:
            result = await result_of(place, task, limit_s)
        done += 1
        reporter.note(f"{done}/{len(tasks)} {result.cluster}: {result.verdict}")
        return result

    async with opening as place, asyncio.TaskGroup() as group:
        found = [group.create_task(work(task)) for task in tasks]
    return [it.result() for it in found]


async def result_of(place: Executor, task: ClusterTask, limit_s: float) -> ClusterResult:
    """The result of a task, whatever happens to it."""
    try:
        result = ClusterResult.model_validate_json(await place.run_task(task.model_dump_json(), limit_s, task.zone))
        return result if place.is_local else result.model_copy(update={"next": ""})  # nobody else's commands
    except ValueError:
        error = OrchestratorError("a Dask worker has answered something else than a result: is its version the same?")
    except TimeoutError:
        error = UnreachableError(f"no answer within {format_duration(limit_s)}")
    except TaskLostError as lost:
        error = OrchestratorError(str(lost))
    return ClusterResult(
        cluster=Path(task.inventory).name,
        inventory=task.inventory,
        verdict=Verdict.FAILED,
        what=error.message,
        exit_code=error.exit_code,
    )


def jobs_for(action: FleetAction) -> int:
    """How many clusters at once: as many as there are processors if each reads a snapshot."""
    processors = os.cpu_count() or 1
    return processors if action in ("verify", "rehearse") else max(processors, HOSTS_AT_ONCE)


def error_of(results: Sequence[ClusterResult]) -> OrchestratorError | None:
    """What to raise if a cluster is not good: with the highest exit code, and the next command for that cluster."""
    bad = [it for it in results if it.verdict is not Verdict.GOOD]
    if not bad:
        return None
    worst = max(bad, key=lambda it: it.exit_code)
    following = suggest_external(*shlex.split(worst.next)) if worst.next else None
    names = join_names([it.cluster for it in bad])
    error = OrchestratorError(f"not good: {names} ({len(bad)} of {pluralize(len(results), 'cluster')})", following)
    error.exit_code = worst.exit_code
    return error

"""The `fleet` command: run one action on many clusters, in several processes or on several machines."""

import asyncio
import os
import shlex
from collections.abc import Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from copy import replace
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from orchestrator.adapters.fleet.local_processes import LocalProcesses
from orchestrator.adapters.user_file import require_utf8_name
from orchestrator.app.fleet.actions import execute_task
from orchestrator.app.fleet.task import ClusterTask
from orchestrator.app.session.session import Session
from orchestrator.core.backups.plaintext import Plaintext
from orchestrator.core.inventory.fleet import FleetCluster
from orchestrator.core.report.fleet import (
    ClusterResult,
    ClusterVerdict,
    FleetAction,
    FleetResult,
    NoWorkerResult,
    junit_xml,
    lacked_worker,
    sort_worst_last,
)
from orchestrator.core.text import format_duration, join_names, name_commands, pluralize
from orchestrator.errors import (
    OrchestratorError,
    Render,
    UnreachableError,
    UsageError,
    render_nothing,
    suggest_external,
    suggest_retry,
)
from orchestrator.ports import Executor, NoWorkerError, Reporter, TaskLostError
lazy from orchestrator.adapters.fleet.dask_workers import DaskWorkers
lazy from orchestrator.adapters.ssh.pool import ConnectionPool

CONCURRENT_SSH_CLUSTERS = 16
"""How many clusters are queried over SSH at once. This may exceed the CPU count, because such tasks mostly wait."""


@dataclass(frozen=True, slots=True)
class FleetRequest:
    """An action on the clusters of a fleet file, run by the workers of ``scheduler`` or else by local processes."""

    action: FleetAction
    file: Path
    clusters: Sequence[FleetCluster]
    limit_s: float
    jobs: int | None = None
    etcd: Path | None = None
    scheduler: str = ""
    identity: Path | None = None
    junit: Path | None = None
    render: Render = render_nothing  # unlike the session's, it can be pickled for a spawned process
    require_healthy: bool = False
    command_by_option: Mapping[str, str] = field(default_factory=dict)  # for the options that `fleet` lacks
    plaintext: Plaintext = Plaintext.REFUSED


async def run_fleet(request: FleetRequest, session: Session) -> FleetResult:
    executor: AbstractAsyncContextManager[Executor]
    if request.scheduler:
        tasks = build_tasks(request.action, request.clusters, request.etcd, request.file.parent)
        executor, jobs = dask_executor(request.scheduler, session.reporter), request.jobs or len(tasks)
    else:
        identity = str(request.identity or "")
        tasks = build_tasks(request.action, request.clusters, request.etcd)
        tasks = tuple(replace(task, identity=identity, host_timeout=session.host_timeout) for task in tasks)
        executor = LocalProcesses(partial(execute_task, render=request.render))
        jobs = request.jobs or default_job_count(request.action)
        for task in tasks:
            preload(task)
    tasks = tuple(replace(task, require_healthy=request.require_healthy, plaintext=request.plaintext) for task in tasks)
    results = await run_tasks(tasks, executor, jobs, request.limit_s, session.reporter)
    results = [replace(result, what=name_commands(result.what, request.command_by_option)) for result in results]
    clusters = sort_worst_last(results)
    junit_error = _write_junit(request.junit, junit_xml(request.action, clusters)) if request.junit else None
    return FleetResult(request.action, clusters, junit_error or fleet_error(results))


def _write_junit(path: Path, text: str) -> OrchestratorError | None:
    """Return a failure instead of raising it, so that the results are still printed."""
    try:
        path.write_text(text, encoding="utf-8")
    except OSError as error:
        return OrchestratorError(f"cannot write {path}: {error.strerror}")
    return None


def preload(task: ClusterTask) -> None:
    """Load the SSH library if the task needs it, so that each forked process need not."""
    if task.action not in ("verify", "rehearse") or not task.policy.backups:
        _ = ConnectionPool


def build_tasks(
    action: FleetAction, clusters: Iterable[FleetCluster], etcd: Path | None, fleet_directory: Path | None = None
) -> tuple[ClusterTask, ...]:
    """Return one task for each cluster.

    ``etcd`` is the directory with etcd's binaries, which the `rehearse` action needs. If other machines run the tasks,
    ``fleet_directory`` is the directory of the fleet file, which lists the clusters. Those machines keep their copy of
    that directory in another location, so the paths of files inside the directory are made relative.
    """

    def task_path(name: str) -> str:
        if fleet_directory and Path(name).is_relative_to(fleet_directory.absolute()):
            return str(Path(name).relative_to(fleet_directory.absolute()))
        return name

    return tuple(
        ClusterTask(
            action=action,
            inventory=task_path(cluster.inventory),
            policy=replace(cluster.policy, backups=cluster.policy.backups and task_path(cluster.policy.backups)),
            zone=cluster.zone,
            namesakes={task_path(path): zone for path, zone in cluster.namesakes.items()},
            etcd=task_path(str(etcd.absolute())) if etcd else "",
        )
        for cluster in clusters
    )


def dask_executor(address: str, reporter: Reporter) -> DaskWorkers:
    """Return an executor that runs tasks on the workers of the Dask scheduler at ``address``. Raises UsageError."""
    scheme, _, endpoint = address.rpartition("://")
    if scheme != "tls":
        raise UsageError(
            f"{address} is not encrypted: anyone on that network could send commands to the workers",
            suggest_retry(scheduler=f"tls://{endpoint}"),
        )
    if not endpoint.rpartition(":")[2].isdecimal():
        raise UsageError(f"{address} has no port (expected for example tls://10.0.0.5:8786)")
    try:
        return DaskWorkers(address, "orchestrator.app.fleet.worker", reporter.note)
    except ModuleNotFoundError as error:
        raise UsageError(
            f"--scheduler needs a library that is not installed: {error.name}; without pipx: pip install distributed",
            suggest_external("pipx", "inject", "etcd-orchestrator", "distributed"),
        ) from error


async def run_tasks(
    tasks: Sequence[ClusterTask],
    executor_context: AbstractAsyncContextManager[Executor],
    jobs: int,
    limit_s: float,
    reporter: Reporter,
) -> list[ClusterResult]:
    """Run all tasks, at most ``jobs`` at a time, and each for at most ``limit_s`` seconds.

    If a task fails, the failure becomes the result of its cluster, and the other tasks continue.
    """
    slots, done = asyncio.Semaphore(jobs), 0

    async def run_one(task: ClusterTask) -> ClusterResult:
        nonlocal done
        async with slots:
            result = await dispatch_task(executor, task, limit_s)
        done += 1
        if not lacked_worker(result):
            reporter.note(f"{done}/{len(tasks)} {result.cluster}: {result.verdict}")
        return result

    async with executor_context as executor, asyncio.TaskGroup() as group:
        futures = [group.create_task(run_one(task)) for task in tasks]
    return [future.result() for future in futures]


async def dispatch_task(executor: Executor, task: ClusterTask, limit_s: float) -> ClusterResult:
    """Run one task and return its result. A timeout, a lost task or an invalid response becomes a failed result."""
    error: OrchestratorError
    result_class = ClusterResult
    try:
        require_utf8_name(task.inventory)
        result = ClusterResult.model_validate_json(await executor.run_task(task.model_dump_json(), limit_s, task.zone))
        if result.inventory != task.inventory:  # a worker of an earlier release can mix up its answers
            raise ValueError(result.inventory)  # noqa: TRY301
        # A command that another machine has supplied is not trusted, so it is never suggested to the operator.
        return result if executor.is_local else replace(result, next="")
    except UsageError as refusal:
        error = refusal
    except ValueError:
        error = OrchestratorError("a Dask worker returned an invalid result: check that it runs the same version")
    except TimeoutError:
        error = UnreachableError(f"no response within {format_duration(limit_s)} for {task.inventory}")
    except NoWorkerError as lost:
        error = OrchestratorError(str(lost))
        result_class = NoWorkerResult
    except TaskLostError as lost:
        error = OrchestratorError(str(lost))
    return result_class(
        cluster=Path(task.inventory).name,
        inventory=task.inventory,
        verdict=ClusterVerdict.FAILED,
        what=error.message,
        exit_code=error.exit_code,
    )


def default_job_count(action: FleetAction) -> int:
    """Return how many clusters to process at once by default.

    Actions that read snapshots get one job per CPU. The other actions mostly wait for SSH, so they may get more.
    """
    cpu_count = os.cpu_count() or 1
    return cpu_count if action in ("verify", "rehearse") else max(cpu_count, CONCURRENT_SSH_CLUSTERS)


def fleet_error(results: Sequence[ClusterResult]) -> OrchestratorError | None:
    """Return the error to raise if any cluster's verdict is a failure, or else None.

    The error takes its exit code and its suggested command from the cluster with the highest exit code.
    """
    failures = [result for result in results if result.verdict.is_failure]
    if not failures:
        return None
    if all(map(lacked_worker, results)):
        return OrchestratorError("no cluster was examined: start a Dask worker, or omit --scheduler", suggest_retry())
    worst = max(failures, key=lambda result: result.exit_code)
    can_split = worst.next and "$'" not in worst.next  # shlex does not know how bash quotes a control character
    next_step = suggest_external(*shlex.split(worst.next)) if can_split else None
    names = join_names([result.cluster for result in failures])
    error = OrchestratorError(
        f"problems in {names} ({len(failures)} of {pluralize(len(results), 'cluster')})", next_step
    )
    error.exit_code = worst.exit_code
    return error

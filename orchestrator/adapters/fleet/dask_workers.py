"""Run the tasks of a `fleet` command, one per cluster, on other machines that are workers of Dask distributed.

Anyone with a certificate from the scheduler's CA can run arbitrary code on the workers, so TLS is required. Results
are plain text. By default Dask unpickles any object that another machine sends. This module restricts Dask to plain
data.
"""

import asyncio
import io
import os
import pickle
import secrets
import subprocess
import sys
from collections.abc import Callable
from typing import Any, override

import distributed
from distributed.protocol import pickle as dask_pickle

from orchestrator.adapters.fleet.dask_preload import dask_setup
from orchestrator.core.text import format_duration
from orchestrator.core.timeouts import DASK_WORKER_WAIT_S
from orchestrator.errors import UnreachableError, UsageError
from orchestrator.ports import NoWorkerError, TaskLostError
from orchestrator.reasons import reason_for

_CHECKS_PER_WAIT = 6
MAX_RESULT_BYTES = 1 << 20
"""The size limit for one cluster's result. Most of a result is what the checks found on the cluster's hosts."""


class EventlessClient(distributed.Client):  # type: ignore[misc]  # Dask is untyped here
    """A client that subscribes to no events.

    Dask subscribes every client to the topics `print` and `warn`, and no setting turns this off. The handlers of those
    topics would let another machine write to this terminal, and would unpickle whatever that machine sends.
    """

    def subscribe_topic(self, topic: str, handler: object) -> None:
        """Ignore the subscription."""


class DaskWorkers:
    """An executor that runs tasks on Dask workers; implements ``ports.Executor``.

    ``address`` is the address of the Dask scheduler. ``module`` is the Python module that a worker starts to run a
    task. If a worker is lost, its task restarts on another worker.
    """

    is_local = False

    def __init__(self, address: str, module: str, note: Callable[[str], None]) -> None:
        self._address, self._module, self._note = address, module, note
        self._watchers: dict[str, asyncio.Task[None]] = {}

    async def __aenter__(self) -> DaskWorkers:
        """Connect to the scheduler.

        Raises UsageError if no certificates are configured, and UnreachableError if the scheduler does not respond.
        """
        restrict_unpickling()
        dask_setup(self)
        security = _tls_settings(self._address)
        self._client = EventlessClient(
            self._address, asynchronous=True, security=security, serializers=["msgpack"], set_as_default=False
        )
        try:
            await self._client
        except (OSError, TimeoutError) as error:
            await self._client.close()
            advice = "check its address and the certificates"
            raise UnreachableError(f"no response from the scheduler {self._address}: {advice}") from error
        return self

    async def __aexit__(self, *_: object) -> None:
        for watcher in self._watchers.values():
            watcher.cancel()
        await self._client.close()

    async def run_task(self, task: str, limit_s: float, zone: str = "") -> str:
        """Run a task on a worker and return its result. Raises TaskLostError if no worker completes it.

        The timeout starts when the worker begins the task. If ``zone`` is given, only workers that have a Dask
        resource with that name are eligible. The result is empty if the worker returns too much, or anything but text.
        """
        if zone not in self._watchers:  # the tasks of a zone share one wait
            self._watchers[zone] = asyncio.create_task(self._wait_until_no_worker(zone))
        if (no_worker := self._watchers[zone]).done():
            raise NoWorkerError(_no_worker_message(zone))
        resources = {zone: 1} if zone else None
        future = self._client.submit(_do_here, self._module, f"{limit_s} {task}", pure=False, resources=resources)
        result = asyncio.ensure_future(future.result())
        try:
            await asyncio.wait((result, no_worker), return_when=asyncio.FIRST_COMPLETED)
            if not result.done():
                raise NoWorkerError(_no_worker_message(zone))
            if result.cancelled():
                raise TaskLostError("the Dask scheduler has stopped")
            if result.exception():
                raise TaskLostError("no Dask worker completed the task: see the workers' logs")
        finally:
            result.cancel()
        text = result.result()
        return (
            text if isinstance(text, str) and len(text) <= MAX_RESULT_BYTES else ""
        )  # the caller rejects an empty result

    async def _wait_until_no_worker(self, zone: str) -> None:
        """Return once the zone has had no worker for a while. Dask itself would wait for a worker forever."""
        failed_checks = 0
        while True:
            failed_checks = 0 if await self._has_worker(zone) else failed_checks + 1
            if failed_checks == 1:
                self._note(f"{_no_worker_message(zone)}: waiting up to {format_duration(DASK_WORKER_WAIT_S)} for one")
            if failed_checks > _CHECKS_PER_WAIT:
                return
            await asyncio.sleep(DASK_WORKER_WAIT_S / _CHECKS_PER_WAIT)

    async def _has_worker(self, zone: str) -> bool:
        try:
            scheduler_info = await self._client.scheduler.identity(n_workers=-1)
        except OSError:  # the scheduler is unreachable, which counts as having no workers
            return False
        return any(not zone or zone in worker["resources"] for worker in scheduler_info["workers"].values())


def _tls_settings(address: str) -> distributed.Security:
    """Return the TLS settings from Dask's own configuration. Raises UsageError if they are missing or unusable."""
    try:
        security = distributed.Security(require_encryption=True)
        if security.get_connection_args("client").get("ssl_context"):
            return security
    except OSError as error:
        reason = reason_for(error, "they are invalid")
        raise UsageError(f"cannot use Dask's certificates for {address}: {reason}") from error
    variables = ", ".join(
        f"DASK_DISTRIBUTED__COMM__TLS__{suffix}" for suffix in ("CA_FILE", "CLIENT__CERT", "CLIENT__KEY")
    )
    raise UsageError(f"no certificate for {address}: set {variables}")


class _TaskProcess:
    """A process on a worker's machine that runs one task after another. It exits when the worker does.

    It answers through a pipe of its own, because any library or program that it uses may write to standard output.
    """

    def __init__(self, module: str) -> None:
        reading, writing = os.pipe()
        self._answers = os.fdopen(reading, encoding="utf-8")
        try:
            argv = [sys.executable, "-m", module, str(writing)]
            self._process = subprocess.Popen(argv, stdin=subprocess.PIPE, encoding="utf-8", pass_fds=[writing])
        finally:
            os.close(writing)

    def run(self, task: str) -> str:
        """Return the task's result. Raises RuntimeError, after which the process is gone."""
        task_id = secrets.token_hex(8)
        print(task_id, task, file=self._process.stdin, flush=True)
        answer_id, _, result = self._answers.readline().partition(" ")
        if answer_id != task_id:
            raise RuntimeError(f"the process gave no answer to its task, and exited with code {self.close()}")
        return result

    def close(self) -> int:
        with self._answers, self._process:
            self._process.terminate()
        return self._process.returncode


_idle_processes: list[_TaskProcess] = []


def _do_here(module: str, task: str) -> str:
    """Run a task in a subprocess on the worker's machine, and return its result.

    Dask calls this function in a thread. The task gets its own process because a thread cannot be interrupted.
    """
    try:
        process = _idle_processes.pop()
    except IndexError:
        process = _TaskProcess(module)
    result = process.run(task)
    _idle_processes.append(process)
    return result


def restrict_unpickling() -> None:
    """Replace Dask's unpickler in this process, so that no other machine can run code here.

    Dask has no documented setting for this. The client's `deserializers` option applies to the results of tasks, but
    Dask always unpickles exceptions, the type of a result, and frames that are marked `__Pickled__`.
    """
    dask_pickle.loads = restricted_loads
    distributed.client.loads = restricted_loads  # that module imports the function by name


class _BytesUnpickler(pickle.Unpickler):
    """An unpickler that refuses every class except `bytes`. Dask needs that class to wrap its errors."""

    @override
    def find_class(self, module: str, name: str) -> Any:
        if (module, name) == ("builtins", "bytes"):
            return bytes
        raise TypeError(f"refused to load {module}.{name}")


def restricted_loads(data: bytes, *, buffers: Any = ()) -> Any:
    """Unpickle plain data only, as a replacement for Dask's `loads`. Raises TypeError for any class except `bytes`."""
    return _BytesUnpickler(io.BytesIO(data), buffers=buffers).load()


def _no_worker_message(zone: str) -> str:
    if zone:
        return f"there is no Dask worker with the resource {zone}"
    return "there is no Dask worker"

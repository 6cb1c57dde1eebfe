"""Other machines for the clusters of a fleet: workers of Dask distributed.

Whoever has a certificate of the scheduler's authority can run anything on the workers: only TLS will do. What comes
back is text. Dask would load any object that another machine sends; here it gets no further than bytes.
"""

from __future__ import annotations

import asyncio
import io
import pickle
import subprocess
import sys
from typing import Any

import distributed
from distributed.protocol import pickle as of_dask

from orchestrator.core.timeouts import WORKER_S
from orchestrator.errors import UnreachableError, UsageError
from orchestrator.ports import TaskLostError

MOST_BYTES = 1 << 20
"""The longest answer about a cluster: its hosts' findings."""


class EventlessClient(distributed.Client):  # type: ignore[misc]  # Dask is untyped here
    """A client that subscribes to no events.

    Dask subscribes every client to the topics `print` and `warn`, and has no setting against it. Their handlers let
    another machine write to this terminal, and unpickle what that machine sends.
    """

    def subscribe_topic(self, topic: str, handler: object) -> None:
        """Ignore the subscription."""


class DaskWorkers:
    """Implements ``ports.Workplace``. ``module`` is the program that does a task on a worker's machine. A task whose
    worker is lost begins again on another one."""

    is_local = False

    def __init__(self, address: str, module: str) -> None:
        self._address, self._module = address, module

    async def __aenter__(self) -> DaskWorkers:
        """Raises UsageError without certificates, UnreachableError if the scheduler does not answer."""
        restrict_unpickling()
        security = _security(self._address)
        self._client = EventlessClient(
            self._address, asynchronous=True, security=security, serializers=["msgpack"], set_as_default=False
        )
        try:
            await self._client
        except (OSError, TimeoutError) as error:
            await self._client.close()
            raise UnreachableError(f"no answer from the scheduler {self._address}: {error}") from error
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._client.close()

    async def run_task(self, task: str, limit_s: float, zone: str = "") -> str:
        """The limit begins on the worker. Only workers with the resource ``zone`` get the task."""
        needed = {zone: 1} if zone else None
        future = self._client.submit(_do_here, self._module, f"{limit_s} {task}", pure=False, resources=needed)
        answer, absent = asyncio.ensure_future(future.result()), asyncio.create_task(self._nobody_serves(zone))
        try:
            await asyncio.wait((answer, absent), return_when=asyncio.FIRST_COMPLETED)
            if not answer.done():
                raise TaskLostError(f"no Dask worker has the resource {zone}" if zone else "there is no Dask worker")
            if answer.cancelled():
                raise TaskLostError("the Dask scheduler has ended")
            if answer.exception():
                raise TaskLostError("no Dask worker has finished it: their logs say why")
        finally:
            answer.cancel()
            absent.cancel()
        text = answer.result()
        return text if isinstance(text, str) and len(text) <= MOST_BYTES else ""  # which is no result

    async def _nobody_serves(self, zone: str) -> None:
        """Return when no worker has had this resource for a while: Dask would wait for one forever."""
        missing = 0
        while missing < 2:
            await asyncio.sleep(WORKER_S / 2)
            try:
                found = await self._client.scheduler.identity(n_workers=-1)
            except OSError:  # the scheduler is gone, too
                found = {"workers": {}}
            is_served = any(not zone or zone in it["resources"] for it in found["workers"].values())
            missing = 0 if is_served else missing + 1


def _security(address: str) -> distributed.Security:
    """The certificates that Dask's own settings name. Raises UsageError."""
    try:
        security = distributed.Security(require_encryption=True)
        if security.get_connection_args("client").get("ssl_context"):
            return security
    except OSError as error:
        raise UsageError(f"cannot use Dask's certificates for {address}: {error.strerror}") from error
    variables = ", ".join(f"DASK_DISTRIBUTED__COMM__TLS__{it}" for it in ("CA_FILE", "CLIENT__CERT", "CLIENT__KEY"))
    raise UsageError(f"no certificate for {address}: set {variables}")


_idle: list[subprocess.Popen[str]] = []
"""On a worker's machine: processes that wait for a task. They end with the worker."""


def _do_here(module: str, task: str) -> str:
    """Do a task on a worker's machine. Dask runs this in a thread, which nothing can interrupt; a process can be."""
    try:
        process = _idle.pop()
    except IndexError:
        process = subprocess.Popen(
            [sys.executable, "-m", module], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
    assert process.stdin
    assert process.stdout
    process.stdin.write(f"{task}\n")
    process.stdin.flush()
    answer = process.stdout.readline()
    if not answer:
        raise RuntimeError(f"{module} ended with exit code {process.wait()}")
    _idle.append(process)
    return answer


def restrict_unpickling() -> None:
    """Replace Dask's unpickler in this process, so that no other machine can run code here.

    No documented setting does this. The client's `deserializers` cover the results of tasks, but Dask always unpickles
    frames marked `__Pickled__`, exceptions, and the type of a result.
    """
    of_dask.loads = load_bytes
    distributed.client.loads = load_bytes  # that module imports the function by name


class _Bytes(pickle.Unpickler):
    """Reads bytes, in which Dask packs its errors, and nothing that another machine could name."""

    def find_class(self, module: str, name: str) -> Any:
        if (module, name) == ("builtins", "bytes"):
            return bytes
        raise TypeError(f"refused to load {module}.{name}")


def load_bytes(data: bytes, *, buffers: Any = ()) -> Any:
    """Stands for Dask's own function, which loads anything. Raises TypeError."""
    return _Bytes(io.BytesIO(data), buffers=buffers).load()

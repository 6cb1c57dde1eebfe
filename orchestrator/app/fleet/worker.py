"""The subprocess that runs fleet tasks on a Dask worker: `python -m orchestrator.app.fleet.worker`."""

import asyncio
import os
import sys
import threading
from contextlib import suppress

from orchestrator.adapters.fleet.local_processes import LocalProcesses, interrupt_if_orphaned
from orchestrator.app.fleet.actions import execute_task
from orchestrator.app.fleet.dispatch import dispatch_task, preload
from orchestrator.app.fleet.task import ClusterTask


async def serve() -> None:
    """Run the tasks on standard input one at a time, and print the result of each as JSON.

    Each input line is `TIMEOUT_SECONDS TASK_JSON`. Paths in a task are relative to the working directory.
    """
    async with LocalProcesses(execute_task) as executor:
        for line in sys.stdin:  # blocking is harmless: nothing else runs on this event loop
            limit_s, _, task_json = line.partition(" ")
            task = ClusterTask.model_validate_json(task_json)
            preload(task)
            result = await dispatch_task(executor, task, float(limit_s))
            print(result.model_dump_json(), flush=True)


if __name__ == "__main__":
    threading.Thread(target=interrupt_if_orphaned, args=(os.getppid(),), daemon=True).start()
    with suppress(KeyboardInterrupt):
        asyncio.run(serve())

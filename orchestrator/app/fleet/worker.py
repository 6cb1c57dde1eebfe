"""The subprocess that runs fleet tasks on a Dask worker: `python -m orchestrator.app.fleet.worker DESCRIPTOR`."""

import asyncio
import os
import sys
import threading
from contextlib import suppress
from typing import TextIO

from orchestrator.adapters.fleet.local_processes import LocalProcesses, interrupt_if_orphaned
from orchestrator.app.fleet.actions import execute_task
from orchestrator.app.fleet.dispatch import dispatch_task, preload
from orchestrator.app.fleet.task import ClusterTask


async def serve(answers: TextIO) -> None:
    """Run the tasks on standard input one at a time, and write the result of each to ``answers``.

    Each input line is `ID TIMEOUT_SECONDS TASK_JSON`, and each answer `ID RESULT_JSON`. Paths in a task are relative
    to the working directory.
    """
    async with LocalProcesses(execute_task) as executor:
        for line in sys.stdin:  # blocking is harmless: nothing else runs on this event loop
            task_id, limit_s, task_json = line.split(" ", 2)
            task = ClusterTask.model_validate_json(task_json)
            preload(task)
            result = await dispatch_task(executor, task, float(limit_s))
            print(task_id, result.model_dump_json(), file=answers, flush=True)


if __name__ == "__main__":
    threading.Thread(target=interrupt_if_orphaned, args=(os.getppid(),), daemon=True).start()
    with suppress(KeyboardInterrupt), os.fdopen(int(sys.argv[1]), "w", encoding="utf-8") as pipe:
        asyncio.run(serve(pipe))

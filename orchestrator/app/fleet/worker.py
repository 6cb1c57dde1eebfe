"""`python -m orchestrator.app.fleet.worker`: does tasks from another machine, and prints the result of each."""

from __future__ import annotations

import asyncio
import os
import sys
import threading
from contextlib import suppress

from orchestrator.adapters.fleet.local_processes import LocalProcesses, interrupt_if_orphaned
from orchestrator.app.fleet.actions import action_of, do_task
from orchestrator.app.fleet.dispatch import result_of
from orchestrator.app.fleet.task import ClusterTask


async def serve() -> None:
    """Read lines `SECONDS TASK`, one after the other. Paths in a task begin in this folder."""
    async with LocalProcesses(do_task) as place:
        for line in sys.stdin:  # nothing else waits in this loop
            limit_s, _, text = line.partition(" ")
            task = ClusterTask.model_validate_json(text)
            action_of(task.action)  # before this process is copied
            result = await result_of(place, task, float(limit_s))
            print(result.model_dump_json(), flush=True)


if __name__ == "__main__":
    threading.Thread(target=interrupt_if_orphaned, args=(os.getppid(),), daemon=True).start()
    with suppress(KeyboardInterrupt):
        asyncio.run(serve())

"""Read a snapshot and copy it to every host of an inventory, as the laptop does in a restore.

Usage: `python -m tools.bench.laptop INVENTORY SNAPSHOT`. It is a separate process, so that its memory can be measured.
"""

import asyncio
import sys
from pathlib import Path

from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.push_source import FileSource
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.templates import read_templates
from orchestrator.core.model.outcome import ActionResult
from orchestrator.ports import Remote

RUN, ATTEMPT = "20260101t000000z-0000", "1-000000"


async def read_and_push(inventory_path: Path, snapshot: Path) -> None:
    sha256 = open_snapshot(snapshot).facts.sha256
    inventory = load_inventory(inventory_path)
    async with ConnectionPool(inventory, read_templates(), None) as pool:
        opened = await pool.open([host.name for host in inventory.hosts])
        assert not opened.failures, opened.failures

        async def push(name: str, remote: Remote) -> None:
            settled = await remote.settle(RUN, ATTEMPT, 60)
            assert settled.ok, settled
            path = f"{inventory.host(name).paths.state}/{RUN}/snapshot.db"
            outcome = await remote.push(FileSource(snapshot), path, sha256, ATTEMPT)
            assert outcome.result is ActionResult.DONE, outcome

        await asyncio.gather(*(push(name, remote) for name, remote in opened.remotes.items()))


if __name__ == "__main__":
    asyncio.run(read_and_push(Path(sys.argv[1]), Path(sys.argv[2])))

"""The product's side of `make bench-fleet`: connect to all workers of an inventory, probe each, and disconnect.

    python -m tools.bench.fleet_client INVENTORY

Prints one line of JSON. The process does nothing else, so its memory growth is caused by the connections alone.
"""

from __future__ import annotations

import asyncio
import gc
import json
import sys
import time
from pathlib import Path

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.templates import read_templates
from orchestrator.core.scripts import Scripts
from orchestrator.distros import DISTROS
from orchestrator.engine.observe import observe


def resident_bytes() -> int:
    """Return VmRSS of this process now (proc(5), /proc/pid/status)."""
    gc.collect()
    status = Path("/proc/self/status").read_text()
    return next(int(line.split()[1]) * 1024 for line in status.splitlines() if line.startswith("VmRSS:"))


async def measure_probe(inventory_path: Path) -> dict[str, float]:
    """Gather the workers' facts with the product's code, and return the timings and the memory per host."""
    inventory = load_inventory(inventory_path)
    templates = read_templates()
    scripts, distro = Scripts(templates), DISTROS[inventory.distribution]
    names = [host.name for host in inventory.workers]
    before = resident_bytes()
    started = time.monotonic()
    async with ConnectionPool(inventory, templates, None) as pool:
        opened = await pool.open(names)
        opened_at = time.monotonic()
        connected = resident_bytes()
        probe_started = time.monotonic()
        observation = await observe(inventory, opened, distro, scripts, SystemClock())
        probe_finished = time.monotonic()
    return {
        "answers": len(observation.facts_by_host),
        "open_s": opened_at - started,
        "look_s": probe_finished - probe_started,
        "close_s": time.monotonic() - probe_finished,
        "host_bytes": (connected - before) / len(names),
    }


if __name__ == "__main__":
    print(json.dumps(asyncio.run(measure_probe(Path(sys.argv[1])))))

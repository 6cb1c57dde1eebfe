"""Tells others how an attempt has ended: by the operator's own program, and by an address."""

from __future__ import annotations

import asyncio
import json
import os
from pathlib import Path

from orchestrator.adapters.runs.local_command import run_program
from orchestrator.adapters.runs.notification import send
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.timeouts import NOTIFY_S

REPORT = "ORCHESTRATOR_REPORT"
ADDRESS = "ORCHESTRATOR_NOTIFY"
"""Addresses to tell, separated by blanks. They contain passwords, and every host gets the plan with its inventory: so
they are in the environment."""


async def notify(cluster: Cluster, page: Path | None) -> None:
    """Run the program of `policies.notify`, with the path of the report in ``REPORT``, and tell each address of
    ``ADDRESS``. A failure is told and changes nothing: the run has ended as it has."""
    if page is None:
        return
    await _run_program(cluster, page)
    addresses = os.environ.get(ADDRESS, "").split()
    report = json.loads(page.with_suffix(".json").read_bytes()) if addresses else {}
    for number, address in enumerate(addresses, 1):
        if failure := await asyncio.to_thread(send, address, report):
            cluster.reporter.note(f"address {number} of {ADDRESS} was not told: {failure}")


async def _run_program(cluster: Cluster, page: Path) -> None:
    """The program is always the one in this laptop's inventory: a plan may come from the hosts."""
    argv = cluster.inventory.policies.notify
    if not argv:
        return
    cluster.reporter.note(f"running {argv[0]}, as `policies.notify` says")
    env = {**os.environ, REPORT: str(page.with_suffix(".json"))}
    outcome = await run_program(argv, env, NOTIFY_S, page.with_name("notify.log"), cluster.clock)
    if outcome.exit_code != 0:
        cluster.reporter.note(f"{argv[0]} failed: {outcome.detail}")

"""Notify the operator when a run ends or stops, by running a configured command and by sending to URLs."""

import asyncio
import json
import os
from pathlib import Path

from orchestrator.adapters.runs.local_command import run_local_command
from orchestrator.adapters.runs.notification import send_notification
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.timeouts import NOTIFY_S

REPORT_ENV_VAR = "ORCHESTRATOR_REPORT"
"""The environment variable that gives the notification command the path of the JSON report."""
NOTIFY_ENV_VAR = "ORCHESTRATOR_NOTIFY"
"""The environment variable with the URLs to notify, separated by spaces.

The URLs contain passwords. They cannot be in the inventory, because every host receives the inventory with the plan.
"""


async def notify(cluster: Cluster, report_page: Path | None) -> None:
    """Run the command in `policies.notify`, and notify each URL in `ORCHESTRATOR_NOTIFY`.

    ``report_page`` is the path of the HTML report. Without a report, nothing is sent. The command finds the path of the
    JSON report in `ORCHESTRATOR_REPORT`. A failed notification is reported, but does not affect the outcome of the run.
    """
    if report_page is None:
        return
    await _run_notify_command(cluster, report_page)
    addresses = os.environ.get(NOTIFY_ENV_VAR, "").split()
    report = json.loads(report_page.with_suffix(".json").read_bytes()) if addresses else {}
    for number, address in enumerate(addresses, 1):
        if failure := await asyncio.to_thread(send_notification, address, report):
            cluster.reporter.note(f"address {number} of {NOTIFY_ENV_VAR} was not notified: {failure}")


async def _run_notify_command(cluster: Cluster, report_page: Path) -> None:
    """Run the notification command from the laptop's inventory.

    The plan has an inventory too, but its command is never used, because the plan may come from the hosts.
    """
    argv = cluster.inventory.policies.notify
    if not argv:
        return
    cluster.reporter.note(f"running {argv[0]} (`policies.notify`)")
    env = {**os.environ, REPORT_ENV_VAR: str(report_page.with_suffix(".json"))}
    outcome = await run_local_command(argv, env, NOTIFY_S, report_page.with_name("notify.log"), cluster.clock)
    if outcome.exit_code != 0:
        cluster.reporter.note(f"{argv[0]} failed: {outcome.detail}")

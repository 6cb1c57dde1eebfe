"""Read the backup schedules that are installed on the masters."""

from __future__ import annotations

import asyncio

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.backups.schedule_status import MasterSchedule, read_schedule
from orchestrator.core.backups.schedules import paths_of
from orchestrator.core.plans.steps import look
from orchestrator.formats import FormatError


async def look_at_schedules(cluster: Cluster) -> tuple[dict[str, MasterSchedule], dict[str, str]]:
    """Every master's schedule and backups, and the masters that do not answer, with the reason."""
    masters = [host for host in cluster.inventory.masters if host.name in cluster.opened.hosts]
    files = {host.name: tuple(paths_of(host, cluster.inventory.cluster).values()) for host in masters}
    scripts = {name: look("observe/timer.sh", {"files": paths}) for name, paths in files.items()}
    answers = await asyncio.gather(*(cluster.query(host, script) for host, script in scripts.items()))
    found, silent = dict[str, MasterSchedule](), dict[str, str]()
    for host, answer in zip(masters, answers, strict=True):
        if answer.failure or answer.exit_code != 0:
            silent[host.name] = answer.detail or str(answer.failure or f"exit {answer.exit_code}")
            continue
        try:
            found[host.name] = read_schedule(host.name, answer.text)
        except FormatError as error:
            silent[host.name] = f"its schedule is {error}"
    return found, silent

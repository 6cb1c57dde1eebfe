"""Read the backup schedules that are installed on the masters."""

from __future__ import annotations

import asyncio

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.backups.schedule_status import MasterSchedule, read_schedule
from orchestrator.core.backups.schedules import schedule_file_paths
from orchestrator.core.plans.steps import query_script
from orchestrator.formats import FormatError


async def query_schedules(cluster: Cluster) -> tuple[dict[str, MasterSchedule], dict[str, str]]:
    """Query every master for its schedule and backups.

    Return two mappings by master: the schedules that were read, and the reasons why the others could not be read.
    """
    masters = [host for host in cluster.inventory.masters if host.name in cluster.connections.hosts]
    files = {host.name: tuple(schedule_file_paths(host, cluster.inventory.cluster).values()) for host in masters}
    scripts = {name: query_script("observe/timer.sh", {"files": paths}) for name, paths in files.items()}
    outputs = await asyncio.gather(*(cluster.query(host, script) for host, script in scripts.items()))
    schedules, failures = dict[str, MasterSchedule](), dict[str, str]()
    for host, output in zip(masters, outputs, strict=True):
        if output.failure or output.exit_code != 0:
            failures[host.name] = output.detail or str(output.failure or f"exit {output.exit_code}")
            continue
        try:
            schedules[host.name] = read_schedule(host.name, output.text)
        except FormatError as error:
            failures[host.name] = f"its schedule is {error}"
    return schedules, failures

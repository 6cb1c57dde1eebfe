"""Suggest a backup after a restore. A restored member begins a new WAL, which continues no older backup."""

from __future__ import annotations

import asyncio

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.inventory.host_commands import suggest_on_host
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.steps import query_script
from orchestrator.errors import NextStep


async def suggest_backup(cluster: Cluster, plan: Plan) -> NextStep | None:
    """Return the command that takes a scheduled backup, if a restored master archives its WAL."""
    if plan.snapshot is None or plan.leaves_no_quorum:
        return None
    name = plan.inventory.cluster
    masters = [host for host in plan.inventory.masters if host.name not in cluster.late]
    queries = [
        query_script("observe/existing.sh", {"paths": (f"{host.paths.state}/wal-{name}.sh",)}) for host in masters
    ]
    outputs = await asyncio.gather(*map(cluster.query, (host.name for host in masters), queries))
    for host, output in zip(masters, outputs, strict=True):
        if output.exit_code == 0 and output.text.strip():
            return suggest_on_host(host.name, [f"systemctl start orchestrator-backup-{name}.service"], plan.inventory)
    return None

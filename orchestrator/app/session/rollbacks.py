"""Query the masters for the rollbacks that `core.backups.rollbacks` describes."""

import asyncio
from collections.abc import Collection, Mapping

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.backups.rollbacks import REPLACING_STEPS, DataSwap, Rollback, read_data_swap, rollbacks_among
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts


async def find_rollbacks(cluster: Cluster, facts_by_host: Mapping[str, HostFacts]) -> tuple[Rollback, ...]:
    masters = [host.name for host in cluster.inventory.masters if host.name in facts_by_host]
    changes = {*facts_by_host[name].markers.changes for name in masters}
    runs = {change.run for change in changes if change.step in REPLACING_STEPS}
    if len(runs) < 2:  # a restore and its rollback
        return ()
    return tuple(rollbacks_among({run: await _query_run(cluster, masters, run) for run in sorted(runs)}))


async def _query_run(cluster: Cluster, hosts: Collection[str], run: str) -> list[DataSwap]:
    queries = []
    for host in hosts:
        values = {"state": cluster.inventory.host(host).paths.state, "run": run}
        queries.append(cluster.query(host, Script(file="observe/run.sh", values=values)))
    return [read_data_swap(parse_facts(output.text)) for output in await asyncio.gather(*queries)]

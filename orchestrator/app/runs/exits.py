"""Ask the masters why the members that a run has started do not stay up."""

from __future__ import annotations

import asyncio

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.steps import query_script
from orchestrator.core.proof.exits import explain_lasting_exit
from orchestrator.core.runs.late import next_phase
from orchestrator.core.runs.markers import RecordsByHost
from orchestrator.core.runs.status import is_released


async def find_lasting_exits(cluster: Cluster, plan: Plan, records: RecordsByHost) -> dict[str, str]:
    """Return the complaint of each member that cannot start, by host, if the run is waiting for its members."""
    if is_released(plan, records) or plan.phases[next_phase(plan, records)].name is not PhaseName.START:
        return {}
    scripts = {
        host.name: query_script("observe/last_words.sh", {"state": host.paths.state, "run": plan.run})
        for host in cluster.inventory.masters
        if host.name in cluster.remotes
    }
    outputs = await asyncio.gather(*(cluster.query(host, script) for host, script in scripts.items()))
    reasons = (explain_lasting_exit(output.text) for output in outputs)
    return {host: reason for host, reason in zip(scripts, reasons, strict=True) if reason}

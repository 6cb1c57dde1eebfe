"""A run exits with 21 only once for what a missing key has left unedited: nothing shows whether it was checked.

The masters record that, because any laptop may `resume`.
"""

import asyncio
from contextlib import suppress

from orchestrator.app.runs.later_writes import push_run_file
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import optional
from orchestrator.core.model.plan import Plan
from orchestrator.core.timeouts import QUERY_S
from orchestrator.engine.observe import read_bytes
from orchestrator.ports import HostReadError

_FILE = "gaps-seen"


async def were_gaps_seen(cluster: Cluster, plan: Plan) -> bool:
    for host in _masters(cluster, plan):
        with suppress(HostReadError):
            if await read_bytes(cluster.remotes[host], f"{plan.inventory.host(host).paths.state}/{plan.run}/{_FILE}"):
                return True
    return False


async def mark_gaps_seen(cluster: Cluster, plan: Plan, attempt: str) -> None:
    """Ignore a failure, after which the next `resume` exits with 21 again."""
    pushes = (push_run_file(cluster, plan, attempt, host, _FILE, b"yes\n") for host in _masters(cluster, plan))
    await optional(asyncio.gather(*pushes), QUERY_S)


def _masters(cluster: Cluster, plan: Plan) -> list[str]:
    return [host for host in plan.masters if host in cluster.remotes and host not in cluster.late]

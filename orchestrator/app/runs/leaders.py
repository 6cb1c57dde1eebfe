"""Wait until the controller-manager and the scheduler lead, which ends the outage. This changes nothing."""

from __future__ import annotations

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.proof import Proof
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.proof.api_queries import leader_queries
from orchestrator.core.timeouts import LEADERS_POLL_S, LEADERS_WAIT_S


async def wait_for_leaders(cluster: Cluster, plan: Plan, proof: Proof | None) -> bool:
    """Return whether both lead. If not, the run continues, and its final verification says what is wrong."""
    queries = leader_queries(plan, proof)
    hosts = [host for host in queries if host in cluster.remotes]
    deadline_s = cluster.clock.monotonic() + LEADERS_WAIT_S
    while hosts and not cluster.stop.requested and cluster.clock.monotonic() < deadline_s:
        output = await cluster.query(hosts[0], queries[hosts[0]])
        match output.text.strip():
            case "yes":
                return True
            case "no":
                cluster.reporter.waiting(PhaseName.API, {"cluster": "the controllers have not elected their leaders"})
                await cluster.clock.sleep(LEADERS_POLL_S)
            case _:  # another host may have a login
                hosts.pop(0)
    return False

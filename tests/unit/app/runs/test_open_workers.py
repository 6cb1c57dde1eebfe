"""`status` connects to the workers, possibly hundreds, only if the run may have reached them."""

import asyncio
from collections.abc import Sequence
from typing import cast

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.app.runs.listing import find_run_and_plan
from orchestrator.app.session.cluster import Cluster
from orchestrator.distros import KUBLR
from orchestrator.ports import Connections, Remote, Reporter
from tests.support.builders import RUN, inventory, plan, scripts
from tests.unit.app.recorded_hosts import Recorded


@pytest.mark.parametrize(
    ("step", "opened"), [("claim.take", False), ("start.lift", False), ("api.proven", True), ("release.claim", True)]
)
def test_workers_are_queried_once_their_phase_may_have_started(step: str, opened: bool) -> None:
    run_plan = plan()
    assert step in {planned_step.name for phase in run_plan.phases for planned_step in phase.steps}
    records = f"act {step} 1 ended 0"

    async def log_in(names: Sequence[str], are_needed: bool = True) -> Connections:
        return Connections({name: cast(Remote, Recorded(run_plan, {"acts": records})) for name in names})

    async def work() -> Cluster:
        masters = await log_in([host.name for host in inventory().masters])
        cluster = Cluster(inventory(), KUBLR, scripts(), masters, SystemClock(), cast(Reporter, None), log_in=log_in)
        loaded = await find_run_and_plan(cluster, RUN)
        assert loaded and loaded[0].records.keys() == cluster.connections.hosts
        return cluster

    names = asyncio.run(work()).connections.hosts
    assert ("worker-1" in names, "worker-2" in names) == (opened, opened)

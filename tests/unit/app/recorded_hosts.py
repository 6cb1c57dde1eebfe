"""Fake hosts that respond with recorded output."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import cast

from orchestrator.adapters.clock import SystemClock
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.stored_runs.loading import LoadedRun, load_run
from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES, Command, Failure, Output
from orchestrator.core.model.plan import Plan
from orchestrator.distros import KUBLR
from orchestrator.frozen import canonical_json
from orchestrator.ports import Remote, Reporter
from tests.support.builders import RUN, inventory, scripts
from tests.support.facts_text import facts_text
from tests.support.logins import connections
from tests.unit.distros.recordings import recorded

EMPTY = {"members_on_disk": "", "peer_version": "", "peer_members": ""}


UNREACHABLE = Output(None, failure=Failure.UNREACHABLE, detail="no route")


@dataclass(frozen=True)
class Recorded:
    """A host in the middle of a run. It has the run's plan and returns the same facts for every query."""

    run_plan: Plan
    changed: dict[str, str]

    async def query(self, command: Command) -> Output:
        facts = recorded("master") | {"run": RUN, "plan_sha256": f"{self.run_plan.sha256}  plan.json"} | self.changed
        return Output(0, facts_text(facts).encode())

    async def read(self, path: str, most_bytes: int = MAX_OUTPUT_BYTES) -> AsyncIterator[bytes]:
        yield canonical_json(self.run_plan).encode()


def load_recorded_run(*, run_plan: Plan, changed: dict[str, str] | None) -> LoadedRun:
    """Load the run with master-2 left out. ``changed`` overrides its facts; None makes it unreachable."""
    opened: dict[str, Remote | Output] = {"master-2": UNREACHABLE}
    opened |= {
        host.name: cast(Remote, Recorded(run_plan, {} if host.name != "master-2" else changed or {}))
        for host in inventory().hosts
        if host.name != "master-2" or changed is not None
    }
    cluster = Cluster(
        inventory=inventory().leave_out(["master-2"]),
        distro=KUBLR,
        scripts=scripts(),
        connections=connections(opened),
        clock=SystemClock(),
        reporter=cast(Reporter, None),
    )
    return asyncio.run(load_run(cluster, RUN))

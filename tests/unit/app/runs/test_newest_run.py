"""Without a run's name, `report` chooses the newest run, and not the directory of a later backup."""

import asyncio
from dataclasses import dataclass

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.app.runs.history import newest_run
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.outcome import Output
from orchestrator.distros import KUBLR
from orchestrator.errors import UsageError
from tests.support.builders import inventory, scripts
from tests.support.facts_text import facts_text
from tests.support.logins import connections

OLDER, NEWER = "20300101t000000z-aaaa", "20300102t000000z-bbbb"
RESTORE = {"acts": "act claim.take 1 ended 0", "plan_sha256": f"{'0' * 64}  -"}
RESTORE_WITHOUT_PLAN = {"acts": "act claim.take 1 ended 0"}
BACKUP = {"acts": "act backup.remove 1 ended 0"}


@dataclass
class Master:
    facts_by_run: dict

    async def query(self, command):
        facts = {"attempts": "".join(f"{run} 1-c0ffee\n" for run in self.facts_by_run)}
        for run, run_facts in self.facts_by_run.items():
            if run in repr(command):
                facts |= {"run": run, **run_facts}
        return Output(0, facts_text(facts).encode())


def choose(facts_by_run):
    masters = connections({host.name: Master(facts_by_run) for host in inventory().masters})
    return asyncio.run(newest_run(Cluster(inventory(), KUBLR, scripts(), masters, SystemClock(), None))).run


@pytest.mark.parametrize(("newer", "chosen"), [(RESTORE, NEWER), (RESTORE_WITHOUT_PLAN, NEWER), (BACKUP, OLDER)])
def test_newest_run_that_had_a_plan_is_chosen(newer, chosen):
    assert choose({OLDER: RESTORE, NEWER: newer}) == chosen


@pytest.mark.parametrize("facts_by_run", [{}, {NEWER: BACKUP}])
def test_no_run(facts_by_run):
    with pytest.raises(UsageError, match="no run on any host"):
        choose(facts_by_run)

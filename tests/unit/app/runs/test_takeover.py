"""The wait for a stale heartbeat is bounded, whatever the masters report."""

from typing import cast

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.runs.history import require_run
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import open_journal
from orchestrator.app.stored_runs.loading import LoadedRun, wait_for_stale_heartbeat
from orchestrator.core.report.runs.status import summarize_status
from orchestrator.distros import KUBLR
from orchestrator.errors import LockedError
from orchestrator.ports import Connections, Remote
from tests.support.builders import RUN, inventory, plan, scripts
from tests.unit.app.recorded_hosts import Recorded


class BoundedClock(SystemClock):
    slept = 0

    async def sleep(self, seconds: float) -> None:
        self.slept += 1
        assert self.slept < 10, "the wait is unbounded"


@pytest.mark.parametrize("silent_s", ["0", "30", "-3600"])
async def test_wait_stops_if_heartbeat_age_does_not_grow(silent_s: str) -> None:
    run_plan, run_lock = (
        plan(),
        f'{{"run":"{RUN}","attempt":"1-a1b2c3","laptop":"other","taken_at_utc":"2026-11-22T03:10:07Z"}}',
    )
    host = cast(Remote, Recorded(run_plan, {"claim": run_lock, "silent_s": silent_s}))
    cluster = Cluster(
        inventory(),
        KUBLR,
        scripts(),
        Connections(dict.fromkeys(run_plan.masters, host)),
        BoundedClock(),
        QuietReporter(),
    )
    with pytest.raises(LockedError, match="is in progress on other"):
        await wait_for_stale_heartbeat(cluster, LoadedRun(cluster, await require_run(cluster, RUN), run_plan))


async def test_run_is_stopped_once_its_process_on_this_laptop_is_gone(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    run_plan = plan()
    run_lock = f'{{"run":"{RUN}","attempt":"1-a1b2c3","laptop":"here","taken_at_utc":"2026-11-22T03:10:07Z"}}'
    host = cast(Remote, Recorded(run_plan, {"claim": run_lock, "silent_s": "1", "attempts": f"{RUN} 1-a1b2c3"}))
    clock = BoundedClock()
    connections = Connections(dict.fromkeys(run_plan.masters, host))
    cluster = Cluster(inventory(), KUBLR, scripts(), connections, clock, QuietReporter())
    journal = open_journal(cluster.inventory.cluster, RUN, clock)
    journal.write("attempt", attempt="1-a1b2c3")
    state = await require_run(cluster, RUN)
    assert summarize_status(run_plan, state.records, state.run_locks).sentence.startswith("RUNNING")

    journal.close()
    state = await require_run(cluster, RUN)
    assert summarize_status(run_plan, state.records, state.run_locks).choices[0].step.command == "resume"
    await wait_for_stale_heartbeat(cluster, LoadedRun(cluster, state, run_plan))
    assert not clock.slept

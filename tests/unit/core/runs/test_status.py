"""A master without markers counts as replaced only if a majority reports that the run has started all masters."""

import pytest

from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.runs.status import missing_markers, replaced_masters
from tests.support import builders


@pytest.mark.parametrize(
    ("last_phase", "witnesses", "replaced"),
    [(PhaseName.API, 2, ("master-3",)), (PhaseName.API, 1, ()), (PhaseName.START, 2, ())],
)
def test_master_without_markers_blocks_the_run_unless_it_was_replaced(last_phase, witnesses, replaced):
    plan = builders.plan()
    done = plan.phases[: plan.phases.index(plan.phase(last_phase)) + 1]
    markers = [ActionRecord(step.name, 1, ActionState.ENDED, 0) for phase in done for step in phase.steps]
    records = {host: markers if index < witnesses else [] for index, host in enumerate(plan.masters)}
    assert replaced_masters(plan, records) == replaced
    assert set(missing_markers(plan, records)) == set(plan.masters[witnesses:]) - set(replaced)

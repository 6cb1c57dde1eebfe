"""Broken advice neither stops nor delays a command. Stand-ins give the preflight's result, and no host responds."""

import asyncio
import threading
from unittest.mock import AsyncMock

import pytest

from orchestrator.app.diagnosis import gather as diagnosis
from orchestrator.app.join import command as join
from orchestrator.app.restore import advice, applications, commands, planning
from orchestrator.app.runs import listing
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.session.optional import OptionalWorkExecutor, Unavailable, optional
from orchestrator.core import timeouts
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import block
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.report.runs.history import RunList
from orchestrator.core.runs.past import RunHistory
from orchestrator.core.runs.pod_steps import due_steps
from orchestrator.errors import RefusedError
from tests.support import builders
from tests.unit.app.restore.planned import OUTAGE, REQUEST, plan

LIMIT_S = 0.05


async def raises(*_, **__):
    raise KeyError("a secret")


async def hangs(*_, **__):
    await asyncio.Event().wait()


async def computes_for_ever(*_, **__):
    while True:
        pass


@pytest.mark.parametrize("fault", [raises, hangs, computes_for_ever])
async def test_broken_diagnosis_and_hint_each_become_one_line(fault, session, monkeypatch):
    monkeypatch.setattr(timeouts, "ADVICE_S", LIMIT_S)
    monkeypatch.setattr(diagnosis, "examine", fault)
    monkeypatch.setattr(advice, "list_own_wals", fault)
    outage, hint = (finding.what for finding in (await plan(session)).findings if not finding.checked)
    assert outage.startswith("not checked: the cause of the outage: ")
    assert hint.startswith("not checked: what `--at end` would save: ")
    assert ("KeyError" if fault is raises else "took more than") in outage
    assert "secret" not in outage


async def test_broken_cost_and_forecast_park_nothing_and_refuse_nothing(session, monkeypatch):
    monkeypatch.setattr(planning, "new_run_id", lambda _: builders.RUN)
    sound = await plan(session)
    monkeypatch.setattr(planning, "compute_cost", raises)
    monkeypatch.setattr(applications, "_add_live_objects", raises)
    broken = await plan(session)
    for phase, sound_phase in zip(broken.phases, sound.phases, strict=True):
        assert phase == sound_phase or phase.name is PhaseName.DOWN
    stopping = due_steps(broken, StepName.DOWN_WORKLOADS, ())
    assert [step.host for step in stopping] == [worker.name for worker in broken.inventory.workers]
    assert "KeyError" in broken.cost.reason
    assert "KeyError" in broken.applications.unknown[0]


async def test_confirmed_restore_prints_advice_during_the_run_and_waits_for_none(session, monkeypatch):
    hint_is_shown = asyncio.Event()

    async def run(cluster, plan, attempt):
        await asyncio.sleep(0)  # the diagnosis begins
        attempt.before_outage()
        cluster.reporter.note.side_effect = lambda _: hint_is_shown.set()
        attempt.after_outage()
        await hint_is_shown.wait()
        return [call.args[0] for call in cluster.reporter.note.call_args_list[-2:]]

    monkeypatch.setattr(diagnosis, "examine", hangs)
    monkeypatch.setattr(advice, "describe_at_end", AsyncMock(return_value="the hint"))
    monkeypatch.setattr(commands, "run_plan", run)
    session.confirm = "prod-1"
    notes = await commands.restore(commands.RestoreRequest(REQUEST, RunOptions()), session)
    assert notes == ["not checked: the cause of the outage: the restore does not wait for it", "the hint"]


@pytest.mark.parametrize("fault", [raises, hangs])
async def test_join_goes_on_without_a_diagnosis_and_its_guards_still_block(fault, session, monkeypatch):
    monkeypatch.setattr(timeouts, "DIAGNOSIS_S", LIMIT_S)
    monkeypatch.setattr(join, "diagnose_control_plane", fault)
    _, added = await join._refuse_or_advise(session.connected, (OUTAGE,))
    assert not added.checked
    with pytest.raises(RefusedError, match="quorum-missing"):
        await join._refuse_or_advise(session.connected, (block(Check.QUORUM_MISSING, "", "no quorum", ""),))


@pytest.mark.parametrize("fault", [raises, hangs])
async def test_status_lists_the_runs_without_a_diagnosis(fault, session, monkeypatch):
    monkeypatch.setattr(timeouts, "DIAGNOSIS_S", LIMIT_S)
    monkeypatch.setattr(listing, "diagnose_control_plane", fault)
    monkeypatch.setattr(listing, "find_run_and_plan", AsyncMock(return_value=None))
    monkeypatch.setattr(listing, "list_runs", AsyncMock(return_value=RunList("prod-1", RunHistory((), {}))))
    status = await listing.read_status(None, session)
    assert status.title.startswith("No run is open")
    assert status.document().diagnosis.startswith("The cluster's health is unknown")


async def test_command_does_not_wait_for_a_hung_thread_at_its_end():
    loop = asyncio.get_running_loop()
    loop.set_default_executor(OptionalWorkExecutor())
    release = threading.Event()
    try:
        assert isinstance(await optional(asyncio.to_thread(release.wait), LIMIT_S), Unavailable)
        await loop.shutdown_default_executor()
    finally:
        release.set()

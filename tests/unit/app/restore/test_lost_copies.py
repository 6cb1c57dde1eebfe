"""The plan names the copies of the data that may have writes which it lacks."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

from orchestrator.app.diagnosis import gather
from orchestrator.app.restore import advice
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from tests.support.builders import masters, snapshot_facts
from tests.support.observations import NOW_S, observations


async def advise(monkeypatch, *, is_rebuild):
    original = DataCopy("/old", NOW_S - 900, True, created_s=1)
    earlier = {"master-1": EarlierData(created_s=NOW_S - 800, restored_s=NOW_S - 800, copies=(original,))}
    found = observations(masters(1), snapshot="a.db")
    monkeypatch.setattr(advice, "first_observations", Mock(return_value=found))
    monkeypatch.setattr(gather, "examine", AsyncMock())
    monkeypatch.setattr(gather, "investigate", AsyncMock(return_value=replace(found, earlier=earlier)))
    monkeypatch.setattr(gather, "ask", AsyncMock(return_value=earlier))
    monkeypatch.setattr(advice, "needs_diagnosis", lambda _: True)
    checked = Mock(preflight=Mock(findings=()), source=Mock(salvaged_from=""), scan=Mock(facts=snapshot_facts()))
    checked.prepared.needs_diagnosis = not is_rebuild
    plan = SimpleNamespace(findings=(), losses=())
    return await advice.with_advice(plan, checked, Mock())


async def test_salvage_of_a_restored_member_loses_the_writes_of_the_original(monkeypatch):
    assert (await advise(monkeypatch, is_rebuild=False)).losses[0].what == "any write that only master-1:/old has"


async def test_rebuild_warns_of_data_that_was_saved_elsewhere(monkeypatch):
    (warning,) = (await advise(monkeypatch, is_rebuild=True)).findings
    assert warning.what.startswith("master-1:/old may have writes")

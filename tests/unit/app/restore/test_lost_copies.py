"""A salvage measures its loss within one history, so the plan adds what other histories have."""

from unittest.mock import AsyncMock, Mock

from orchestrator.app.restore import advice
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from tests.support.builders import masters
from tests.support.observations import NOW_S, observations


async def test_salvage_of_a_restored_member_loses_the_writes_of_the_original(monkeypatch):
    original = DataCopy("/old", NOW_S - 900, True, created_s=1)
    earlier = EarlierData(created_s=NOW_S - 800, restored_s=NOW_S - 800, copies=(original,))
    found = observations(masters(1), earlier={"master-1": earlier}, snapshot="salvaged.db")
    monkeypatch.setattr("orchestrator.app.diagnosis.gather.first_observations", Mock())
    monkeypatch.setattr("orchestrator.app.diagnosis.gather.examine", AsyncMock())
    monkeypatch.setattr("orchestrator.app.diagnosis.gather.investigate", AsyncMock(return_value=found))
    monkeypatch.setattr(advice, "needs_diagnosis", lambda _: True)
    monkeypatch.setattr(advice, "snapshot_time_s", lambda _: NOW_S)
    checked = Mock(preflight=Mock(findings=()), source=Mock(salvaged_from=""))
    plan = Mock(findings=(), lost=("nothing that is in the WALs",))
    await advice.with_advice(plan, checked, Mock())
    assert plan.model_copy.call_args.kwargs["update"]["lost"][0] == "any write that only master-1:/old has"

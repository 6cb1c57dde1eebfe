"""The WAL archive needs one backup after a restore, and no more."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from orchestrator.app.runs import next_backup
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.model.outcome import Output
from tests.support import builders


@pytest.mark.parametrize(("backup_age_s", "is_asked_for"), [(30, False), (90, True), (None, True)])
def test_resume_asks_for_a_backup_only_if_none_was_taken_since_the_restore(backup_age_s, is_asked_for, monkeypatch):
    cluster = Mock(late=(), started_s=1050, query=AsyncMock(return_value=Output(0, b"wal.sh")))
    cluster.clock.steady_time.return_value = 1060
    good_s = backup_age_s and 5000 - backup_age_s
    schedules = {"master-2": MasterSchedule("master-2", {}, now_s=5000, good_s=good_s)}
    monkeypatch.setattr(next_backup, "query_schedules", AsyncMock(return_value=(schedules, {})))

    step = asyncio.run(next_backup.suggest_backup(cluster, builders.plan(), up_at_s=1000))

    assert (step is not None) is is_asked_for

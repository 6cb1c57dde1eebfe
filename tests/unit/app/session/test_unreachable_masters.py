"""An unreachable master blocks `backup schedule`, but not `backup` or `salvage`. All three report it."""

from dataclasses import replace
from pathlib import Path
from typing import cast

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.stores.codec import CodecOptions
from orchestrator.adapters.stores.directory import BackupDirectory
from orchestrator.app.backups.schedules import ScheduleChoices, plan_schedule
from orchestrator.app.backups.take import BackupRequest, back_up
from orchestrator.app.salvage.command import salvage
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.core.backups.catalog import describe_backup
from orchestrator.core.backups.locations import LocalLocation
from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.core.replay.salvage_choice import SalvageLoss
from orchestrator.core.report.backups.results import SalvageResult
from orchestrator.distros import KUBLR
from orchestrator.errors import OrchestratorError, UnreachableError
from orchestrator.ports import Connections, Remote
from tests.support import builders
from tests.support.facts_text import facts_text
from tests.support.logins import connections
from tests.unit.distros.recordings import recorded


class Master:
    """A host that has no etcd, or whose queries fail."""

    def __init__(self, *, fails: bool) -> None:
        self.fails = fails

    async def query(self, command: Command) -> Output:
        return Output(1, stderr=b"I/O error") if self.fails else Output(0, facts_text({"hostname": "a"}).encode())


def cluster() -> Cluster:
    opened: dict[str, Remote | Output] = {
        "master-1": cast(Remote, Master(fails=False)),
        "master-2": cast(Remote, Master(fails=True)),
        "master-3": Output(None, failure=Failure.LOGIN, detail="login refused"),
    }
    return Cluster(builders.inventory(), KUBLR, builders.scripts(), connections(opened), SystemClock(), QuietReporter())


async def test_salvage_continues_with_other_masters(tmp_path: Path) -> None:
    with pytest.raises(OrchestratorError, match=r"nothing salvaged: master-1: .*I/O error; master-3: login refused"):
        await salvage(SalvageRequest(tmp_path / "a.db"), Session.on(cluster()))


async def test_backup_continues_with_other_masters(tmp_path: Path) -> None:
    store = BackupDirectory(tmp_path)
    with pytest.raises(OrchestratorError, match=r"backup failed: .*I/O error; master-3: no response: login refused"):
        await back_up(cluster(), store, store.spool, "run", BackupRequest(LocalLocation(str(tmp_path)), CodecOptions()))


async def test_schedule_is_refused_if_current_one_cannot_be_read() -> None:
    class NoTimers:
        async def query(self, command: Command) -> Output:
            if command.argv[0] == "observe/timer.sh":
                return Output(None, failure=Failure.TIMEOUT, detail="no response in time")
            return Output(0, facts_text(recorded("master")).encode())

    single_master = replace(
        cluster(), inventory=builders.inventory(1, 0), connections=Connections({"master-1": cast(Remote, NoTimers())})
    )
    with pytest.raises(UnreachableError, match=r"(?s)cannot read the schedule.*master-1: no response in time"):
        await plan_schedule(single_master, None, ScheduleChoices())


def test_salvage_result_lists_unreachable_masters() -> None:
    facts = describe_backup("prod-1", "2026-11-23T03:00:07Z", builders.masters()["master-1"], builders.snapshot_facts())
    unreachable = {"master-3": "login refused"}
    loss = SalvageLoss(entries=0, after_index=7, from_utc=None, until_utc=None, description="nothing")
    result = SalvageResult("a.db", facts, (), {}, unreachable, "master-1", loss)
    assert "may have newer writes: login refused" in dict(result.lines())["master-3"]
    assert result.document().silent == unreachable
    assert replace(result, unreachable={}).losses([]) == (loss.description,)

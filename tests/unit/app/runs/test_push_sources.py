"""Where a resumed run finds its snapshot when the file on this laptop is gone."""

import asyncio
from dataclasses import dataclass, field
from typing import cast

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.app.runs.push_sources import PushSources
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.model.outcome import Command, Output
from orchestrator.core.model.plan import Plan, Push, StrategyName
from orchestrator.distros import KUBLR
from orchestrator.errors import UsageError
from orchestrator.ports import Connections, Remote, Reporter
from tests.support import builders


@dataclass
class Master:
    """A fake master that may or may not have the run's snapshot."""

    has_snapshot: bool
    queries: list[Command] = field(default_factory=list)

    async def query(self, command: Command) -> Output:
        self.queries.append(command)
        return Output(0 if self.has_snapshot else 1)


def run_without_its_file(strategy: StrategyName) -> Plan:
    tool = RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", "3.5.16")
    facts_by_host = {name: builders.altered(facts, tools=(tool,)) for name, facts in builders.masters(3).items()}
    plan = builders.plan(views=facts_by_host, strategy=strategy)
    return plan.model_copy(update={"snapshot_path": "/gone/backup.db"})


def push_sources_on_resume(plan: Plan, masters: dict[str, Master]) -> PushSources:
    cluster = Cluster(
        inventory=plan.inventory,
        distro=KUBLR,
        scripts=builders.scripts(),
        connections=Connections({name: cast(Remote, master) for name, master in masters.items()}),
        clock=SystemClock(),
        reporter=cast(Reporter, None),
        sudo_checked=set(masters),
    )
    return PushSources(cluster, plan, snapshot=None, is_first_attempt=False)


def push_of(plan: Plan) -> Push:
    assert plan.snapshot is not None
    return Push(path="/state/snapshot.db", sha256=plan.snapshot.sha256, size_bytes=plan.snapshot.size_bytes)


@pytest.mark.parametrize("strategy", ["aided", "manual"])
def test_missing_local_snapshot_comes_from_master_that_has_it(strategy: StrategyName) -> None:
    plan = run_without_its_file(strategy)
    masters = {name: Master(has_snapshot=name == "master-2") for name in plan.masters}
    push = push_of(plan)
    source = asyncio.run(push_sources_on_resume(plan, masters).open(push))
    assert source.size_bytes == push.size_bytes
    assert [len(masters[name].queries) for name in ("master-1", "master-2", "master-3")] == [1, 1, 0]
    assert masters["master-2"].queries[0].values["sha256"] == push.sha256
    assert masters["master-2"].queries[0].values["path"].endswith(f"/{plan.run}/snapshot.db")


def test_snapshot_that_cannot_be_examined_comes_from_a_master() -> None:
    overlong = "/" + "x" * 300  # it stands in for a closed directory, which would not stop root
    plan = run_without_its_file("aided").model_copy(update={"snapshot_path": overlong})
    masters = {name: Master(has_snapshot=True) for name in plan.masters}
    source = asyncio.run(push_sources_on_resume(plan, masters).open(push_of(plan)))
    assert source.size_bytes == push_of(plan).size_bytes


@pytest.mark.parametrize("strategy", ["aided", "manual"])
def test_missing_local_snapshot_on_no_master_is_refused(strategy: StrategyName) -> None:
    plan = run_without_its_file(strategy)
    masters = {name: Master(has_snapshot=False) for name in plan.masters}
    with pytest.raises(
        UsageError, match="neither on this laptop nor intact on a master: resume with `--snapshot FILE`"
    ):
        asyncio.run(push_sources_on_resume(plan, masters).open(push_of(plan)))

"""The API servers are asked again until nothing is wrong any more, or until the time is up."""

from __future__ import annotations

import asyncio
import json
from dataclasses import dataclass, field
from typing import cast

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.runs.served import query_api_servers
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.core.proof.api_queries import ApiServerResponses
from orchestrator.distros import KUBLR
from orchestrator.ports import Remote
from tests.support.builders import inventory, plan, scripts
from tests.support.facts_text import facts_text
from tests.support.logins import connections

SILENT = Output(None, failure=Failure.UNREACHABLE, detail="no route")


@dataclass
class Waking:
    """A host whose Node becomes Ready at the third question. Its scheduler leads from the question ``leads_at``."""

    ready_at: int = 3
    leads_at: int = 1
    second_node_at: int = 10**6
    asked: int = 0
    watched: int = 0

    async def query(self, command: Command) -> Output:
        assert command.argv[0] == "observe/api.sh"
        self.asked += 1
        status = "Ready" if self.asked >= self.ready_at else "NotReady"
        columns = [{"name": "Name"}, {"name": "Status"}]
        names = ["master-1", "worker-1"] if self.asked >= self.second_node_at else ["master-1"]
        nodes = json.dumps({"columnDefinitions": columns, "rows": [{"cells": [name, status]} for name in names]})
        watches = dict(command.values)["seconds"] != "0"
        self.watched += watches
        revision = 10**12 if self.asked >= self.leads_at else 0
        facts = {
            "readyz": "ok",
            "nodes": f"{nodes}\n200",
            "renewed": "\n".join(names) if watches else "",
            "scheduler": json.dumps({"kind": "Lease", "metadata": {"resourceVersion": revision}}),
        }
        return Output(0, facts_text(facts).encode())


@dataclass
class Clock:
    """Time passes only by sleeping."""

    now: float = 0.0

    def monotonic(self) -> float:
        return self.now

    async def sleep(self, seconds: float) -> None:
        self.now += seconds


@dataclass
class Fakes:
    host: Waking = field(default_factory=Waking)
    clock: Clock = field(default_factory=Clock)

    def ask(self, wait_s: float) -> tuple[ApiServerResponses, ...]:
        opened: dict[str, Remote | Output] = {"master-1": cast(Remote, self.host), "master-2": SILENT}
        cluster = Cluster(
            inventory=inventory(),
            distro=KUBLR,
            scripts=scripts(),
            connections=connections(opened),
            clock=cast(SystemClock, self.clock),
            reporter=QuietReporter(),
        )
        return asyncio.run(query_api_servers(cluster, plan(), None, wait_s))


def test_a_node_that_is_not_ready_yet_is_waited_for() -> None:
    fakes = Fakes()
    found, silent = fakes.ask(60)
    assert found.nodes == {"master-1": "Ready"}
    assert fakes.host.asked == 3
    assert silent == ApiServerResponses(host="master-2", unasked="the probe failed: no route")


def test_renewals_are_not_awaited_again_while_only_a_controller_is_missing() -> None:
    fakes = Fakes(Waking(ready_at=2, leads_at=5))
    found, _ = fakes.ask(60)
    assert (fakes.host.asked, fakes.host.watched) == (5, 2)
    assert (found.renewed, found.leaders["kube-scheduler"]) == (("master-1",), 10**12)


def test_a_node_that_comes_in_the_last_round_is_watched_too() -> None:
    fakes = Fakes(Waking(ready_at=1, leads_at=2, second_node_at=2))
    found, _ = fakes.ask(1)
    assert found.renewed == ("master-1", "worker-1")


def test_waiting_ends() -> None:
    fakes = Fakes(Waking(ready_at=1000))
    assert fakes.ask(10)[0].nodes == {"master-1": "NotReady"}
    assert fakes.host.asked == 6
    assert fakes.clock.now == 10


def test_a_run_that_failed_anyway_asks_once() -> None:
    fakes = Fakes(Waking(ready_at=1000))
    fakes.ask(0)
    assert fakes.host.asked == 1

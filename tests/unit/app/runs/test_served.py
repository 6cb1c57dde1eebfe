"""The API servers are polled until they are healthy or the timeout expires."""

import asyncio
import json
from dataclasses import dataclass, field, replace
from typing import cast
from unittest.mock import Mock

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.runs.execute import wait_for_leaders
from orchestrator.app.runs.served import ControlPlaneCheck, query_api_servers
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.core.text import format_utc
from orchestrator.core.verification.api_check import ApiCheckResult, liveness_failures
from orchestrator.core.verification.api_queries import ApiServerResponses
from orchestrator.distros import KUBLR
from orchestrator.ports import Remote
from tests.support.builders import inventory, plan, scripts
from tests.support.facts_text import facts_text
from tests.support.logins import connections

UNREACHABLE = Output(None, failure=Failure.UNREACHABLE, detail="no route")


@dataclass
class StartingHost:
    """A host whose Node becomes Ready at query number ``ready_at`` and whose scheduler leads from ``leads_at``."""

    ready_at: int = 3
    leads_at: int = 1
    second_node_at: int = 10**6
    holder: str = "master-1_0b1c"
    leaders_answer: bytes = b""
    query_count: int = 0
    watch_count: int = 0

    async def query(self, command: Command) -> Output:
        if command.argv[0] == "observe/leaders.sh":
            return Output(0, self.leaders_answer)
        assert command.argv[0] == "observe/api.sh"
        self.query_count += 1
        status = "Ready" if self.query_count >= self.ready_at else "NotReady"
        columns = [{"name": "Name"}, {"name": "Status"}]
        names = ["master-1", "worker-1"] if self.query_count >= self.second_node_at else ["master-1"]
        nodes = json.dumps({"columnDefinitions": columns, "rows": [{"cells": [name, status]} for name in names]})
        watches = dict(command.values)["seconds"] != "0"
        self.watch_count += watches
        revision = 10**12 + self.query_count if self.query_count >= self.leads_at else 0
        facts = {
            "readyz": "ok",
            "nodes": f"{nodes}\n200",
            "renewed": "\n".join(names) if watches else "",
            "scheduler": json.dumps(
                {"kind": "Lease", "metadata": {"resourceVersion": revision}, "spec": {"holderIdentity": self.holder}}
            ),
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
    host: StartingHost = field(default_factory=StartingHost)
    clock: Clock = field(default_factory=Clock)

    def poll(self, wait_s: float) -> tuple[ApiServerResponses, ...]:
        return asyncio.run(query_api_servers(self.cluster(), plan(), None, wait_s))

    def cluster(self) -> Cluster:
        opened: dict[str, Remote | Output] = {"master-1": cast(Remote, self.host), "master-2": UNREACHABLE}
        return Cluster(
            inventory=inventory(),
            distro=KUBLR,
            scripts=scripts(),
            connections=connections(opened),
            clock=cast(SystemClock, self.clock),
            reporter=QuietReporter(),
        )


def test_polling_continues_until_node_is_ready() -> None:
    fakes = Fakes()
    responses, unreachable = fakes.poll(60)
    assert responses.nodes == {"master-1": "Ready"}
    assert fakes.host.watch_count == 3
    assert unreachable == ApiServerResponses(host="master-2", unasked="the probe failed: no route")


def test_renewals_are_not_awaited_again_while_only_a_controller_is_missing() -> None:
    fakes = Fakes(StartingHost(ready_at=2, leads_at=5))
    responses, _ = fakes.poll(60)
    assert (fakes.host.query_count, fakes.host.watch_count) == (6, 2)
    assert (responses.renewed, responses.leaders["kube-scheduler"]) == (("master-1",), 10**12 + 5)


def test_node_that_appears_in_last_round_is_watched() -> None:
    fakes = Fakes(StartingHost(ready_at=1, leads_at=2, second_node_at=2))
    responses, _ = fakes.poll(1)
    assert responses.renewed == ("master-1", "worker-1")


def test_released_lease_is_not_taken_for_a_renewed_one() -> None:
    fakes = Fakes(StartingHost(ready_at=1, holder=""))
    fakes.poll(10)
    assert fakes.clock.now == 10


@pytest.mark.parametrize(("answer", "waited_s"), [(b"yes", 0), (b"no", 30), (b"", 0)])
def test_leaders_are_awaited_only_while_a_host_can_see_them_missing(answer: bytes, waited_s: int) -> None:
    fakes = Fakes(StartingHost(leaders_answer=answer))
    assert asyncio.run(wait_for_leaders(fakes.cluster(), plan(), None)) is (answer == b"yes")
    assert round(fakes.clock.now) == waited_s


@pytest.mark.parametrize(("late_before", "late_now"), [((), ("master-1",)), (("master-1",), ())])
def test_earlier_counts_stay_with_their_master(late_before: tuple[str, ...], late_now: tuple[str, ...]) -> None:
    counts = {"master-1": {"pods": 1}, "master-2": {"pods": 2}}
    answers = tuple(ApiServerResponses(host=host, counts=counts[host]) for host in counts if host not in late_before)
    cluster = replace(Fakes().cluster(), late=frozenset(late_now))

    responses = asyncio.run(query_api_servers(cluster, plan(), None, 0, ApiCheckResult(answers=answers)))

    assert [server.host for server in responses] == [host for host in counts if host not in late_now]
    assert responses[-1].counts == counts["master-2"]


def test_polling_stops_at_timeout() -> None:
    fakes = Fakes(StartingHost(ready_at=1000))
    assert fakes.poll(10)[0].nodes == {"master-1": "NotReady"}
    assert fakes.host.query_count == 6
    assert fakes.clock.now == 10


def test_zero_timeout_queries_once() -> None:
    fakes = Fakes(StartingHost(ready_at=1000))
    fakes.poll(0)
    assert fakes.host.query_count == 1


def test_control_plane_is_ready_at_once_although_a_node_is_not_ready() -> None:
    fakes = Fakes(StartingHost(ready_at=1000))
    cluster = replace(fakes.cluster(), reporter=(reporter := Mock()))

    assert asyncio.run(ControlPlaneCheck(cluster, plan()).run(None, frozenset())) is None
    reporter.note.assert_called_once_with("the control plane is ready")
    assert fakes.clock.now == 0
    assert fakes.host.watch_count == 0


def test_control_plane_is_not_back_while_a_controller_is_missing() -> None:
    fakes = Fakes(StartingHost(leads_at=1000))
    cluster = replace(fakes.cluster(), reporter=(reporter := Mock()))

    error = asyncio.run(ControlPlaneCheck(cluster, plan()).run(None, frozenset()))

    assert error is not None
    assert error.exit_code == 20
    assert "kube-scheduler has not renewed its lease" in error.message
    assert error.next_step is not None
    assert error.next_step.command == "resume"
    reporter.note.assert_not_called()


def test_late_master_is_not_queried() -> None:
    late = StartingHost()
    cluster = replace(Fakes().cluster(), connections=connections({"master-1": StartingHost(), "master-2": late}))

    assert asyncio.run(ControlPlaneCheck(cluster, plan()).run(None, frozenset({"master-2"}))) is None
    assert late.query_count == 0


@dataclass
class ElectingHost:
    """Its scheduler has these terms as the leader: when each begins, and how long it goes on renewing."""

    clock: Clock
    terms: list[tuple[float, float]]
    period_s: int = 2
    duration_s: int = 15

    async def query(self, command: Command) -> Output:
        began_s, lasts_s = max(term for term in self.terms if term[0] <= self.clock.now)
        renewed_s = began_s + min(self.clock.now - began_s, lasts_s) // self.period_s * self.period_s
        spec = {"holderIdentity": f"m_{began_s}", "leaseDurationSeconds": self.duration_s}
        spec["acquireTime"] = format_utc(10**9 + began_s)  # the masters' clock is years behind the laptop's
        spec["renewTime"] = format_utc(10**9 + renewed_s)
        lease = {"kind": "Lease", "metadata": {"resourceVersion": 10**12 + int(renewed_s)}, "spec": spec}
        nodes = json.dumps({"columnDefinitions": [{"name": "Name"}, {"name": "Status"}], "rows": []})
        return Output(
            0, facts_text({"readyz": "ok", "nodes": f"{nodes}\n200", "scheduler": json.dumps(lease)}).encode()
        )


def after_both_checks(terms, workers_s, **pace):
    """Return the last check's failures, and how long it has waited."""
    clock = Clock()
    cluster = Fakes(ElectingHost(clock, terms, **pace), clock).cluster()
    first = ControlPlaneCheck(cluster, plan())
    assert asyncio.run(first.run(None, frozenset())) is None
    assert clock.now == 0, "the workers do not wait"
    clock.now = workers_s
    responses = asyncio.run(query_api_servers(cluster, plan(), None, 60, first.result))
    return [failure.what for failure in liveness_failures(plan(), responses, None)], clock.now - workers_s


@pytest.mark.parametrize("workers_s", [0, 1, 10, 19, 300])
@pytest.mark.parametrize("restart_s", [15, 18, 1000])
def test_controller_that_exits_after_taking_its_lease_is_not_running(workers_s, restart_s):
    terms = [(began_s, 1) for began_s in range(0, 1000, restart_s)]
    failures, waited_s = after_both_checks(terms, workers_s)
    (failure,) = failures
    assert failure.startswith("kube-scheduler has taken its lease, but was not seen to keep it")
    assert 45 <= waited_s <= 47


@pytest.mark.parametrize("lasts_s", [2, 5, 11])
@pytest.mark.parametrize("workers_s", [19, 31, 300])
def test_controller_that_renews_while_it_starts_and_then_exits_is_not_running(workers_s, lasts_s):
    terms = [(began_s, lasts_s) for began_s in range(0, 1000, lasts_s + 17)]
    assert after_both_checks(terms, workers_s)[0]


def test_last_renewal_before_an_exit_does_not_count():
    assert after_both_checks([(0, 3)], workers_s=12)[0]


@pytest.mark.parametrize(
    ("terms", "workers_s", "pace", "waited_s"),
    [
        pytest.param([(0, 999)], 11, {}, 0, id="the usual readings suffice"),
        pytest.param([(0, 999)], 0, {}, 2, id="two quick readings"),
        pytest.param([(0, 4), (20, 999)], 60, {}, 2, id="a new leader between them"),
        pytest.param([(0, 0), (20, 999)], 0, {}, 36, id="a new leader after them"),
        pytest.param([(0, 0), (170, 999)], 0, {"period_s": 26, "duration_s": 137}, 326, id="a slow new leader"),
        pytest.param([(0, 999)], 0, {"period_s": 40, "duration_s": 137}, 40, id="a slow election"),
    ],
)
def test_working_controller_passes_as_soon_as_it_renews(terms, workers_s, pace, waited_s):
    assert after_both_checks(terms, workers_s, **pace) == ([], waited_s)

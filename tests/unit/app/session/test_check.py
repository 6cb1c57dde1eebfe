"""`check` reports its findings for reachable hosts even if others are unreachable."""

import asyncio
from typing import cast

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.app.check.command import CheckRequest, check_cluster
from orchestrator.app.session.checking import PreflightResult, run_preflight
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.core.checks.cluster import check_unexamined_left_out
from orchestrator.core.model.finding import Severity
from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.distros import KUBLR
from orchestrator.errors import LoginError, OrchestratorError, UnreachableError
from orchestrator.ports import Remote, Reporter
from tests.support.builders import inventory, scripts
from tests.support.facts_text import facts_text
from tests.support.logins import connections
from tests.unit.core.diagnosis.recorded_logs import ETCD, LOGS
from tests.unit.distros.recordings import recorded


class Recorded:
    """A host that responds to every query with the recorded facts of a real master."""

    async def query(self, _: Command) -> Output:
        return Output(0, facts_text(recorded("master")).encode())


class Quiet:
    def note(self, _: str) -> None:
        """Discard the note."""


def preflight(failure: Failure, *, all_must_answer: bool) -> PreflightResult:
    opened: dict[str, Remote | Output] = {
        "master-1": cast(Remote, Recorded()),
        "master-2": Output(None, failure=failure, detail="no route"),
        "worker-1": Output(None, failure=Failure.UNREACHABLE, detail="no response in time"),
    }
    cluster = Cluster(inventory(2, 1), KUBLR, scripts(), connections(opened), SystemClock(), cast(Reporter, Quiet()))
    return asyncio.run(run_preflight(cluster, None, frozenset(), all_must_answer=all_must_answer))


@pytest.mark.parametrize(("failure", "error"), [(Failure.UNREACHABLE, UnreachableError), (Failure.LOGIN, LoginError)])
def test_unreachable_master_does_not_hide_other_findings(failure: Failure, error: type[OrchestratorError]) -> None:
    result = preflight(failure, all_must_answer=False)
    severities = {(finding.host, finding.name): finding.severity for finding in result.findings}
    assert severities["master-2", "no-answer"] is Severity.BLOCK
    assert severities["worker-1", "worker-silent"] is Severity.WARN
    assert ("master-1", "clock") in severities  # recorded long ago: what the others say is still checked
    with pytest.raises(error):
        result.observation.require_reachable(inventory(2, 1))


def test_a_slow_master_has_its_own_finding() -> None:
    (finding,) = (
        candidate
        for candidate in preflight(Failure.TIMEOUT, all_must_answer=False).findings
        if candidate.host == "master-2"
    )
    assert (finding.name, "--host-timeout" in finding.remedy, "--without" in finding.remedy) == (
        "slow-host",
        True,
        False,
    )


def test_a_plan_needs_every_master() -> None:
    with pytest.raises(UnreachableError):
        preflight(Failure.UNREACHABLE, all_must_answer=True)


class Crashing:
    """A recorded master whose etcd does not respond, and has logged why."""

    async def query(self, command: Command) -> Output:
        facts = recorded("master") | {"peer_members": "", "component_log": LOGS[ETCD, "port-in-use"]}
        return Output(0, b"" if "backups" in command.argv[0] else facts_text(facts).encode())


def test_cause_is_first_among_findings_and_last_on_the_screen() -> None:
    opened: dict[str, Remote | Output] = {"master-1": cast(Remote, Crashing())}
    cluster = Cluster(inventory(1, 0), KUBLR, scripts(), connections(opened), SystemClock(), cast(Reporter, Quiet()))
    result = asyncio.run(check_cluster(CheckRequest(), Session.on(cluster)))
    assert result.error is not None  # its clock was recorded long ago
    assert "address already in use" in result.findings[0].what
    assert "address already in use" in result.diagnosis.text


@pytest.mark.parametrize(
    ("failure", "severities"), [(Failure.UNREACHABLE, []), (Failure.HOST_KEY, ["warn"]), (Failure.TIMEOUT, ["block"])]
)
def test_left_out_master_that_responds_is_not_taken_for_dead(failure, severities):
    found = check_unexamined_left_out(inventory().leave_out(["master-2"]), {"master-2": Output(None, failure=failure)})
    assert [finding.severity for finding in found] == severities


def test_unreachable_master_is_presumed_lost_only_where_it_is_left_out():
    """A join checks its participants, but runs on the whole cluster, where it must not wait for the others."""
    opened = connections({"master-1": Recorded(), "master-2": Output(None, failure=Failure.UNREACHABLE)})
    opened.silent.add("master-2")
    whole = Cluster(inventory(2, 0), KUBLR, scripts(), opened, SystemClock(), Quiet())
    participants = whole.leave_out(["master-2"])
    asyncio.run(run_preflight(participants, None, frozenset()))
    assert (participants.presumed_lost, whole.presumed_lost) == ({"master-2"}, set())

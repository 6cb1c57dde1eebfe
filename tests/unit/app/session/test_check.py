"""A check shows what it finds on the hosts that answer, whatever the others do."""

from __future__ import annotations

import asyncio
from typing import cast

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.app.session.checking import PreflightResult, run_preflight
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.finding import Severity
from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.distros import KUBLR
from orchestrator.errors import LoginError, OrchestratorError, UnreachableError
from orchestrator.ports import Remote, Reporter
from tests.support.builders import inventory, scripts
from tests.support.facts_text import facts_text
from tests.support.logins import connections
from tests.unit.distros.recordings import recorded


class Recorded:
    """A host that answers every look with what a real master said."""

    async def query(self, _: Command) -> Output:
        return Output(0, facts_text(recorded("master")).encode())


class Quiet:
    def note(self, _: str) -> None:
        """Says nothing."""


def checked(failure: Failure, *, all_must_answer: bool) -> PreflightResult:
    opened: dict[str, Remote | Output] = {
        "master-1": cast(Remote, Recorded()),
        "master-2": Output(None, failure=failure, detail="no route"),
        "worker-1": Output(None, failure=Failure.UNREACHABLE, detail="no answer in time"),
    }
    cluster = Cluster(inventory(2, 1), KUBLR, scripts(), connections(opened), SystemClock(), cast(Reporter, Quiet()))
    return asyncio.run(run_preflight(cluster, None, frozenset(), all_must_answer=all_must_answer))


@pytest.mark.parametrize(("failure", "error"), [(Failure.UNREACHABLE, UnreachableError), (Failure.LOGIN, LoginError)])
def test_a_silent_master_hides_nothing(failure: Failure, error: type[OrchestratorError]) -> None:
    found = checked(failure, all_must_answer=False)
    names = {(it.host, it.name): it.severity for it in found.findings}
    assert names["master-2", "no-answer"] is Severity.BLOCK
    assert names["worker-1", "worker-silent"] is Severity.WARN
    assert ("master-1", "clock") in names  # recorded long ago: what the others say is still checked
    with pytest.raises(error):
        found.observation.require_reachable(inventory(2, 1))


def test_a_slow_master_has_its_own_finding() -> None:
    (finding,) = (
        found for found in checked(Failure.TIMEOUT, all_must_answer=False).findings if found.host == "master-2"
    )
    assert (finding.name, "--host-timeout" in finding.remedy, "--without" in finding.remedy) == (
        "slow-host",
        True,
        False,
    )


def test_a_plan_needs_every_master() -> None:
    with pytest.raises(UnreachableError):
        checked(Failure.UNREACHABLE, all_must_answer=True)

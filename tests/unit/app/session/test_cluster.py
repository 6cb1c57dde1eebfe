"""Whom a command logs in to."""

from __future__ import annotations

import pytest

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.session.cluster import open_cluster
from orchestrator.core.model.outcome import Output
from orchestrator.errors import UsageError
from tests.support.builders import inventory


async def test_nobody_waits_for_the_login_to_a_late_master() -> None:
    async with open_cluster(inventory(1, 0), QuietReporter(), late=["master-1"]) as cluster:
        answer = cluster.connections.failures["master-1"]
        assert isinstance(answer, Output) and "not asked" in answer.detail
        cluster.require_masters_connected()


async def test_only_a_master_can_be_late() -> None:
    with pytest.raises(UsageError, match="worker-1"):
        async with open_cluster(inventory(), QuietReporter(), late=["worker-1"]):
            pass

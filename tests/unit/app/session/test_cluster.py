"""Which hosts a command connects to."""

import asyncssh  # noqa: F401 - its import starts a process, which a running unit test must not
import pytest

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.session.cluster import open_cluster
from orchestrator.core.model.outcome import Output
from orchestrator.errors import UsageError
from tests.support.builders import inventory


async def test_late_master_is_not_connected() -> None:
    async with open_cluster(inventory(1, 0), QuietReporter(), late=["master-1"]) as cluster:
        failure = cluster.connections.failures["master-1"]
        assert isinstance(failure, Output) and "not queried" in failure.detail
        cluster.require_masters_connected()


async def test_only_a_master_can_be_late() -> None:
    with pytest.raises(UsageError, match="worker-1"):
        async with open_cluster(inventory(), QuietReporter(), late=["worker-1"]):
            pass

"""A session in which stand-ins give the preflight's result, and no host responds."""

from unittest.mock import AsyncMock, MagicMock

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.restore import request
from orchestrator.app.session.checking import PreflightResult
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.distros import KUBLR
from orchestrator.engine.observe import Observation
from orchestrator.ports import Reporter
from tests.support import builders
from tests.support.logins import connections
from tests.unit.app.recorded_hosts import UNREACHABLE
from tests.unit.app.restore.planned import OUTAGE


@pytest.fixture
async def session(monkeypatch, tmp_path):
    monkeypatch.setattr(Session, "new_spool", lambda *_: Spool(tmp_path))  # a real spool starts a process
    preflight = PreflightResult((OUTAGE,), Observation(builders.masters(), {}), None)
    monkeypatch.setattr(request, "run_preflight", AsyncMock(return_value=preflight))
    inventory = builders.inventory()
    hosts = connections({host.name: UNREACHABLE for host in inventory.hosts})
    session = Session.on(Cluster(inventory, KUBLR, builders.scripts(), hosts, SystemClock(), MagicMock(Reporter)))
    async with session.cleanup:
        yield session

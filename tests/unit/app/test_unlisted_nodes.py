"""The inventory is compared with the live Nodes."""

import json
from base64 import b64encode
from unittest.mock import AsyncMock, Mock

import pytest

from orchestrator.app.diagnosis.gather import find_unlisted_nodes
from orchestrator.core.model.outcome import Output
from tests.support.builders import inventory, masters
from tests.support.observations import observations


@pytest.mark.parametrize(
    ("workers", "unlisted"), [(["worker-1"], []), (["worker-1", "new"], ["new"]), (["name-of-unreachable-worker"], [])]
)
async def test_only_surplus_nodes_are_reported(workers, unlisted):
    keys = [f"/registry/minions/{name}" for name in ("master-1", *workers)] + ["/registry/namespaces/default"]
    pairs = [{"key": b64encode(key.encode()).decode(), "mod_revision": "2"} for key in keys]
    page = json.dumps({"header": {"revision": "2"}, "kvs": pairs, "count": str(len(keys))})
    output = Output(0, f"HTTP/1.1 200 OK\r\n\r\n{page}".encode())
    cluster = Mock(inventory=inventory(1, 1), query=AsyncMock(return_value=output))
    findings = await find_unlisted_nodes(cluster, observations(masters(1, quorum=True), cluster.inventory))
    assert [finding.what.rpartition(": ")[2] for finding in findings] == unlisted

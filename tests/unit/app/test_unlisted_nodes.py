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
    ("workers", "unlisted"), [(["worker-1"], []), (["worker-1", "new"], ["new"]), (["new"], ["new"])]
)
async def test_every_unlisted_node_is_reported(workers, unlisted):
    keys = [f"/registry/minions/{name}" for name in ("master-1", *workers)] + ["/registry/namespaces/default"]
    pairs = [{"key": b64encode(key.encode()).decode(), "mod_revision": "2"} for key in keys]
    page = json.dumps({"header": {"revision": "2"}, "kvs": pairs, "count": str(len(keys))})
    output = Output(0, f"HTTP/1.1 200 OK\r\n\r\n{page}".encode())
    cluster = Mock(inventory=inventory(1, 1), inventory_path="", query=AsyncMock(return_value=output))
    findings = await find_unlisted_nodes(cluster, observations(masters(1, quorum=True), cluster.inventory))
    assert [finding.what.rpartition(": ")[2].split()[0] for finding in findings] == unlisted

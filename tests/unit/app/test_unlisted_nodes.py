"""The inventory is compared with the live Nodes."""

import json
from base64 import b64encode
from unittest.mock import Mock

import pytest

from orchestrator.app.diagnosis.gather import find_unlisted_nodes
from orchestrator.core.model.outcome import Output
from tests.support.builders import inventory, masters
from tests.support.observations import observations

MANY = [f"new-{number:04}" for number in range(1000)]


@pytest.mark.parametrize(
    ("workers", "unlisted"), [(["worker-1"], []), (["worker-1", "new"], ["new"]), (["new"], ["new"]), (MANY, MANY)]
)
async def test_every_unlisted_node_is_reported(workers, unlisted):
    keys = [f"/registry/minions/{name}" for name in ("master-1", *workers)] + ["/registry/namespaces/default"]
    pairs = [{"key": b64encode(key.encode()).decode(), "mod_revision": "2"} for key in keys]

    async def query(_, script):
        page = {"header": {"revision": "2"}, "kvs": pairs[: int(script.values["limit"])], "count": str(len(keys))}
        return Output(0, f"HTTP/1.1 200 OK\r\n\r\n{json.dumps(page)}".encode())

    cluster = Mock(inventory=inventory(1, 1), inventory_path="", query=query)
    findings = await find_unlisted_nodes(cluster, observations(masters(1, quorum=True), cluster.inventory))
    assert [node for finding in findings for node in finding.nodes] == unlisted
    assert all(unlisted[0] in finding.what for finding in findings)

"""A restore refuses a damaged snapshot before it queries any host."""

from hashlib import sha256
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from harness.wal import base_buckets, snapshot_bytes
from orchestrator.adapters.clock import SystemClock
from orchestrator.app.restore.commands import make_plan
from orchestrator.app.restore.request import PlanRequest
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.distros import KUBLR
from orchestrator.errors import OrchestratorError, UnreachableError
from orchestrator.ports import Reporter
from tests.support.builders import inventory, scripts
from tests.support.logins import connections
from tests.unit.app.recorded_hosts import UNREACHABLE

DATABASE = snapshot_bytes(base_buckets([(b"key", b"value")]))
INTACT = DATABASE + sha256(DATABASE).digest()
ALTERED = INTACT.replace(b"value", b"VALUE")


async def failure_of_plan(path: Path, content: bytes, *overrides: str) -> OrchestratorError:
    """Plan a restore of unreachable hosts, which raises UnreachableError if it accepts the snapshot."""
    path.write_bytes(content)
    hosts = connections({host.name: UNREACHABLE for host in inventory().hosts})
    cluster = Cluster(inventory(), KUBLR, scripts(), hosts, SystemClock(), MagicMock(Reporter))
    with pytest.raises(OrchestratorError) as raised:
        request = PlanRequest(snapshot=SnapshotRequest.parse(str(path), None), overrides=frozenset(overrides))
        await make_plan(request, ReadableSnapshot(path, str(path)), Session.on(cluster))
    return raised.value


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        pytest.param(b"", "empty", id="empty"),
        pytest.param(INTACT[: len(INTACT) * 3 // 4], "truncated", id="truncated"),
        pytest.param(ALTERED, "sha256", id="altered"),
        pytest.param(DATABASE, "sha256", id="no trailer"),
        pytest.param(DATABASE[:8192].ljust(len(DATABASE), b"x"), "corrupt", id="no override can help"),
        pytest.param(b"# notes\n" * 9000, "not an etcd database", id="foreign"),
    ],
)
async def test_damaged_snapshot_is_refused(content: bytes, cause: str, tmp_path: Path) -> None:
    error = await failure_of_plan(tmp_path / "a.db", content)
    assert error.exit_code == 3
    assert cause in error.message.replace(str(tmp_path), "")


async def test_override_accepts_a_missing_sha256_but_not_a_wrong_one(tmp_path: Path) -> None:
    assert isinstance(await failure_of_plan(tmp_path / "a.db", DATABASE, "unhashed"), UnreachableError)
    assert (await failure_of_plan(tmp_path / "b.db", ALTERED, "unhashed")).exit_code == 3

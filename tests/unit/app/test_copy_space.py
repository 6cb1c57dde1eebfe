"""A master is given only as much to copy as its disk can take."""

from hashlib import sha256
from unittest.mock import AsyncMock, Mock

import pytest

from harness.wal import base_buckets, snapshot_bytes
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.replay.real_etcd import RealEtcd
from orchestrator.app.sources.remote_snapshot import SnapshotJobError, take_snapshot
from orchestrator.core.hosts.host_facts import Disk
from orchestrator.core.model.outcome import Output
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.snapshot import read_snapshot
from tests.sim.clock import VirtualClock
from tests.support import builders

MIB = 1 << 20


def master_with(free_bytes, **volume):
    """Return a master with a single disk, and a cluster whose jobs end as soon as they have passed the guard."""
    disk = Disk("/dev/sda1 /", free_bytes)
    facts = builders.altered(builders.masters(1, quorum=True)["master-1"], state_disk=disk, data_disk=disk, **volume)
    remote = AsyncMock()
    remote.query.return_value = Output(0)
    remote.settle.return_value = Mock(ok=False, detail="passed the guard")
    return facts, Mock(inventory=builders.inventory(1), remotes={"master-1": remote}, clock=VirtualClock())


@pytest.mark.parametrize(("free_mib", "message"), [(210, "not enough free space"), (300, "passed the guard")])
async def test_a_backup_needs_room_for_the_database_and_the_next_wal_segment(tmp_path, free_mib, message):
    facts, cluster = master_with(free_mib * MIB, database_bytes=200 * MIB, data_bytes=600 * MIB)
    with pytest.raises(SnapshotJobError, match=message):
        await take_snapshot(cluster, facts, Spool(tmp_path), "part", "run")


async def test_a_replay_is_not_uploaded_to_a_master_that_lacks_room_for_it(tmp_path):
    facts, cluster = master_with(200 * MIB, data_bytes=MIB)
    body = snapshot_bytes(base_buckets())
    base = read_snapshot(memoryview(body + sha256(body).digest()))
    etcd = RealEtcd(Mock(cluster=cluster, facts_by_host={"master-1": facts}), None)
    with pytest.raises(OrchestratorError, match="not enough free space") as raised:
        await etcd.replay(base, [bytes(MIB)] * 20, Spool(tmp_path))
    assert "--etcd" not in raised.value.message  # `rollback` has no such option

"""The edited copy is what a real etcd would have written, and can be made again from the plan."""

import json
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from harness import snapshots
from orchestrator import __version__
from orchestrator.app.runs.live_objects import read_from_disks
from orchestrator.app.runs.remake import remake_snapshot
from orchestrator.app.runs.snapshot_copy import StaleCopyError, write_copy
from orchestrator.app.session.live_keys import read_live_values
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import scan_snapshot
from orchestrator.core.applications.writes import new_values
from orchestrator.core.model.applications import Protection, ProtectiveWrite, WriteKind
from orchestrator.core.model.outcome import Output
from orchestrator.engine.stop import StopState
from orchestrator.etcd.members import ResponseError
from tests.support import builders

NODE = "/registry/minions/new"
WRITES = (
    ProtectiveWrite(kind=WriteKind.SUSPEND_JOB, name="shop/pay"),
    ProtectiveWrite(kind=WriteKind.REMOVE_POD, name="shop/pay-1"),
    ProtectiveWrite(kind=WriteKind.KEEP_NODE, name="new", is_from_live=True),
)


def node(zone, phase):
    return json.dumps({"metadata": {"labels": {"zone": zone}}, "status": {"phase": phase}}).encode()


def stand_in_cluster(host, member, data):
    """Return a cluster whose queries run in a local shell, and the facts of its master."""

    async def query(_name, script):
        values = {**script.values, "client_url": member.client_url, "client_address": "127.0.0.1"}
        return Output(0, host.look_bytes(script.file, **values))

    async def stream(*_):
        yield (data / "member/snap/db").read_bytes()

    facts = builders.altered(builders.masters(1, quorum=True)["master-1"], database_bytes=1 << 20)
    observe = AsyncMock(return_value=Mock(facts_by_host={"master-1": facts}))
    cluster = Mock(query=query, stream=stream, observe=observe, stop=StopState(), inventory=builders.inventory(1))
    cluster.remotes = {}
    cluster.sudo_checked = {facts.host}
    cluster.wait_for_silent = AsyncMock()
    return cluster, facts


async def test_the_copy_is_etcds_own_and_is_made_again(host, tmp_path):
    (member,) = snapshots.members("etcd0")
    cluster, facts = stand_in_cluster(host, member, tmp_path / "data")
    session = Session.on(cluster)
    with snapshots.running(member, tmp_path / "data"):
        snapshots.put(member, "/registry/jobs/shop/pay", b"{}")
        snapshots.put(member, "/registry/pods/shop/pay-1", b"{}")
        base = snapshots.save(member, tmp_path / "base.db")
        scan = await scan_snapshot(cluster, base, frozenset())
        live = scan.outlines.with_changes({NODE.encode(): node("a", "planned")})

        sent = await write_copy(session, scan, WRITES, live)
        copy = sent.path

        operations = [
            snapshots.put_operation(key.decode(), value) if value else snapshots.delete_operation(key.decode())
            for key, value in new_values(WRITES, scan.outlines, live).items()
        ]
        snapshots.call(member, "kv/txn", {"success": operations})
        written = sent.facts
        assert written == (await scan_snapshot(cluster, copy, frozenset())).facts
        assert written.hash_kv == json.loads(snapshots.hash_kv(member).body)["hash"]
        snapshots.restore(copy, member, tmp_path / "restored", "token")

        protection = Protection(base_sha256=scan.facts.sha256, writes=WRITES)
        fields = {"snapshot": written, "copied_from": scan.facts, "protection": protection}
        plan = builders.plan().model_copy(update={**fields, "tool_version": __version__})
        snapshots.put(member, NODE, node("b", "planned"))
        with pytest.raises(StaleCopyError):
            await remake_snapshot(session, plan, base, None)
        snapshots.put(member, NODE, node("a", "later"))
        assert (await remake_snapshot(session, plan, base, None)).read_bytes() == copy.read_bytes()

    stopped = replace(facts, member=replace(facts.member, live=None))
    cluster.observe.return_value.facts_by_host = {"master-1": stopped}
    assert (await remake_snapshot(session, plan, base, None)).read_bytes() == copy.read_bytes()
    with pytest.raises(ResponseError, match="no member's own database"):
        await read_from_disks(cluster, [stopped], written.model_copy(update={"kube_system_uid": "another"}), 60)
    await session.cleanup.aclose()


async def test_values_are_read_in_smaller_pages_if_etcd_demands_it(host, tmp_path):
    (member,) = snapshots.members("etcd0")
    cluster, facts = stand_in_cluster(host, member, tmp_path / "data")
    keys = [f"/key-{number}".encode() for number in range(20)]
    with snapshots.running(member, tmp_path / "data", "--max-txn-ops=10"):
        snapshots.put(member, "/key-19", b"value")

        assert await read_live_values(cluster, facts, keys) == dict.fromkeys(keys) | {b"/key-19": b"value"}

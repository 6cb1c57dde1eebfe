"""Hashes that are computed from a member's snapshot, and the scripts on etcd 3.2, 3.3 and 3.4.3."""

import base64
import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from harness import snapshots
from harness.kubernetes_objects import configmap_bytes, object_bytes
from harness.programs import CONDA_VERSIONS, etcd_version
from harness.snapshots import Member, Tools
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.parse_member import parse_live_member
from orchestrator.core.verification.agreement import read_agreement_output
from orchestrator.core.verification.snapshot_hashes import fill_in_hashes
from orchestrator.etcd.members import parse_hash_kv
from orchestrator.etcd.snapshot import ParsedSnapshot, read_snapshot
from tests.integration.cli.command import orchestrator, run_forked
from tests.integration.templates.host import FakeHost, client_values, peer_values, volume_values
from tests.integration.templates.scheduled import read_metadata, read_status, run, script
from tests.support import builders

UID = "0b5c1d2e-3f40-4a51-8b62-7c8d9e0f1a2b"


@pytest.fixture(params=[pytest.param(version, marks=pytest.mark.full) for version in CONDA_VERSIONS])
def old(request: pytest.FixtureRequest) -> Tools:
    return snapshots.tools_of(request.param)


@pytest.fixture
def member(host: FakeHost, old: Tools) -> Iterator[Member]:
    with snapshots.running(*snapshots.members("a"), host.member.parent, tools=old) as running:
        write_history(running)
        yield running


def write_history(member: Member) -> None:
    """Write up to revision 112, and compact at 50."""
    for number in range(110):
        snapshots.put(member, f"/registry/pods/{number % 70}", b"%d" % number * 500)
    snapshots.delete(member, "/registry/pods/60")
    snapshots.compact(member, 50)


def stream_snapshot(host: FakeHost, member: Member) -> ParsedSnapshot:
    content = host.look_bytes("observe/snapshot.sh", member=host.member, **client_values(member.client_url))
    return read_snapshot(memoryview(content))


@pytest.mark.parametrize("gateway", ["true", "false"])
def test_computed_responses_equal_those_of_etcd(host: FakeHost, gateway: str) -> None:
    (member,) = snapshots.members("a")
    with snapshots.running(member, host.member.parent):
        write_history(member)
    host.program("etcdctl", f'exec "{snapshots.ETCDCTL}" "$@"')
    with snapshots.running(member, host.member.parent, f"--enable-grpc-gateway={gateway}"):
        values = volume_values(host.member.parent, host.member, member.peer_url, member.client_url)
        facts = host.facts("observe/volume.sh", **values)
        live = parse_live_member(facts)
        assert live and live.lacks_gateway == bool(facts.get("etcdctl")) == (gateway == "false")
        snapshot = stream_snapshot(host, member)
        for revision in (0, 49, 51, 100, 112, 113):
            reported = snapshots.hash_kv(member, revision)
            computed = fill_in_hashes(f"<from snapshot: hash at {revision}>", snapshot)
            if reported.status == 200:
                assert parse_hash_kv(computed) == parse_hash_kv(reported.body)
            else:
                assert computed == reported.body.strip()


def test_old_member_has_the_hashes_of_a_new_one(host: FakeHost, member: Member, tmp_path: Path) -> None:
    values = peer_values(member.peer_url) | client_values(member.client_url)
    values |= {"state": host.state, "run": host.run, "data": host.member.parent, "member": host.member}
    text = host.look("start/is_equal.sh", **values).stdout
    output = read_agreement_output(fill_in_hashes(text, stream_snapshot(host, member)))
    with snapshots.running(*snapshots.members("new"), tmp_path / "new") as new:
        write_history(new)
        expected = {at: parse_hash_kv(snapshots.hash_kv(new, at).body).hash_kv for at in (100, 112)}
    assert output.healthy
    assert {entry.revision: entry.hash_kv for entry in output.hashes} == expected


def test_alarm_is_seen_and_cleared(host: FakeHost, member: Member) -> None:
    def alarms() -> tuple[str, ...] | None:
        values = volume_values(host.member.parent, host.member, member.peer_url, member.client_url)
        live = parse_live_member(host.facts("observe/volume.sh", **values))
        assert live and live.has_quorum and live.revision == 112
        return live.alarms

    snapshots.call(member, "maintenance/alarm", {"action": "ACTIVATE", "memberID": "1", "alarm": "NOSPACE"})
    assert alarms() == ("NOSPACE",)
    assert host.act("api/clear-alarms.sh", member=host.member, **client_values(member.client_url)).returncode == 0
    assert alarms() == ()


def test_restore_with_a_separate_wal(host: FakeHost, member: Member, old: Tools, tmp_path: Path) -> None:
    backup = snapshots.save(member, tmp_path / "backup.db", old)
    (new,) = snapshots.members("new")
    host.program("etcdctl", f'exec "{old.etcdctl}" "$@"')
    wal = tmp_path / "wal/staged"
    result = host.act(
        "stage/restore.sh",
        tool=host.programs / "etcdctl",
        snapshot=backup,
        staged=tmp_path / "staged",
        staged_wal=wal,
        name=new.name,
        cluster=snapshots.initial_cluster((new,)),
        token="new",
        peer_url=new.peer_url,
        owner=f"{os.getuid()}:{os.getgid()} 700 ?",
        **client_values(member.client_url),
    )
    assert result.returncode == 0, result.stdout + result.stderr
    assert not (tmp_path / "staged/member/wal").exists()
    with snapshots.running(new, tmp_path / "staged", f"--wal-dir={wal}", tools=old):
        assert stream_snapshot(host, new).facts.hash_kv == open_snapshot(backup).facts.hash_kv


def test_old_etcd_confirms_a_replay(host: FakeHost, member: Member, old: Tools, tmp_path: Path) -> None:
    backup = snapshots.save(member, tmp_path / "backup.db", old)
    snapshots.put(member, "/registry/pods/later", b"only in the WAL")
    snapshots.compact(member, 90)
    expected = stream_snapshot(host, member).facts
    snapshots.put(member, "/registry/pods/unwanted", b"")
    replayed = tmp_path / "replayed.db"
    options = ("--wal", host.member / "wal", "--at", "113", "--etcd", old.etcd, "--to", replayed)
    result = orchestrator("replay", backup, *options)
    assert "replayed to the same HashKV" in " ".join(result.out.split()), result
    assert open_snapshot(replayed).facts.live_keys == expected.live_keys


def test_changes_are_read_from_the_wal(host: FakeHost, member: Member) -> None:
    key = "/registry/configmaps/shop/prices"
    snapshots.put(member, key, configmap_bytes("shop", "prices", UID, {"tea": "3"}))
    encoded = base64.b64encode(key.encode()).decode()
    unchanged = {"key": encoded, "target": "MOD", "mod_revision": "113"}  # as an API server deletes
    snapshots.call(member, "kv/txn", {"compare": [unchanged], "success": [{"request_delete_range": {"key": encoded}}]})
    snapshots.put(member, "/registry/pods/later", b"records that the deletion is committed")
    result = run_forked(("changes", "configmaps", "--deleted", "--all", "--wal", host.member / "wal"))
    assert "prices" in result.out, result
    assert "114" in result.out, result


def test_scheduled_backup_is_described_and_verified(host: FakeHost, member: Member, old: Tools, tmp_path: Path) -> None:
    snapshots.put(member, "/registry/namespaces/kube-system", object_bytes("v1", "Namespace", "", "kube-system", UID))
    backup = snapshots.save(member, tmp_path / "backup.db", old)
    version = etcd_version(old.etcd.parent)
    host.program("etcdctl", f'exec "{old.etcdctl}" "$@"')
    tool = RestoreTool(ToolLocation.HOST, str(host.programs / "etcdctl"), version)
    masters = builders.masters()
    config = replace(
        builders.etcd_of(masters["master-1"]),
        peer_url=member.peer_url,
        address=member.peer_address,
        client_url=member.client_url,
    )
    masters["master-1"] = builders.altered(masters["master-1"], config=config, tools=(tool,))
    assert run(host, script(host, backup, masters, verify_s=86400)) == 0
    metadata = read_metadata(host)
    assert (metadata.etcd_version, metadata.kube_system_uid, metadata.has_quorum) == (version, UID, True)
    run(host, host.root / "verify.sh")
    assert read_status(host, ".verify.last").split()[1:] == ["good"]


def test_rehearsal_refuses_by_name(member: Member, old: Tools, tmp_path: Path) -> None:
    backup = snapshots.save(member, tmp_path / "backup.db", old)
    result = run_forked(("rehearse", backup, "--etcd", old.etcd.parent))
    assert "too old to rehearse" in result.err, result

"""The volume query identifies the cluster by reading the kube-system namespace from a real etcd."""

import shutil
from pathlib import Path

from harness import snapshots
from harness.kubernetes_objects import object_bytes
from orchestrator.core.hosts.parse_member import parse_live_member
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.safeguard import safeguard_phase
from orchestrator.distros import KUBLR
from tests.integration.templates.host import FakeHost, volume_values
from tests.support import builders

UID = "6c1e7a52-0000-4f6b-9d0e-1b2c3d4e5f60"


def test_live_member_reports_kube_system_uid(host: FakeHost, tmp_path: Path) -> None:
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "data"):
        snapshots.call(member, "maintenance/status", {})  # waits for a leader
        values = volume_values(tmp_path / "data", tmp_path, member.peer_url, member.client_url)
        before = parse_live_member(host.facts("observe/volume.sh", **values))
        namespace = object_bytes("v1", "Namespace", "", "kube-system", UID)
        snapshots.put(member, "/registry/namespaces/kube-system", namespace)
        after = parse_live_member(host.facts("observe/volume.sh", **values))
        elsewhere = parse_live_member(host.facts("observe/volume.sh", **values | {"prefix": "/kubernetes.io"}))
    assert before and after and elsewhere
    assert (before.kube_system_uid, after.kube_system_uid, elsewhere.kube_system_uid) == (None, UID, None)


def test_query_requests_no_hash_and_detects_unused_database(host: FakeHost, tmp_path: Path) -> None:
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "data"):
        snapshots.put(member, "/registry/pods/a", b"x")
        shutil.copytree(tmp_path / "data/member/snap", tmp_path / "stale/member/snap")
        used, stale = (
            host.facts("observe/volume.sh", **volume_values(data, data / "member", member.peer_url, member.client_url))
            for data in (tmp_path / "data", tmp_path / "stale")
        )
    live = parse_live_member(used)
    assert live and (live.revision, "peer_hashkv" in used) == (2, False)
    assert ("database_unused" in used, "database_unused" in stale) == (False, True)


def test_database_is_not_reported_unused_if_member_dies_during_query(host: FakeHost, tmp_path: Path) -> None:
    (member,), data = snapshots.members("etcd0"), tmp_path / "data"
    with snapshots.start(member, data) as etcd:
        try:
            snapshots.put(member, "/registry/pods/a", b"x")
            kills_etcd_first = f'[ "$1" = -n ] && shift && kill -9 {etcd.pid} && exec {shutil.which("flock")} "$@"'
            host.program("flock", kills_etcd_first)
            values = volume_values(data, data / "member", member.peer_url, member.client_url)
            facts = host.facts("observe/volume.sh", **values)
            assert etcd.wait(10) == -9
        finally:
            etcd.kill()
    assert "database_unused" not in facts


def test_member_with_authentication_skips_safety_snapshot(host: FakeHost, tmp_path: Path) -> None:
    """Only etcd users may take a snapshot, so the run must not wait for one."""
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "data"):
        snapshots.call(member, "maintenance/status", {})
        for method in ("user/add", "role/add"):
            snapshots.call(member, f"auth/{method}", {"name": "root", "password": "throw-away"})
        snapshots.call(member, "auth/user/grant", {"user": "root", "role": "root"})
        snapshots.call(member, "auth/enable", {})
        live = parse_live_member(
            host.facts(
                "observe/volume.sh", **volume_values(tmp_path / "data", tmp_path, member.peer_url, member.client_url)
            )
        )
    assert live and live.requires_user and live.has_quorum and live.revision
    all_facts = {name: builders.altered(facts, live=live) for name, facts in builders.masters().items()}
    masters = build_masters(builders.inventory(), all_facts, builders.RUN)
    phase = safeguard_phase(masters, KUBLR)
    assert (phase.steps, phase.note) == ((), "no safety snapshot: etcd requires an authenticated user")

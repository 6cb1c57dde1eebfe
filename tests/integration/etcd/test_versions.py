"""The version compatibility rules match real etcd."""

import contextlib
from collections.abc import Iterator
from functools import cache
from itertools import combinations, product
from pathlib import Path

import pytest

from harness import snapshots
from harness.snapshots import VERSIONS, EtcdExitedError, Member, put, request, tools_of
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.etcd import versions
from orchestrator.etcd.ids import predict_ids
from orchestrator.etcd.members import parse_hash_kv, parse_members
from orchestrator.etcd.snapshot import SnapshotFacts

TOKEN = "versions"
DOWNGRADES = {"3.5.16": "3.4.0", "3.6.16": "3.5.0", "3.7.3": "3.6.0"}
EVERY_TOOL = [(VERSIONS[0], tool, server) for tool, server in product(VERSIONS, repeat=2)]
NEWER_SNAPSHOTS = [(written, server, server) for server, written in combinations(VERSIONS, 2)]
"""One rule relates the tool to the server and another the snapshot to the server, so pairs of versions suffice."""


@pytest.mark.parametrize(
    ("text", "parts"),
    [("v3.5.1", (3, 5, 1)), ("3.6.4-0", (3, 6, 4)), ("3.6.0-rc.0", (3, 6, 0)), ("3.7", (3, 7, 0)), ("latest", None)],
)
def test_version_is_split_into_parts(text: str, parts: tuple[int, int, int] | None) -> None:
    assert versions.split_version(text) == parts


@pytest.mark.parametrize(
    ("image", "version"),
    [
        ("registry.k8s.io/etcd:3.6.4-0", "3.6.4"),
        ("registry:5000/coreos/etcd:v3.5.16@sha256:3.4", "3.5.16"),
        ("registry:5000/etcd", ""),
        ("etcd@sha256:0123", ""),
        ("etcd:latest", ""),
    ],
)
def test_version_is_read_from_image_name(image: str, version: str) -> None:
    assert versions.image_version(image) == version


class SnapshotCache:
    """Creates one snapshot per etcd version and caches it."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self.of = cache(self._save)

    def _save(self, version: str, downgrade_to: str = "") -> Path:
        (member,) = snapshots.members("etcd0")
        tools, directory = tools_of(version), self._directory / f"{version}-{downgrade_to}"
        directory.mkdir()
        with snapshots.running(member, directory / "data", tools=tools):
            for number in range(30):
                put(member, f"/registry/pods/{number % 20}", b"x" * number)
            snapshots.delete(member, "/registry/pods/3")
            if downgrade_to:
                snapshots.wait_for_cluster_version(member)
                # etcd 3.5 responds with a timeout, although the request takes effect.
                request(
                    member.client_port,
                    "POST",
                    "/v3/maintenance/downgrade",
                    {"action": "ENABLE", "version": downgrade_to},
                )
            return snapshots.save(member, directory / "snapshot.db", tools)


@pytest.fixture(scope="module")
def saved(tmp_path_factory: pytest.TempPathFactory) -> SnapshotCache:
    return SnapshotCache(tmp_path_factory.mktemp("saved"))


@contextlib.contextmanager
def restored_member(snapshot: Path, directory: Path, tool: str, server: str) -> Iterator[Member]:
    """Restore a member with version ``tool`` and run it with ``server``. Raise EtcdExitedError if etcd exits."""
    (member,) = snapshots.members("etcd0")
    snapshots.restore(snapshot, member, directory / "data", TOKEN, tools=tools_of(tool))
    with snapshots.running(member, directory / "data", tools=tools_of(server)):
        yield member


def predicted_failure(facts: SnapshotFacts, tool: str, server: str) -> str:
    """Return why the rules expect the combination to fail, or "" if they expect it to work."""
    written = versions.newest_version(facts.cluster_version, facts.storage_version)
    downgrade_minor, server_minor = versions.minor_version(facts.downgrade_to or ""), versions.minor_version(server)
    tool_minor = versions.minor_version(tool)
    assert server_minor is not None
    assert tool_minor is not None
    reason = versions.startup_refusal(server_minor, written, downgrade_minor)
    return reason or ("" if versions.can_restore_for(tool_minor, server_minor) else "its members are the old ones")


def observed_failure(snapshot: Path, facts: SnapshotFacts, directory: Path, tool: str, server: str) -> str:
    """Return why the combination fails with real binaries, or "" if the member alone serves the snapshot's data."""
    try:
        with restored_member(snapshot, directory, tool, server) as member:
            (peer,) = parse_members(request(member.peer_port, "GET", "/members").body)
            if peer.id != predict_ids({"etcd0": (member.peer_url,)}, TOKEN).members["etcd0"]:
                return "its members are the old ones"
            assert parse_hash_kv(snapshots.hash_kv(member).body).hash_kv == facts.hash_kv
            put(member, "/registry/new", b"written")
            return ""
    except EtcdExitedError:
        return "it does not start"


@pytest.mark.full
@pytest.mark.parametrize(("written", "tool", "server"), [*EVERY_TOOL, *NEWER_SNAPSHOTS])
def test_rules_match_real_etcd(saved: SnapshotCache, tmp_path: Path, written: str, tool: str, server: str) -> None:
    snapshot = saved.of(written)
    facts = open_snapshot(snapshot).facts
    assert bool(predicted_failure(facts, tool, server)) == bool(
        observed_failure(snapshot, facts, tmp_path, tool, server)
    )


@pytest.mark.full
@pytest.mark.parametrize(("written", "server"), list(product(DOWNGRADES, VERSIONS)))
def test_rules_match_real_etcd_during_downgrade(
    saved: SnapshotCache, tmp_path: Path, written: str, server: str
) -> None:
    snapshot = saved.of(written, DOWNGRADES[written])
    facts = open_snapshot(snapshot).facts
    assert facts.downgrade_to == DOWNGRADES[written]
    tool = VERSIONS[-1]
    assert bool(predicted_failure(facts, tool, server)) == bool(
        observed_failure(snapshot, facts, tmp_path, tool, server)
    )

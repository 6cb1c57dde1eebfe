"""Which etcd serves which snapshot, restored by which tool: the rules, and real programs in every combination."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from functools import cache
from itertools import product
from pathlib import Path

import pytest

from orchestrator.adapters.snapshot_file import open_snapshot
from orchestrator.etcd import versions
from orchestrator.etcd.ids import predict_ids
from orchestrator.etcd.members import parse_hash_kv, parse_members
from orchestrator.etcd.snapshot import SnapshotFacts
from tests.support import snapshots
from tests.support.snapshots import VERSIONS, EtcdEndedError, Member, put, request, tools_of

pytestmark = pytest.mark.soak

TOKEN = "versions"
DOWNGRADES = {"3.5.16": "3.4.0", "3.6.16": "3.5.0", "3.7.3": "3.6.0"}


@pytest.mark.parametrize(
    ("text", "parts"),
    [("v3.5.1", (3, 5, 1)), ("3.6.4-0", (3, 6, 4)), ("3.6.0-rc.0", (3, 6, 0)), ("3.7", (3, 7, 0)), ("latest", None)],
)
def test_parts_of_a_version(text: str, parts: tuple[int, int, int] | None) -> None:
    assert versions.parts(text) == parts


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
def test_version_of_an_image(image: str, version: str) -> None:
    assert versions.of_image(image) == version


class Saved:
    """Snapshots of each version, made once."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self.of = cache(self._save)

    def _save(self, version: str, downgrade_to: str = "") -> Path:
        (member,) = snapshots.members("etcd0")
        tools, folder = tools_of(version), self._folder / f"{version}-{downgrade_to}"
        folder.mkdir()
        with snapshots.running(member, folder / "data", tools=tools):
            for number in range(30):
                put(member, f"/registry/pods/{number % 20}", b"x" * number)
            snapshots.delete(member, "/registry/pods/3")
            if downgrade_to:
                snapshots.wait_for_cluster_version(member)
                # etcd 3.5 answers that this timed out, although it is done
                request(
                    member.client_port,
                    "POST",
                    "/v3/maintenance/downgrade",
                    {"action": "ENABLE", "version": downgrade_to},
                )
            return snapshots.save(member, folder / "snapshot.db", tools)


@pytest.fixture(scope="module")
def saved(tmp_path_factory: pytest.TempPathFactory) -> Saved:
    return Saved(tmp_path_factory.mktemp("saved"))


@contextlib.contextmanager
def restored(snapshot: Path, folder: Path, tool: str, server: str) -> Iterator[Member]:
    """A member that ``tool`` restored, served by ``server``. Raises EtcdEndedError if that ends."""
    (member,) = snapshots.members("etcd0")
    snapshots.restore(snapshot, member, folder / "data", TOKEN, tools=tools_of(tool))
    with snapshots.running(member, folder / "data", tools=tools_of(server)):
        yield member


def foretold(facts: SnapshotFacts, tool: str, server: str) -> str:
    """What the rules say about that combination; empty if it works."""
    written = versions.written_by(facts.cluster_version, facts.storage_version)
    down, at = versions.minor(facts.downgrade_to or ""), versions.minor(server)
    made_by = versions.minor(tool)
    assert at is not None
    assert made_by is not None
    why = versions.why_not_started(at, written, down)
    return why or ("" if versions.restores_for(made_by, at) else "its members are the old ones")


def seen(snapshot: Path, facts: SnapshotFacts, folder: Path, tool: str, server: str) -> str:
    """What real programs do; empty if the member serves the snapshot's data as the only member of its cluster."""
    try:
        with restored(snapshot, folder, tool, server) as member:
            (one,) = parse_members(request(member.peer_port, "GET", "/members").body)
            if one.id != predict_ids({"etcd0": (member.peer_url,)}, TOKEN).members["etcd0"]:
                return "its members are the old ones"
            assert parse_hash_kv(snapshots.hash_kv(member).body).hash_kv == facts.hash_kv
            put(member, "/registry/new", b"written")
            return ""
    except EtcdEndedError:
        return "it does not start"


@pytest.mark.parametrize(("written", "tool", "server"), list(product(VERSIONS, repeat=3)))
def test_rules_are_true(saved: Saved, tmp_path: Path, written: str, tool: str, server: str) -> None:
    snapshot = saved.of(written)
    facts = open_snapshot(snapshot).facts
    assert bool(foretold(facts, tool, server)) == bool(seen(snapshot, facts, tmp_path, tool, server))


@pytest.mark.parametrize(("written", "server"), list(product(DOWNGRADES, VERSIONS)))
def test_rules_are_true_in_a_downgrade(saved: Saved, tmp_path: Path, written: str, server: str) -> None:
    snapshot = saved.of(written, DOWNGRADES[written])
    facts = open_snapshot(snapshot).facts
    assert facts.downgrade_to == DOWNGRADES[written]
    tool = VERSIONS[-1]
    assert bool(foretold(facts, tool, server)) == bool(seen(snapshot, facts, tmp_path, tool, server))

"""The copy of a snapshot: what the plan says of it, and that another laptop makes the same bytes."""

import hashlib
from unittest.mock import AsyncMock, Mock

import pytest

from harness.wal import base_buckets, snapshot_bytes
from orchestrator import __version__
from orchestrator.adapters.replay.files import write_parts
from orchestrator.app.runs import snapshot_copy
from orchestrator.app.runs.push_sources import PushSources
from orchestrator.app.runs.remake import remake_snapshot
from orchestrator.app.runs.snapshot_copy import write_copy
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import scan_snapshot
from orchestrator.core.model.applications import Protection, ProtectiveWrite, WriteKind
from orchestrator.core.model.plan import Push
from orchestrator.engine.stop import StopState
from orchestrator.errors import UsageError
from orchestrator.etcd.details import Bump
from tests.support import builders

OBJECTS = [
    (b"/registry/minions/old", b"{}"),
    (b"/registry/jobs/shop/pay", b"{}"),
    (b"/registry/pods/shop/pay-1", b"{}"),
]
WRITES = (
    ProtectiveWrite(kind=WriteKind.SUSPEND_JOB, name="shop/pay"),
    ProtectiveWrite(kind=WriteKind.REMOVE_POD, name="shop/pay-1"),
)
BUMP = 1_000_000_000


@pytest.fixture
def cluster():
    return Mock(stop=StopState(), inventory=builders.inventory(1), wait_for_silent=AsyncMock())


@pytest.fixture
async def session(cluster):
    session = Session.on(cluster)
    yield session
    await session.cleanup.aclose()


@pytest.fixture
def base(tmp_path):
    path = tmp_path / "base.db"
    write_parts(path, [snapshot_bytes(base_buckets(OBJECTS))])
    return path


@pytest.fixture
async def scan(cluster, base):
    return await scan_snapshot(cluster, base, frozenset())


def sha256_of(path):
    return hashlib.sha256(path.read_bytes()).hexdigest()


def bumped_plan(scan, copy, writes=()):
    bump = Bump(amount=BUMP, revision=copy.facts.revision, hash_kv=copy.facts.hash_kv)
    protection = Protection(base_sha256=scan.facts.sha256, writes=writes) if writes else None
    plan = builders.plan(snapshot=copy.facts, bump=bump)
    return plan.model_copy(update={"copied_from": scan.facts, "protection": protection, "tool_version": __version__})


async def test_derived_description_is_that_of_the_file(cluster, session, scan):
    carried = {
        b"/registry/minions/new": b"{}",
        b"/registry/persistentvolumes/disk": b'{"metadata": {"name": "disk"}, "spec": {"claimRef": {"name": "c"}}}',
    }
    writes = (
        *WRITES,
        ProtectiveWrite(kind=WriteKind.KEEP_NODE, name="new", is_from_live=True),
        ProtectiveWrite(kind=WriteKind.RESERVE_VOLUME, name="disk", is_from_live=True),
    )

    copy = await write_copy(session, scan, writes, scan.outlines.with_changes(carried), BUMP)

    read = await scan_snapshot(cluster, copy.path, frozenset())
    assert copy.facts == read.facts
    assert copy.contents == read.contents
    assert copy.facts.nodes == ("new", "old")


@pytest.mark.parametrize("writes", [(), WRITES])
async def test_copy_with_a_bump_is_made_again(session, scan, base, writes):
    copy = await write_copy(session, scan, writes, None, BUMP)

    again = await remake_snapshot(session, bumped_plan(scan, copy, writes), base, None)

    assert sha256_of(again) == copy.facts.sha256


async def test_copy_that_only_has_an_older_releases_bump_is_made_again(session, scan, base):
    sha256 = "26809a1491ae451eb4987d8c9c778b173bdf12bcc2d3b6a0bc7c6f45c2838596"  # as 0.12.0 wrote it
    plan = bumped_plan(scan, await write_copy(session, scan, (), None, BUMP))

    again = await remake_snapshot(session, plan.model_copy(update={"tool_version": "0.12.0"}), base, None)

    assert sha256_of(again) == sha256


async def test_resume_refuses_a_file_that_is_neither_the_copy_nor_its_original(cluster, session, scan, base):
    copy = await write_copy(session, scan, (), None, BUMP)
    base.write_bytes(snapshot_bytes(base_buckets(OBJECTS[:1])))
    sources = PushSources(cluster, bumped_plan(scan, copy), base, is_first_attempt=False)

    with pytest.raises(UsageError, match=f"is not this run's snapshot.*{scan.facts.sha256}"):
        await sources.open(Push(path="/state/snapshot.db", sha256=copy.facts.sha256))


async def test_full_disk_is_explained(session, scan, monkeypatch):
    monkeypatch.setattr(snapshot_copy, "write_parts", Mock(side_effect=OSError(28, "No space left on device")))

    with pytest.raises(UsageError, match=r"copy of the snapshot.*No space left on device.*TMPDIR"):
        await write_copy(session, scan, (), None, BUMP)

"""A replay from the `wal/` beside a backup, in each kind of location, and whether that replay is offered."""

import gzip
import hashlib
import time
from dataclasses import replace
from pathlib import Path

import pytest

from harness.s3 import serving_this_process
from harness.sshd import login_name
from harness.wal import (
    BASE_INDEX,
    START_S,
    ApiServer,
    MemoryScratch,
    base_buckets,
    base_snapshot,
    committed,
    deleted_shop,
    encode_segments,
    numbered,
    sample_object,
    segment_name,
    snapshot_bytes,
)
from orchestrator.app.replay.copies import find_copy_beside
from orchestrator.app.replay.copy_offer import offer_copy
from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.replay.copies import Caveat, describe_offer
from orchestrator.core.replay.pieces import SegmentContent
from orchestrator.core.replay.reading import WalSequence
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.sources import WalPlace, WalSource, archive_sources, list_segments
from orchestrator.core.settings.upgrade import Versions
from orchestrator.errors import RefusedError

DAY_S = 86400
BACKUP = "prod-20300131t140000z.db"


def in_name(offset_s):
    return time.strftime("%Y%m%dt%H%M%Sz", time.gmtime(START_S + offset_s))


def series(began_s):
    return f"000001-{in_name(began_s)}-{0:016x}"


def segment(server, **owner):
    return encode_segments(committed(numbered([b""] * BASE_INDEX + server.requests, 1)), **owner)[0]


def piece(server, began_s=-DAY_S, at_s=200, **owner):
    stored = gzip.compress(segment(server, **owner))
    name = f"000000-0-{len(stored)}-{in_name(at_s)}.gz"
    return {f"wal/pieces/{series(began_s)}/{segment_name().removesuffix('.wal')}/{name}": stored}


def copy_of(server):
    database = snapshot_bytes(base_buckets(server.values))
    return {BACKUP: database + hashlib.sha256(database).digest()} | piece(server)


def write(files):
    for name, content in files.items():
        Path("copy", name).parent.mkdir(parents=True, exist_ok=True)
        Path("copy", name).write_bytes(content)
    return str(Path("copy").absolute())


@pytest.fixture(autouse=True)
def _home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)


async def replayed(place, at="end", wal=()):
    async with Session.for_files(None, quiet=True) as session:
        return (await load_snapshot(SnapshotRequest.parse(f"{place}/{BACKUP}", None, at, wal), session)).replay


async def test_store_gives_only_what_is_replayed():
    old = piece(ApiServer(), began_s=-90 * DAY_S, at_s=-60 * DAY_S, member=7)
    with serving_this_process() as s3:
        s3.objects = {f"prod/{name}": content for name, content in (copy_of(deleted_shop()) | old).items()}
        assert (await replayed("s3://b/prod")).revision == 16
        assert f"prod/{min(old)}" not in s3.requests
        assert (await replayed("s3://b/prod", "before:namespace/shop")).revision == 10
        for named in ("s3://b/prod/", "s3://b/prod/wal"):
            replay = await replayed("s3://b/prod", "7", [named])
            assert replay.revision == 7
            assert replay.wal_directories == (named,)


async def test_empty_piece_in_a_store_is_a_gap_and_no_lost_connection():
    server = deleted_shop()
    (empty,) = piece(server, began_s=100, at_s=300, member=2)
    with serving_this_process() as s3:
        s3.objects = {f"prod/{name}": content for name, content in (copy_of(server) | {empty: b""}).items()}
        assert (await replayed("s3://b/prod", "7")).revision == 7


async def test_wal_is_found_beside_a_backup_in_the_current_directory(monkeypatch):
    monkeypatch.chdir(write(copy_of(deleted_shop())))
    async with Session.for_files(None, quiet=True) as session:
        assert (await load_snapshot(SnapshotRequest.parse(BACKUP, None, "end"), session)).replay.revision == 16


async def test_wal_is_found_over_sftp(sshd):
    Path(".ssh").mkdir()
    Path(".ssh/config").write_text(f"IdentityFile {sshd.key}\nUserKnownHostsFile {sshd.known_hosts}\n")
    place = f"sftp://{login_name()}@127.0.0.1:{sshd.port}{write(copy_of(deleted_shop()))}"
    assert (await replayed(place)).revision == 16


async def test_wal_that_others_can_write_must_be_named(capsys):
    place = write(copy_of(deleted_shop()))
    assert (await replayed(place)).revision == 16
    next(Path("copy").rglob("*.gz")).chmod(0o666)
    async with Session.for_files(None, quiet=True) as session:
        backup = await load_snapshot(SnapshotRequest.parse(f"{place}/{BACKUP}", None), session)
        assert await find_copy_beside(backup, session) is None
    assert "another user could have written it" in " ".join(capsys.readouterr().err.split())
    assert (await replayed(place, wal=[place])).revision == 16


async def test_copy_from_before_the_backup_is_not_called_foreign():
    files = {BACKUP: copy_of(deleted_shop())[BACKUP]} | piece(ApiServer(), at_s=-60, member=7)
    with pytest.raises(RefusedError, match="has nothing newer than"):
        await replayed(write(files))


async def offered(files):
    async with Session.for_files(None, quiet=True) as session:
        backup = await load_snapshot(SnapshotRequest.parse(f"{write(files)}/{BACKUP}", None), session)
        wal = WalAccess((), session.reporter).with_copy(await find_copy_beside(backup, session))
        return await offer_copy(backup, Versions(("1.34.3",)), (), wal, 60)


@pytest.mark.parametrize(
    ("other", "caveat"),
    [
        ({}, None),
        (piece(deleted_shop(), began_s=100, at_s=300, member=2), None),
        (piece(ApiServer(), began_s=-2 * DAY_S, at_s=-60, member=7), None),
        (piece(ApiServer(), began_s=900, at_s=1000, member=7), Caveat.LATER_HISTORY),
        (piece(ApiServer(), began_s=-2 * DAY_S, at_s=1000, member=7), Caveat.LATER_HISTORY),
    ],
    ids=["alone", "master that joined", "before a restore", "after a restore", "after a rollback"],
)
async def test_replay_is_advised_unless_the_cluster_has_moved_on(other, caveat):
    offer = await offered(copy_of(deleted_shop()) | other)
    assert (offer.at, offer.until_s, offer.caveat) == ("end", START_S + 182, caveat)


@pytest.mark.parametrize(("version", "caveat"), [(b"1.34.3", None), (b"1.35.0", Caveat.UPGRADE)])
async def test_replay_of_an_upgrade_is_not_advised(version, caveat):
    server = deleted_shop()
    pod = sample_object("pods/kube-system/api", b"config.mirror\n registry.k8s.io/kube-apiserver:v" + version)
    server.write("pods/kube-system/api", pod)
    assert (await offered(copy_of(server))).caveat is caveat


@pytest.mark.parametrize(("at_s", "writes"), [(200, "the writes until 2030-01-31T14:03:20Z"), (-60, "later writes")])
async def test_unread_copy_promises_nothing(monkeypatch, at_s, writes):
    async def time_out(*_):
        raise TimeoutError

    monkeypatch.setattr("orchestrator.app.replay.copy_offer.try_replay", time_out)
    offer = await offered({BACKUP: copy_of(deleted_shop())[BACKUP]} | piece(deleted_shop(), at_s=at_s))
    assert offer.advised_at == "end"
    assert describe_offer(offer) == f"the copy's WAL was not read, but may add {writes}, and with them any upgrade"


@pytest.mark.parametrize("is_found", [True, False])
def test_unreadable_copy_does_not_devalue_a_masters_wal(is_found):
    server = deleted_shop()
    live = WalSource("master-1", "/wal", WalPlace.LIVE, list_segments([segment_name()]), written_s=int(START_S))
    (copy,) = archive_sources("", "s3://b/wal", [name.removeprefix("wal/") for name in piece(server)])
    sequence = WalSequence(
        [live, replace(copy, is_found=is_found)], Replay(base_snapshot(server.values), MemoryScratch())
    )
    assert sequence.next_segment()[0] == live
    sequence.feed(SegmentContent(memoryview(segment(server))))
    assert sequence.next_segment()[0].directory == copy.directory
    sequence.fail("access denied")
    assert sequence.next_segment() is None
    assert bool(sequence.stop_reason) is not is_found
    assert "access denied" in sequence.end_note

"""`changes` and `recover` read the WAL from before a restore, after a rollback has copied that data."""

from base64 import b64encode
from hashlib import sha256
from unittest.mock import AsyncMock

import pytest

from harness import wal
from orchestrator.app.objects.change_log import LogRequest
from orchestrator.app.objects.changes import ChangesRequest, find_changes
from orchestrator.app.objects.loading import load_objects
from orchestrator.app.objects.recovery_source import RecoveryRequest
from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.replay.without_backup import HistoryRequest
from orchestrator.app.snapshots import parse_at
from orchestrator.core.changes.changes import ChangeFilter
from orchestrator.etcd.history import revision_key
from tests.sim.commands.site import simulate
from tests.sim.host import VOLUME
from tests.sim.probes import PROBES
from tests.support.facts_text import facts_text

PRICES = "configmaps/shop/prices"
SETTINGS = "configmaps/shop/settings"
OLD_REVISIONS = 400
LIVE_S = 2000


def renew(server, start_s, count):
    for number in range(count):
        server.renew(start_s + 2 * number)


def old_history(last_revision):
    """`prices` is deleted 20 s after the start."""
    server = wal.ApiServer()
    server.revision = last_revision - 204
    renew(server, 0, 5)
    server.save(SETTINGS, b"old")
    server.save(PRICES, b"cheap")
    renew(server, 10, 6)
    server.delete(PRICES)
    renew(server, 22, last_revision - server.revision)
    return server


def add_live_history(server, resumed_revision):
    server.requests = []
    server.revision = resumed_revision
    renew(server, LIVE_S, 400)
    server.save(SETTINGS, b"new")
    renew(server, LIVE_S + 800, 3)


def as_segment(requests, cluster):
    (segment,) = wal.encode_segments(wal.committed(wal.numbered(requests, 1)), cluster=cluster)
    return segment


def serve_wals(site, segments):
    """``segments`` has the only segment of each directory."""
    facts = {}
    for number, (directory, segment) in enumerate(segments.items()):
        kind = "KEPT" if ".kr-" in directory else "LIVE"
        facts[f"wal_directory_{number}"] = f"{kind} 1000 {directory}"
        facts[f"wal_files_{number}"] = wal.segment_name()
        facts[f"wal_head_{number}"] = facts[f"wal_tail_{number}"] = b64encode(segment).decode()

    async def list_wals(world, host, call):
        call.print_line(facts_text(facts))
        return 0

    async def fetch(self, source, segment, head_bytes=None):
        return memoryview(segments[source.directory])

    site.patch.setitem(PROBES, "observe/wal.sh", list_wals)
    for script in ("observe/timer.sh", "observe/backups.sh"):
        site.patch.setitem(PROBES, script, AsyncMock(return_value=0))
    site.patch.setattr(WalAccess, "fetch_once", fetch)


def serve_present(site, revision):
    """The members' history is compacted, and has none of the objects."""
    key = b"/registry/namespaces/shop"
    version = wal.KeyVersion(key, 2, revision, 1, wal.sample_object("namespaces/shop"))
    meta = [(b"finishedCompactRev", revision_key(revision)), (b"scheduledCompactRev", revision_key(revision))]
    body = wal.snapshot_bytes(wal.base_buckets(key=[(revision_key(revision), version.encode())], meta=meta))

    async def take_snapshot(cluster, facts, spool, name, run):
        spool.part_path(name).write_bytes(body + sha256(body).digest())

    site.patch.setattr("orchestrator.app.replay.without_backup.take_snapshot", take_snapshot)


async def roll_back(site, *, lost_old=0, purged_live=0):
    """The old WAL lacks its ``lost_old`` last writes, and the live one its ``purged_live`` first writes."""
    await site.back_up()
    for number in range(OLD_REVISIONS):
        site.store.write({b"/registry/counter": b"%d" % number})
    restore = (await site.restore()).plan
    rollback = (await site.undo()).plan
    assert rollback.is_edited_rollback
    server = old_history(rollback.original_snapshot.revision)
    old = server.requests[: len(server.requests) - lost_old]
    add_live_history(server, rollback.restored.revision)
    abandoned = wal.ApiServer()
    renew(abandoned, 1000, 3)
    abandoned.delete(SETTINGS)
    segments = {
        f"{VOLUME}/member/wal": as_segment(server.requests[purged_live:], 3),
        f"{VOLUME}.kr-{restore.run}/wal": as_segment(old, 1),
        f"{VOLUME}.kr-{rollback.run}/wal": as_segment(abandoned.requests, 2),
    }
    serve_wals(site, segments)
    serve_present(site, server.revision)
    return restore


async def list_changes(site, **wanted):
    request = ChangesRequest(LogRequest(), ChangeFilter(**wanted), as_json=True)
    return (await site._run(find_changes, request)).changes


def verbs(document):
    return [f"{change.name} {change.verb}" for change in document.changes]


def test_changes_and_recover_reach_the_time_before_the_restore():
    async def story(site):
        restore = await roll_back(site)
        whole = await list_changes(site)
        assert verbs(whole) == ["settings created", "prices created", "prices deleted", "settings updated"]
        assert restore.run not in "".join(whole.notes)

        recent = await list_changes(site, since_s=wal.START_S + LIVE_S + 790)
        assert [(field.old, field.new) for field in recent.actions[0].changes[0].fields] == [("old", "new")]
        assert recent.first_revision == whole.first_revision

        deleted = whole.changes[2]
        for point in (f"before:configmap/{deleted.name}", str(deleted.revision - 1), "2030-01-31T14:00:15Z"):
            request = HistoryRequest([parse_at(point, ["shop"])])

            async def read(request, session):
                loaded = await load_objects(request, RecoveryRequest(), None, session)
                return loaded.snapshot.path.read_bytes()

            assert b"cheap" in await site._run(read, request)

    simulate(story)


@pytest.mark.parametrize("damage", [{"lost_old": 150}, {"purged_live": 150}], ids=str)
def test_histories_with_missing_writes_between_them_are_not_joined(damage):
    async def story(site):
        restore = await roll_back(site, **damage)
        document = await list_changes(site)
        assert verbs(document) == ["settings updated"]
        assert f"the writes before run {restore.run} were not read" in "".join(document.notes)

    simulate(story)

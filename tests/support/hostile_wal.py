"""Do everything that the product does with a WAL, for the fuzzer and the property tests. Only a refusal may result."""

from contextlib import suppress

from harness.wal import (
    BASE_INDEX,
    MemoryScratch,
    alarm,
    base_snapshot,
    committed,
    compact,
    deleted_shop,
    encode_segments,
    grant,
    numbered,
    open_buckets,
    put,
    read_copies,
    revoke,
    segment_name,
)
from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.core.changes.actions import ActionFinder
from orchestrator.core.changes.changes import ChangeFilter, list_changes
from orchestrator.core.changes.edits import ObjectReader, find_edits
from orchestrator.core.changes.inference import WriteInference
from orchestrator.core.replay.point import AtEnd, BeforeDeletion
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.state import locate, snapshot_buckets
from orchestrator.core.report.changes.writes import change_rows, changes_document, reach_lines
from orchestrator.errors import OrchestratorError, render_nothing
from orchestrator.etcd.wal import WalError
from orchestrator.etcd.wal_search import search_entries

BASE = base_snapshot(deleted_shop().values)
REQUESTS = [*deleted_shop().requests, grant(7), put(b"k", b"v", 7), revoke(7), compact(9), alarm(1), put(b"k", b"w")]


def segment_of(requests):
    """Return a segment with valid checksums that continues ``BASE`` with these requests."""
    return encode_segments(committed(numbered([b"", *requests], BASE_INDEX)))[0]


def use_segment(segment):
    copies = {"wal": {segment_name(): segment}}
    replay = Replay(BASE, MemoryScratch())
    read_copies(replay, copies)
    for point in (AtEnd(), BeforeDeletion("namespace", "shop")):
        with suppress(OrchestratorError):
            position = locate(replay, point, b"/registry/", "")
            assert open_buckets(snapshot_buckets(replay, position)).facts.revision == position.revision
    inference = WriteInference(MemoryScratch(), lambda _: True, 0, 3, allows_gaps=True)
    read_copies(inference, copies)
    log = inference.finish()
    document = changes_document(list_changes(log.writes(), b"/registry/", ChangeFilter()), log, (), (), render_nothing)
    change_rows(document)
    reach_lines(document)
    ActionFinder().add_all(find_edits(log.writes(), b"/registry/", ObjectReader(read_schema()), {}))
    with suppress(WalError):
        list(search_entries(memoryview(segment), lambda key: b"shop" in key))

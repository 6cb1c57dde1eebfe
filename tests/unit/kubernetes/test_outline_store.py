"""A store that was read from a member's database, which must not keep that file."""

import gc
import weakref

from harness.wal import base_buckets, snapshot_bytes
from orchestrator.adapters.stores.snapshot_file import open_database, release_mapped_pages
from orchestrator.kubernetes.outline_store import index_outlines


def read(path, values):
    pairs = [(f"/registry/configmaps/{name}".encode(), value) for name, value in values.items()]
    path.write_bytes(snapshot_bytes(base_buckets(pairs)))
    keys = open_database(path).keys
    return index_outlines(keys, b"/registry/"), weakref.ref(keys.buffer.obj)


def test_store_without_its_file_has_the_same_values(tmp_path):
    snapshot, _ = read(tmp_path / "snapshot", {"a/same": b"1", "a/changed": b"2", "a/deleted": b"3"})
    values = {"a/changed": b"4", "a/created": b"5", "a/same": b"1"}
    mapped, file = read(tmp_path / "live", values)
    assert not mapped.has_same_value(snapshot, "ConfigMap", "a/changed")

    live = mapped.without_file(snapshot, release_mapped_pages).with_changes({})
    del mapped
    gc.collect()

    assert file() is None
    assert {name: live.value("ConfigMap", name) for name in live.names("ConfigMap")} == values
    assert [name for name in (*values, "a/deleted") if live.has_same_value(snapshot, "ConfigMap", name)] == ["a/same"]
    assert not live.has_base_of(snapshot)

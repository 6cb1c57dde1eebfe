"""Add one transaction to a snapshot, as etcd would have stored it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import chain

from orchestrator.etcd import keyspace
from orchestrator.etcd.bbolt_writer import Pair
from orchestrator.etcd.history import KeyVersion, decode_version, revision_key
from orchestrator.etcd.snapshot import ParsedSnapshot


def amended_buckets(base: ParsedSnapshot, values: Mapping[bytes, bytes | None]) -> dict[bytes, Iterable[Pair]]:
    """Return the snapshot's buckets after a transaction that writes these values. None deletes a key.

    Unlike a request to etcd, this also works during an alarm.
    """
    buckets: dict[bytes, Iterable[Pair]] = {name: base.database.entries(name) for name in base.database.buckets}
    buckets[keyspace.BUCKET] = chain(buckets[keyspace.BUCKET], _new_entries(base, values))
    return buckets


def _new_entries(base: ParsedSnapshot, values: Mapping[bytes, bytes | None]) -> Iterator[Pair]:
    revision = base.facts.revision + 1
    old_versions = {key: KeyVersion(key, create_revision=revision) for key in values}
    for start, end in base.keys.live_offsets():
        entry = base.keys.buffer[start:end]
        key = keyspace.user_key(entry[keyspace.REVISION_BYTES :])
        if key in values:
            old_versions[key] = decode_version(entry)
    for number, (key, value) in enumerate(values.items()):
        if value is None:
            yield revision_key(revision, number, is_deletion=True), KeyVersion(key).encode()
        else:
            old = old_versions[key]
            new = old._replace(mod_revision=revision, version=old.version + 1, value=value)
            yield revision_key(revision, number), new.encode()

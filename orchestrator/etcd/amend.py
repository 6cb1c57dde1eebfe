"""Add one transaction to a snapshot, as etcd would have stored it. Unlike a request, this works during an alarm.

The transaction may also carry a revision bump. It then has the raised revision, it begins with an entry without key or
value, and the revision before it is marked as compacted, in `scheduledCompactRev` and `finishedCompactRev`. That
differs from `etcdutl --bump-revision --mark-compacted` in two ways:

- The compacted revision is one below the newest. etcd 3.4 refuses to hash a compacted revision, which verification
  needs even if the API servers have already written.
- The compaction is marked as finished, although the older entries are still there. Clients cannot read them, HashKV
  skips them, and the next compaction removes them. An unfinished compaction would run at the start, and can deadlock
  an old follower that receives a snapshot meanwhile (etcd issues 10079 and 11817).
"""

from array import array
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from orchestrator.etcd import bbolt, keyspace
from orchestrator.etcd.bbolt_writer import DatabaseWriter
from orchestrator.etcd.history import KeyVersion, decode_version, revision_key
from orchestrator.etcd.snapshot import ParsedSnapshot, read_facts

_META = b"meta"
_COMPACTION_KEYS = (b"scheduledCompactRev", b"finishedCompactRev")


@dataclass(frozen=True, slots=True)
class Amendment:
    """One transaction on top of ``base``.

    Attributes:
        entries: The new entries of the bucket ``key``.
        superseded: The ordinal of each live entry that the transaction overwrites or deletes, by user key.
        compacted_revision: The revision that a bump marks as compacted.
    """

    base: ParsedSnapshot
    entries: Sequence[tuple[bytes, bytes]]
    superseded: Mapping[bytes, int]
    compacted_revision: int | None

    def file_parts(self, transaction: int) -> tuple[bytes | memoryview, ...]:
        """Return the new database: new meta pages, the base's other pages as they are, and the pages that are added."""
        database = self.base.database
        meta = database.meta
        added: list[bytes] = []
        writer = DatabaseWriter(added.append, meta.page_size, meta.pages)
        for bucket in database.buckets.values():
            writer.keep_bucket(bucket)
        writer.extend_bucket(database, keyspace.BUCKET, self.entries)
        if self.compacted_revision is not None:
            values = {bytes(key): bytes(value) for key, value in database.entries(_META)}
            values |= dict.fromkeys(_COMPACTION_KEYS, revision_key(self.compacted_revision))
            writer.add_bucket(_META, sorted(values.items()))
        meta_pages = writer.finish(transaction)
        return meta_pages, database.buffer[len(meta_pages) : meta.size_bytes], *added

    def parse(self, body: memoryview) -> ParsedSnapshot:
        """Return what `read_body` would for the joined ``file_parts``, but read only the added pages."""
        database = bbolt.Database(body)
        first_page = self.base.database.meta.pages
        offsets: list[tuple[int, int]] = []
        leaves = array("Q")
        for page in database.leaves(keyspace.BUCKET, from_page=first_page):
            for _, start, middle, end in bbolt.leaf_offsets(page):
                if keyspace.main_revision(page.view[start:middle]) > self.base.facts.revision:
                    offsets.append((page.offset + start, page.offset + end))
            leaves.append(len(offsets))
        keys = keyspace.extend_keyspace(self.base.keys, body, offsets, leaves, self.superseded)
        return ParsedSnapshot(read_facts(database, keys), database, keys)


def amend(base: ParsedSnapshot, values: Mapping[bytes, bytes | None], bump: int = 0) -> Amendment:
    """Return the transaction that writes these values, and raises the revision by ``bump``. None deletes a key."""
    revision = base.facts.revision + (bump or 1)
    changes = {b"": b"", **values} if bump else values
    superseded = keyspace.find_live(base.keys, changes.keys())
    entries = []
    for number, (key, value) in enumerate(changes.items()):
        if value is None:
            entries.append((revision_key(revision, number, is_deletion=True), KeyVersion(key).encode()))
        elif not key:
            entries.append((revision_key(revision, number), b""))
        else:
            old = KeyVersion(key, create_revision=revision)
            if key in superseded:
                old = decode_version(base.keys.entry(superseded[key]))
            new = old._replace(mod_revision=revision, version=old.version + 1, value=value)
            entries.append((revision_key(revision, number), new.encode()))
    return Amendment(base, entries, superseded, revision - 1 if bump else None)

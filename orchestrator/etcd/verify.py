"""Verify a snapshot file, count its faults, and report where the first ones are.

`read_snapshot` refuses a file at the first fault. This module reads every reachable page, records and skips damage,
and counts what is still readable. An operator with no other backup to fall back on needs that information.

Source: bbolt v1.4.3 tx_check.go (what its own check examines), node.go (rebalance); etcd v3.6.14
server/storage/mvcc/revision.go.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from enum import Enum

from pydantic import computed_field

from orchestrator.etcd import bbolt, keyspace, live
from orchestrator.etcd.bbolt import Bucket, CorruptError, MetaPage, Page, read_metas
from orchestrator.etcd.snapshot import FileDigest, SnapshotError, body_bytes, check_size, hash_file, read_body
from orchestrator.frozen import Frozen

MAX_DESCRIBED = 20
"""The number of faults that are described; the others are only counted."""
_LARGEST_KEY = b"\xff" * 64
_STEP_BYTES = 4 << 20


class Trailer(Enum):
    """The state of the sha256 at the file's end."""

    MATCHES = "fits"
    ALTERED = "altered"  # the sha256 does not match the bytes before it
    MISSING = "missing"


class Verification(Frozen):
    """The result of verifying a snapshot.

    Attributes:
        pages: The number of pages in the database, or 0 if there is no valid meta page.
        page_size_bytes: The size of a page, or None if there is no valid meta page.
        pages_read: The number of pages that are reachable from the root. The others are free or lost.
        damages: Descriptions of the first faults; ``damage_count`` counts all of them.
        readable_entries: The number of key revisions that can be read.
        readable_revision: The newest of those revisions.
    """

    size_bytes: int
    sha256: str
    trailer: Trailer
    page_size_bytes: int | None
    pages: int
    pages_read: int
    damages: tuple[str, ...]
    damage_count: int
    readable_entries: int
    readable_revision: int

    @computed_field  # type: ignore[prop-decorator]
    @property
    def is_sound(self) -> bool:
        """Whether no damage was found. A copied `member/snap/db` can pass, but has no sha256 to verify its contents."""
        return not self.damage_count

    @computed_field  # type: ignore[prop-decorator]
    @property
    def is_whole(self) -> bool:
        """Whether every page is valid and the sha256 matches."""
        return self.is_sound and self.trailer is Trailer.MATCHES


class _ProgressThrottle:
    """Reports progress in bytes, at most once every few megabytes."""

    def __init__(self, report: keyspace.ReportBytes | None) -> None:
        self._report, self._reported = report, 0

    def __call__(self, done_bytes: int) -> None:
        if self._report and done_bytes - self._reported >= _STEP_BYTES:
            self._reported = done_bytes
            self._report(done_bytes)


@dataclass(slots=True)
class _Damages:
    described: list[str] = field(default_factory=list)
    count: int = 0

    def add(self, what: object) -> None:
        self.count += 1
        if len(self.described) < MAX_DESCRIBED:
            self.described.append(str(what))


@dataclass(slots=True)
class _Walk:
    """One pass over all pages.

    Attributes:
        valid_keys: The keyspace, or None if `_read_strictly` could not read it without error. If it is set,
            this pass checks only the B+tree pages that hold the entries.
        hashed_bytes: The progress that the hashing pass has already reported. This pass adds to it.
        entered: One byte per page, set once the page has been visited.
        entries: The number of readable key revisions so far.
        revision: The newest of those revisions.
    """

    valid_keys: keyspace.Keyspace | None
    pages: bbolt.PageReader
    damages: _Damages
    progress: _ProgressThrottle
    hashed_bytes: int
    entered: bytearray = field(init=False)
    entries: int = 0
    revision: int = 0
    _read: int = 0

    def __post_init__(self) -> None:
        self.entered = bytearray(self.pages.count)

    def buckets(self, root: int) -> dict[bytes, Bucket]:
        """Return the top-level buckets that can be read."""
        buckets: dict[bytes, Bucket] = {}
        for page, low, high in self.leaves(Bucket(b"", root, memoryview(b""))):
            self.check_order(page, low, high, b"")
            try:
                for bucket in bbolt.top_level_buckets(page):
                    buckets[bucket.name] = bucket
            except CorruptError as error:
                self.damages.add(f"the root bucket: {error}")
        return buckets

    def read(self, bucket: Bucket) -> None:
        """Read every leaf of a bucket. If it is etcd's `key` bucket, also decode the revisions."""
        last, valid_keys = b"", self.valid_keys if bucket.name == keyspace.BUCKET else None
        for page, low, high in self.leaves(bucket):
            if valid_keys and page.elements:
                if low <= bbolt.leaf_key(page, 0) and bbolt.leaf_key(page, page.elements - 1) <= high:
                    continue
            elif bucket.name == keyspace.BUCKET:
                self._revisions(page)
            last = self.check_order(page, low, high, last)
        if valid_keys:
            self.entries, self.revision = valid_keys.entries, valid_keys.last_revision

    def leaves(self, bucket: Bucket) -> Iterator[tuple[Page, bytes, bytes]]:
        """Yield leaf pages from left to right, each with the lowest and highest key that its parent pages allow."""
        if bucket.root == 0:
            try:
                yield bbolt.inline_page(bucket), b"", _LARGEST_KEY
            except CorruptError as error:
                self.damages.add(error)
            return
        pending = [(bucket.root, 0, b"", _LARGEST_KEY)]
        while pending:
            page_id, depth, low, high = pending.pop()
            try:
                page = self.pages.visit(page_id, self.entered)
                self._read += len(page.view)
                self.progress(self.hashed_bytes + self._read)
                if page.is_leaf:
                    if depth and not page.elements:
                        raise page.corruption_error("an empty leaf: bbolt removes these")
                    yield page, low, high
                else:
                    pending.extend(reversed(list(_children_with_bounds(page, depth, low, high))))
            except CorruptError as error:
                self.damages.add(_in_bucket(bucket, error))

    def check_order(self, page: Page, low: bytes, high: bytes, last: bytes) -> bytes:
        """Check that the page's keys ascend and lie between ``low`` and ``high``. Return the page's last key.

        ``last`` is the last key of the previous page in the same bucket.
        """
        try:
            for _, key, _ in bbolt.leaf_elements(page):
                current = bytes(key[: len(_LARGEST_KEY)])
                if not max(low, last) <= current <= high or (current == last and len(key) < len(_LARGEST_KEY)):
                    raise page.corruption_error(f"key {current.hex()} is out of order")
                last = current
        except CorruptError as error:
            self.damages.add(error)
        return last

    def _revisions(self, page: Page) -> None:
        """Count the readable revisions on a leaf of the bucket ``key``, and record the first fault."""
        try:
            for _, key, value in bbolt.leaf_elements(page):
                revision = keyspace.read_revision(key)
                keyspace.user_key(value)
                live.read_value(value)
                self.entries += 1
                self.revision = max(self.revision, keyspace.main_revision(revision))
        except CorruptError as error:
            self.damages.add(error)


def verify(
    buffer: memoryview, report: keyspace.ReportBytes | None = None, get_digest: Callable[[], FileDigest] | None = None
) -> Verification:
    """Hash the file and check every page. This never raises an error, whatever the file contains.

    ``buffer`` should be a read-only ``mmap``. ``report`` receives the number of bytes read so far. That number
    approaches twice the file's size, because one pass hashes the file and a second pass checks its pages.

    A caller that hashes the file in parallel passes ``get_digest``, which returns the digest. That caller must report
    the progress of the hashing pass itself.
    """
    progress, damages, body = _ProgressThrottle(report), _Damages(), buffer[: body_bytes(len(buffer))]
    strict = _read_strictly(body)
    file = get_digest() if get_digest else hash_file(buffer, progress)
    try:
        check_size(buffer)
    except SnapshotError as error:
        damages.add(error.message)
    if file.hashed and not file.intact:
        damages.add("the file does not match the sha256 at its end: it was altered after it was saved")
    walk = _walk(body, strict, damages, progress, hashed=file.hashed)
    return Verification(
        size_bytes=len(buffer),
        sha256=file.sha256,
        trailer=Trailer.MISSING if not file.hashed else Trailer.MATCHES if file.intact else Trailer.ALTERED,
        page_size_bytes=walk.pages.page_size if walk else None,
        pages=walk.pages.count if walk else 0,
        pages_read=2 + sum(walk.entered) if walk else 0,
        damages=tuple(damages.described),
        damage_count=damages.count,
        readable_entries=walk.entries if walk else 0,
        readable_revision=walk.revision if walk else 0,
    )


def _read_strictly(body: memoryview) -> keyspace.Keyspace | CorruptError | SnapshotError:
    """Parse the file as `read_snapshot` does, then check every value. Return the keyspace, or the first error."""
    try:
        keys = read_body(body).keys
        live.check_values(keys)
    except (CorruptError, SnapshotError) as error:
        return error
    return keys


def _walk(
    body: memoryview,
    strict: keyspace.Keyspace | CorruptError | SnapshotError,
    damages: _Damages,
    progress: _ProgressThrottle,
    *,
    hashed: bool,
) -> _Walk | None:
    """Read all reachable pages. Return None if the file has no valid meta page."""
    metas = read_metas(body)
    valid = [meta for meta in metas if meta]
    if not valid:
        return None  # `check_size` has reported this
    meta = max(valid, key=lambda meta: meta.transaction)
    for number, candidate in enumerate(metas):
        if candidate is None:
            damages.add(f"meta page {number} at byte {number * meta.page_size}: invalid meta page, or wrong checksum")
    if hashed and len(body) > meta.size_bytes:
        damages.add(f"{len(body) - meta.size_bytes} bytes after the last page: a snapshot has none")
    count = min(meta.pages, len(body) // meta.page_size)
    valid_keys = strict if isinstance(strict, keyspace.Keyspace) else None
    walk = _Walk(valid_keys, bbolt.PageReader(body, meta.page_size, count), damages, progress, len(body))
    for bucket in walk.buckets(meta.root).values():
        walk.read(bucket)
    if not damages.count:
        _check_free(walk, meta, damages)
    if not damages.count and not valid_keys:
        damages.add(strict)
    return walk


def _check_free(walk: _Walk, meta: MetaPage, damages: _Damages) -> None:
    """Check that each page is either in use or free, if the file has a freelist. etcd's own files have none."""
    if meta.freelist is None:
        return
    try:
        page = walk.pages.visit(meta.freelist, walk.entered)
        free = set(bbolt.read_freelist(page))
    except CorruptError as error:
        damages.add(f"the list of free pages: {error}")
        return
    for page_id in range(2, walk.pages.count):
        if bool(walk.entered[page_id]) is (page_id in free):
            state = "both in use and free" if page_id in free else "neither in use nor free"
            damages.add(f"page {page_id} at byte {page_id * walk.pages.page_size}: {state}")


def _children_with_bounds(page: Page, depth: int, low: bytes, high: bytes) -> Iterator[tuple[int, int, bytes, bytes]]:
    """Yield (page id, depth, low, high) of each child: its keys range from its own first key up to the next child's."""
    children = [(bytes(key[: len(_LARGEST_KEY)]), child) for key, child in bbolt.branch_elements(page, depth)]
    keys = [key for key, _ in children]
    if keys != sorted(keys) or (keys and not low <= keys[0] <= keys[-1] <= high):
        raise page.corruption_error("its children are out of order")
    for (key, child), following in zip(children, [*keys[1:], high], strict=True):
        yield child, depth + 1, key, following


def _in_bucket(bucket: Bucket, error: CorruptError) -> str:
    return f"bucket {bucket.name.decode('ascii', 'replace') or 'root'}: {error}"

"""Reader for bbolt files: the tree of pages in which etcd stores everything.

A file is a sequence of pages of equal size. Pages 0 and 1 are meta pages; the valid one with the higher transaction
number names the root bucket, whose leaves name the top-level buckets. A bucket is a B+tree of branch and leaf pages
or, if it is small, an inline page inside its parent's leaf. All numbers are little-endian.

Source: bbolt v1.4.3, internal/common/{page,meta,bucket,types}.go.

Every offset is checked before it is followed, no bucket enters a page twice, and no two elements of a page share
bytes. So hostile bytes end in ``CorruptError``, in time and memory at most proportional to the file.

The meta pages of a bbolt file, which say where everything else is. See ``bbolt`` for the format.
"""

import struct
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

_MAGIC, _VERSION = 0xED0CDAED, 2
PAGE_HEADER = struct.Struct("<QHHI")  # id, flags, count, overflow
_META = struct.Struct("<IIIIQQQQQQ")  # magic, version, page size, flags, root, sequence, freelist, hwm, txid, sum
_NO_FREELIST = 0xFFFF_FFFF_FFFF_FFFF
_PAGE_SIZES = tuple(1024 << shift for shift in range(16))  # the sizes that bbolt's own search for a meta page tries


class CorruptError(ValueError):
    """The bytes break bbolt's or etcd's format; the message says what is wrong and where."""


class NoMetaError(CorruptError):
    """No valid meta page: the file is not a bbolt file, or its start is lost."""


@dataclass(frozen=True, slots=True)
class Meta:
    """The contents of a meta page."""

    page_size: int
    root: int  # page id of the root bucket
    pages: int  # high-water mark: the ids of all pages in use are lower
    transaction: int
    freelist: int | None  # page id; None if the freelist is not in the file, as in etcd's files

    @property
    def size_bytes(self) -> int:
        """The minimum file size that holds every page in use."""
        return self.pages * self.page_size


def read_meta(buffer: memoryview) -> Meta:
    """Return the current meta: the valid one of the two with the higher transaction number.

    If page 0 is damaged, page 1 is searched for at every page size that bbolt knows. Raises ``NoMetaError``.
    """
    valid = [meta for meta in read_metas(buffer) if meta is not None]
    if not valid:
        raise NoMetaError("neither page 0 nor page 1 is a valid bbolt meta page")
    return max(valid, key=lambda meta: meta.transaction)


def read_metas(buffer: memoryview) -> tuple[Meta | None, Meta | None]:
    """Return both metas, None for a damaged one."""
    first = _meta_at(buffer, 0)
    offsets = (first.page_size,) if first else _PAGE_SIZES
    second = next((meta for offset in offsets if (meta := _meta_at(buffer, offset))), None)
    return first, second


def _meta_at(buffer: memoryview, page_offset: int) -> Meta | None:
    start = page_offset + PAGE_HEADER.size
    raw = buffer[start : start + _META.size]
    if len(raw) < _META.size:
        return None
    magic, version, page_size, _, root, _, freelist, pages, transaction, checksum = _META.unpack(raw)
    if (magic, version) != (_MAGIC, _VERSION) or page_size not in _PAGE_SIZES:
        return None
    if checksum != _fnv1a(raw[: _META.size - 8]):
        return None
    return Meta(page_size, root, pages, transaction, None if freelist == _NO_FREELIST else freelist)


def _fnv1a(data: memoryview) -> int:
    """FNV-1a of 64 bits, as in Go's hash/fnv."""
    digest = 0xCBF29CE484222325
    for byte in data:
        digest = (digest ^ byte) * 0x100000001B3 & 0xFFFF_FFFF_FFFF_FFFF
    return digest


_LEAF = struct.Struct("<IIII")  # flags, position, key size, value size
LEAF_BYTES = _LEAF.size  # of an element's header
_BRANCH = struct.Struct("<IIQ")  # position, key size, page id
_BUCKET = struct.Struct("<QQ")  # root page id, sequence
_BRANCH_PAGE, _LEAF_PAGE, _FREELIST_PAGE = 0x01, 0x02, 0x10
_COUNT_ELSEWHERE = 0xFFFF  # a freelist with more ids than its header can count starts with their number
_BUCKET_FLAG = 0x01
DEPTH_MAX = 32
_BUCKETS_MAX = 64  # bounds the work on a hostile file; etcd 3.6 has 10

Entry = tuple[memoryview, memoryview]
Place = tuple[int, int, int]
"""Offsets of an entry in the buffer: start of its key, start of its value (directly after the key), end."""


@dataclass(frozen=True, slots=True)
class Bucket:
    """The root of a bucket's tree: a page of its own or, if the page id is 0, the page ``inline`` at ``offset``."""

    name: bytes
    root: int
    inline: memoryview
    offset: int = 0


class Page(NamedTuple):
    """One page with its overflow pages, at ``offset`` in the buffer. An inline page has id 0."""

    id: int
    offset: int
    view: memoryview
    flags: int
    elements: int

    @property
    def is_leaf(self) -> bool:
        return bool(self.flags & _LEAF_PAGE)

    @property
    def is_branch(self) -> bool:
        return bool(self.flags & _BRANCH_PAGE)

    def corrupt(self, what: str) -> CorruptError:
        where = f"page {self.id} at byte {self.offset}" if self.id else "an inline page"
        return CorruptError(f"{where}: {what}")


@dataclass(frozen=True, slots=True)
class Pages:
    """The pages of a file up to its high-water mark."""

    buffer: memoryview
    page_size: int
    count: int

    def enter(self, page_id: int, entered: bytearray) -> Page:
        """Return the page with its overflow and mark it in ``entered``, which has one byte per page.

        Raises ``CorruptError``, also if one of the pages was entered before.
        """
        offset = page_id * self.page_size
        if not 2 <= page_id < self.count:
            raise CorruptError(f"a reference to page {page_id}, but the last page is {self.count - 1}")
        own_id, flags, count, overflow = PAGE_HEADER.unpack_from(self.buffer, offset)
        end = page_id + 1 + overflow
        if own_id != page_id or end > self.count:
            raise CorruptError(f"page {page_id} at byte {offset}: its header says id {own_id}, end {end}")
        if entered[page_id] or (overflow and entered.find(1, page_id, end) >= 0):
            raise CorruptError(f"page {page_id} at byte {offset}: reached a second time")
        entered[page_id] = 1
        if overflow:
            entered[page_id:end] = b"\1" * (1 + overflow)
        return Page(page_id, offset, self.buffer[offset : end * self.page_size], flags, count)


class Database:
    """The buckets of a bbolt file. ``buffer`` may be longer than the pages in use, never shorter."""

    def __init__(self, buffer: memoryview, skipped: list[str] | None = None) -> None:
        """Read the meta page and the root. With ``skipped``, damaged pages below it are listed there and left out.

        Raises ``NoMetaError``, or ``CorruptError`` if the file is cut or damaged.
        """
        self.meta = read_meta(buffer)
        if len(buffer) < self.meta.size_bytes:
            raise CorruptError(f"{self.meta.size_bytes} bytes are in use, but the file has {len(buffer)}")
        self.buffer, self._skipped = buffer, skipped
        self._pages = Pages(buffer, self.meta.page_size, self.meta.pages)
        self.buckets = {bucket.name: bucket for bucket in self._top_level()}
        if len(self.buckets) > _BUCKETS_MAX:
            raise CorruptError(f"{len(self.buckets)} buckets; etcd has about 10")

    def entries(self, name: bytes) -> Iterator[Entry]:
        """Yield every (key, value) of a top-level bucket in key order, as slices of the buffer.

        Yields nothing if the bucket does not exist. Raises ``CorruptError``.
        """
        buffer = self.buffer
        for start, middle, end in self.places(name):
            yield buffer[start:middle], buffer[middle:end]

    def places(self, name: bytes) -> Iterator[Place]:
        """Yield the ``Place`` of every entry, in the order of ``entries``. Raises ``CorruptError``."""
        for page in self.leaves(name):
            offset = page.offset
            for flags, start, middle, end in leaf_places(page):
                if flags & _BUCKET_FLAG:
                    raise page.corrupt(f"a bucket inside bucket {name!r}: etcd never creates one")
                yield offset + start, offset + middle, offset + end

    def leaves(self, name: bytes) -> Iterator[Page]:
        """Yield the leaf pages of a top-level bucket, in key order. Raises ``CorruptError``."""
        if bucket := self.buckets.get(name):
            yield from self._leaves(bucket)

    def _top_level(self) -> Iterator[Bucket]:
        for page in self._leaves(Bucket(b"", self.meta.root, memoryview(b""))):
            yield from top_level_buckets(page)

    def _leaves(self, bucket: Bucket) -> Iterator[Page]:
        """Yield the bucket's leaf pages from left to right."""
        if bucket.root == 0:
            yield inline_page(bucket)
            return
        entered = bytearray(self.meta.pages)
        pending = [(bucket.root, 0)]
        while pending:
            page_id, depth = pending.pop()
            try:
                page = self._pages.enter(page_id, entered)
                if not page.flags & _LEAF_PAGE:
                    pending += [(child, depth + 1) for _, _, child in branch_places(page, depth)][::-1]
                    continue
                if self._skipped is not None:
                    leaf_places(page)
            except CorruptError as error:
                if self._skipped is None or not bucket.name:
                    raise
                self._skipped.append(str(error))
            else:
                yield page


def top_level_buckets(page: Page) -> Iterator[Bucket]:
    """Yield the buckets that a leaf of the root bucket names. Raises ``CorruptError``."""
    for flags, start, middle, end in leaf_places(page):
        if not flags & _BUCKET_FLAG or end - middle < _BUCKET.size:
            raise page.corrupt("an entry of the root bucket is not a bucket")
        root, _ = _BUCKET.unpack_from(page.view, middle)
        inline = middle + _BUCKET.size
        yield Bucket(bytes(page.view[start:middle]), root, page.view[inline:end], page.offset + inline)


def read_freelist(page: Page) -> Iterator[int]:
    """Yield the ids of the pages that are not in use. Raises ``CorruptError``."""
    if not page.flags & _FREELIST_PAGE:
        raise page.corrupt(f"flags {page.flags:#x}: not a freelist")
    ids = page.view[PAGE_HEADER.size :]
    skip, count = 0, page.elements
    if count == _COUNT_ELSEWHERE:
        skip, count = 1, int.from_bytes(ids[:8], "little")
    if (skip + count) * 8 > len(ids):
        raise page.corrupt(f"a freelist of {count} ids does not fit into {len(page.view)} bytes")
    yield from (free for (free,) in struct.iter_unpack("<Q", ids[skip * 8 : (skip + count) * 8]))


def inline_page(bucket: Bucket) -> Page:
    """Return the page of a small bucket, which is stored in its parent's leaf. Raises ``CorruptError``."""
    if len(bucket.inline) < PAGE_HEADER.size:
        raise CorruptError(f"bucket {bucket.name!r}: its inline page is truncated")
    _, flags, count, _ = PAGE_HEADER.unpack_from(bucket.inline)
    page = Page(0, bucket.offset, bucket.inline, flags, count)
    if not page.is_leaf:
        raise CorruptError(f"bucket {bucket.name!r}: its inline page is not a leaf")
    return page


def leaf_headers(page: Page) -> Iterator[tuple[int, ...]]:
    """Yield (flags, position, key size, value size) of each element, as stored: `leaf_places` checks them. Raises
    ``CorruptError`` if they do not fit on the page."""
    return _elements(page, _LEAF)


def _elements(page: Page, layout: struct.Struct) -> Iterator[tuple[int, ...]]:
    end = PAGE_HEADER.size + page.elements * layout.size
    if end > len(page.view):
        raise page.corrupt(f"{page.elements} elements do not fit into {len(page.view)} bytes")
    return layout.iter_unpack(page.view[PAGE_HEADER.size : end])


def branch_elements(page: Page, depth: int) -> Iterator[tuple[memoryview, int]]:
    """Yield (first key, page id) of each child; ``depth`` is the page's own. Raises ``CorruptError``."""
    view = page.view
    for start, end, child in branch_places(page, depth):
        yield view[start:end], child


def branch_places(page: Page, depth: int) -> Iterator[tuple[int, int, int]]:
    """Yield (start of the first key, its end, page id) of each child, relative to the page. Raises
    ``CorruptError``."""
    if not page.is_branch or depth >= DEPTH_MAX:
        raise page.corrupt(f"flags {page.flags:#x} at depth {depth} are neither branch nor leaf")
    limit, element, free = len(page.view), PAGE_HEADER.size, PAGE_HEADER.size + page.elements * _BRANCH.size
    for position, key_size, child in _elements(page, _BRANCH):
        start = element + position
        end = start + key_size
        if start != free or end > limit:
            raise page.corrupt(_misplaced(element, start, end, free, limit))
        yield start, end, child
        element += _BRANCH.size
        free = end


def leaf_key(page: Page, index: int) -> bytes:
    """Return one key of a leaf that `leaf_places` accepts."""
    element = PAGE_HEADER.size + index * LEAF_BYTES
    _, position, size, _ = _LEAF.unpack_from(page.view, element)
    return bytes(page.view[element + position : element + position + size])


def leaf_elements(page: Page) -> Iterator[tuple[int, memoryview, memoryview]]:
    """Yield (flags, key, value) of each element. Raises ``CorruptError``."""
    view = page.view
    for flags, start, middle, end in leaf_places(page):
        yield flags, view[start:middle], view[middle:end]


def leaf_places(page: Page) -> list[tuple[int, int, int, int]]:
    """Return (flags, start of key, start of value, end) of each element, relative to its page.

    Raises ``CorruptError``. An element's position counts from the element itself. bbolt writes keys and values back
    to back, the first one directly after the last element (internal/common/inode.go, WriteInodeToPage). So both a
    gap and an overlap mean damage: a wrong count leaves a gap, and with elements that share bytes a small file
    could keep a reader busy forever.
    """
    places: list[tuple[int, int, int, int]] = []
    add, limit = places.append, len(page.view)
    element, free = PAGE_HEADER.size, PAGE_HEADER.size + page.elements * _LEAF.size
    for flags, position, key_size, value_size in _elements(page, _LEAF):
        start = element + position
        middle = start + key_size
        end = middle + value_size
        if start != free or end > limit:
            raise page.corrupt(_misplaced(element, start, end, free, limit))
        add((flags, start, middle, end))
        element += LEAF_BYTES
        free = end
    return places


def _misplaced(element: int, start: int, end: int, free: int, limit: int) -> str:
    if end > limit:
        return f"the element at byte {element} reaches {end - limit} bytes past the page"
    if start > free:
        return f"the element at byte {element} begins {start - free} bytes after the end of the previous one"
    return f"the element at byte {element} begins {free - start} bytes before the end of the previous one"

"""Reader for bbolt files: the tree of pages in which etcd stores everything.

A file is a sequence of pages of equal size. Pages 0 and 1 are meta pages, and the valid one with the higher
transaction number is current. It points to the root bucket, whose leaves list the top-level buckets. A bucket is a
B+tree of branch and leaf pages. A small bucket is instead an inline page inside its parent's leaf. All numbers are
little-endian.

Source: bbolt v1.4.3, internal/common/{page,meta,bucket,types}.go.

Every offset is checked before it is followed, no page is visited twice, and the elements of a page may not overlap.
A hostile file therefore raises ``CorruptError``, in time and memory at most proportional to its size.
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
class MetaPage:
    page_size: int
    root: int  # page id of the root bucket
    pages: int  # high-water mark: the ids of all pages in use are lower
    transaction: int
    freelist: int | None  # page id; None if the freelist is not in the file, as in etcd's files

    @property
    def size_bytes(self) -> int:
        """The minimum file size that holds every page in use."""
        return self.pages * self.page_size


def read_meta(buffer: memoryview) -> MetaPage:
    """Return the current meta page: the valid one of the two with the higher transaction number.

    If page 0 is damaged, page 1 is searched for at every page size that bbolt knows. Raises ``NoMetaError``.
    """
    valid = [meta for meta in read_metas(buffer) if meta is not None]
    if not valid:
        raise NoMetaError("neither page 0 nor page 1 is a valid bbolt meta page")
    return max(valid, key=lambda meta: meta.transaction)


def read_metas(buffer: memoryview) -> tuple[MetaPage | None, MetaPage | None]:
    """Return both meta pages, with None in place of a damaged page."""
    first = _parse_meta(buffer, 0)
    offsets = (first.page_size,) if first else _PAGE_SIZES
    second = next((meta for offset in offsets if (meta := _parse_meta(buffer, offset))), None)
    return first, second


def _parse_meta(buffer: memoryview, page_offset: int) -> MetaPage | None:
    start = page_offset + PAGE_HEADER.size
    raw = buffer[start : start + _META.size]
    if len(raw) < _META.size:
        return None
    magic, version, page_size, _, root, _, freelist, pages, transaction, checksum = _META.unpack(raw)
    if (magic, version) != (_MAGIC, _VERSION) or page_size not in _PAGE_SIZES:
        return None
    if checksum != _fnv1a(raw[: _META.size - 8]):
        return None
    return MetaPage(page_size, root, pages, transaction, None if freelist == _NO_FREELIST else freelist)


def encode_meta_page(page_id: int, meta: MetaPage) -> bytes:
    """Return page 0 or 1 of a file without a freelist."""
    fields = (_MAGIC, _VERSION, meta.page_size, 0, meta.root, 0, _NO_FREELIST, meta.pages, meta.transaction)
    checksum = _fnv1a(memoryview(_META.pack(*fields, 0))[:-8])
    return (PAGE_HEADER.pack(page_id, _META_PAGE, 0, 0) + _META.pack(*fields, checksum)).ljust(meta.page_size, b"\0")


def _fnv1a(data: memoryview) -> int:
    """Return the 64-bit FNV-1a hash, as Go's hash/fnv computes it."""
    digest = 0xCBF29CE484222325
    for byte in data:
        digest = (digest ^ byte) * 0x100000001B3 & 0xFFFF_FFFF_FFFF_FFFF
    return digest


LEAF = struct.Struct("<IIII")  # flags, position, key size, value size
LEAF_HEADER_BYTES = LEAF.size  # the size of the header of one element in a leaf
BRANCH = struct.Struct("<IIQ")  # position, key size, page id
BUCKET = struct.Struct("<QQ")  # root page id, sequence
BRANCH_PAGE, LEAF_PAGE, _META_PAGE, _FREELIST_PAGE = 0x01, 0x02, 0x04, 0x10
_COUNT_OVERFLOW = 0xFFFF  # this count in a freelist's header means that its first 8 bytes hold the real count
BUCKET_FLAG = 0x01
MAX_DEPTH = 32  # a deeper tree counts as corrupt
_MAX_BUCKETS = 64  # bounds the work on a hostile file; etcd 3.6 has 10

Entry = tuple[memoryview, memoryview]
"""The key and the value of an entry."""
EntryOffsets = tuple[int, int, int]
"""The offsets of an entry in the buffer: the start of its key, the start of its value, and its end."""


@dataclass(frozen=True, slots=True)
class Bucket:
    """The root of a bucket's tree.

    Attributes:
        root: The id of the root page, or 0 if the bucket is small enough to be stored inline.
        inline: The bytes of the inline page, if ``root`` is 0.
        offset: The position of ``inline`` in the file.
    """

    name: bytes
    root: int
    inline: memoryview
    offset: int = 0


class Page(NamedTuple):
    """One page, together with the overflow pages that continue it.

    Attributes:
        id: The page's number in the file; 0 for an inline page.
        offset: The page's position in the file.
        view: The page's bytes, including its header.
        flags: The page's type: branch, leaf or freelist.
    """

    id: int
    offset: int
    view: memoryview
    flags: int
    elements: int

    @property
    def is_leaf(self) -> bool:
        return bool(self.flags & LEAF_PAGE)

    @property
    def is_branch(self) -> bool:
        return bool(self.flags & BRANCH_PAGE)

    def corruption_error(self, what: str) -> CorruptError:
        where = f"page {self.id} at byte {self.offset}" if self.id else "an inline page"
        return CorruptError(f"{where}: {what}")


@dataclass(frozen=True, slots=True)
class PageReader:
    """Reads the first ``count`` pages of a file. All pages in use are among them."""

    buffer: memoryview
    page_size: int
    count: int

    def visit(self, page_id: int, visited: bytearray) -> Page:
        """Return a page with its overflow pages, and mark them in ``visited``, which has one byte per page.

        Raises ``CorruptError`` if the page is invalid or was visited before.
        """
        offset = page_id * self.page_size
        if not 2 <= page_id < self.count:
            raise CorruptError(f"a reference to page {page_id}, but the last page is {self.count - 1}")
        own_id, flags, count, overflow = PAGE_HEADER.unpack_from(self.buffer, offset)
        end = page_id + 1 + overflow
        if own_id != page_id or end > self.count:
            raise CorruptError(f"page {page_id} at byte {offset}: its header says id {own_id}, end {end}")
        if visited[page_id] or (overflow and visited.find(1, page_id, end) >= 0):
            raise CorruptError(f"page {page_id} at byte {offset}: reached a second time")
        visited[page_id] = 1
        if overflow:
            visited[page_id:end] = b"\1" * (1 + overflow)
        return Page(page_id, offset, self.buffer[offset : end * self.page_size], flags, count)


class Database:
    """The buckets of a bbolt file. ``buffer`` may be longer than the pages in use, never shorter."""

    def __init__(self, buffer: memoryview, skipped: list[str] | None = None) -> None:
        """Read the meta page and the root bucket.

        If a list is passed as ``skipped``, damaged pages are skipped and described in that list. Raises
        ``NoMetaError``, or ``CorruptError`` if the file is truncated or damaged.
        """
        self.meta = read_meta(buffer)
        if len(buffer) < self.meta.size_bytes:
            raise CorruptError(f"{self.meta.size_bytes} bytes are in use, but the file has {len(buffer)}")
        self.buffer, self._skipped = buffer, skipped
        self._pages = PageReader(buffer, self.meta.page_size, self.meta.pages)
        self.buckets = {bucket.name: bucket for bucket in self._top_level()}
        if len(self.buckets) > _MAX_BUCKETS:
            raise CorruptError(f"{len(self.buckets)} buckets; etcd has about 10")

    def entries(self, name: bytes) -> Iterator[Entry]:
        """Yield every (key, value) of a top-level bucket in key order, as slices of the buffer.

        Yields nothing if the bucket does not exist. Raises ``CorruptError``.
        """
        buffer = self.buffer
        for start, middle, end in self.entry_offsets(name):
            yield buffer[start:middle], buffer[middle:end]

    def entry_offsets(self, name: bytes) -> Iterator[EntryOffsets]:
        """Yield the offsets of every entry of a top-level bucket, in key order. Raises ``CorruptError``."""
        for page in self.leaves(name):
            offset = page.offset
            for flags, start, middle, end in leaf_offsets(page):
                if flags & BUCKET_FLAG:
                    raise page.corruption_error(f"a bucket inside bucket {name!r}: etcd never creates one")
                yield offset + start, offset + middle, offset + end

    def leaves(self, name: bytes, from_page: int = 0) -> Iterator[Page]:
        """Yield the leaf pages of a top-level bucket, in key order. Raises ``CorruptError``.

        Pages before ``from_page`` are skipped, together with their children.
        """
        if bucket := self.buckets.get(name):
            yield from self._leaves(bucket, from_page)

    def last_path(self, name: bytes) -> list[Page]:
        """Return the pages from a top-level bucket's root to its last leaf. Raises ``CorruptError``."""
        bucket = self.buckets[name]
        if bucket.root == 0:
            return [inline_page(bucket)]
        visited = bytearray(self.meta.pages)
        path = [self._pages.visit(bucket.root, visited)]
        while not path[-1].is_leaf:
            children = [child for _, child in branch_elements(path[-1], len(path) - 1)]
            if not children:
                raise path[-1].corruption_error("a branch without children")
            path.append(self._pages.visit(children[-1], visited))
        return path

    def _top_level(self) -> Iterator[Bucket]:
        for page in self._leaves(Bucket(b"", self.meta.root, memoryview(b""))):
            yield from top_level_buckets(page)

    def _leaves(self, bucket: Bucket, from_page: int = 0) -> Iterator[Page]:
        if bucket.root == 0:
            yield inline_page(bucket)
            return
        visited = bytearray(self.meta.pages)
        pending = [(bucket.root, 0)]
        while pending:
            page_id, depth = pending.pop()
            if page_id < from_page:
                continue
            try:
                page = self._pages.visit(page_id, visited)
                if not page.flags & LEAF_PAGE:
                    pending += [(child, depth + 1) for _, _, child in branch_offsets(page, depth)][::-1]
                    continue
                if self._skipped is not None:
                    leaf_offsets(page)
            except CorruptError as error:
                if self._skipped is None or not bucket.name:
                    raise
                self._skipped.append(str(error))
            else:
                yield page


def top_level_buckets(page: Page) -> Iterator[Bucket]:
    """Yield the buckets that are listed in a leaf of the root bucket. Raises ``CorruptError``."""
    for flags, start, middle, end in leaf_offsets(page):
        if not flags & BUCKET_FLAG or end - middle < BUCKET.size:
            raise page.corruption_error("an entry of the root bucket is not a bucket")
        root, _ = BUCKET.unpack_from(page.view, middle)
        inline = middle + BUCKET.size
        yield Bucket(bytes(page.view[start:middle]), root, page.view[inline:end], page.offset + inline)


def read_freelist(page: Page) -> Iterator[int]:
    """Yield the ids of the pages that are not in use. Raises ``CorruptError``."""
    if not page.flags & _FREELIST_PAGE:
        raise page.corruption_error(f"flags {page.flags:#x}: not a freelist")
    ids = page.view[PAGE_HEADER.size :]
    skip, count = 0, page.elements
    if count == _COUNT_OVERFLOW:
        skip, count = 1, int.from_bytes(ids[:8], "little")
    if (skip + count) * 8 > len(ids):
        raise page.corruption_error(f"a freelist of {count} ids does not fit into {len(page.view)} bytes")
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
    """Yield the unchecked (flags, position, key size, value size) of each element of a leaf.

    Raises ``CorruptError`` if the headers do not fit on the page.
    """
    return _elements(page, LEAF)


def _elements(page: Page, layout: struct.Struct) -> Iterator[tuple[int, ...]]:
    end = PAGE_HEADER.size + page.elements * layout.size
    if end > len(page.view):
        raise page.corruption_error(f"{page.elements} elements do not fit into {len(page.view)} bytes")
    return layout.iter_unpack(page.view[PAGE_HEADER.size : end])


def branch_elements(page: Page, depth: int) -> Iterator[tuple[memoryview, int]]:
    """Yield (first key, page id) of each child of the page at ``depth``. Raises ``CorruptError``."""
    view = page.view
    for start, end, child in branch_offsets(page, depth):
        yield view[start:end], child


def branch_offsets(page: Page, depth: int) -> Iterator[tuple[int, int, int]]:
    """Yield (key start, key end, page id) of each child, with offsets relative to the page.

    Raises ``CorruptError``.
    """
    if not page.is_branch or depth >= MAX_DEPTH:
        raise page.corruption_error(f"flags {page.flags:#x} at depth {depth} are neither branch nor leaf")
    limit, element, free = len(page.view), PAGE_HEADER.size, PAGE_HEADER.size + page.elements * BRANCH.size
    for position, key_size, child in _elements(page, BRANCH):
        start = element + position
        end = start + key_size
        if start != free or end > limit:
            raise page.corruption_error(_describe_misplacement(element, start, end, free, limit))
        yield start, end, child
        element += BRANCH.size
        free = end


def leaf_key(page: Page, index: int) -> bytes:
    """Return the key at ``index`` of a leaf that ``leaf_offsets`` has validated."""
    element = PAGE_HEADER.size + index * LEAF_HEADER_BYTES
    _, position, size, _ = LEAF.unpack_from(page.view, element)
    return bytes(page.view[element + position : element + position + size])


def leaf_elements(page: Page) -> Iterator[tuple[int, memoryview, memoryview]]:
    """Yield (flags, key, value) of each element. Raises ``CorruptError``."""
    view = page.view
    for flags, start, middle, end in leaf_offsets(page):
        yield flags, view[start:middle], view[middle:end]


def leaf_offsets(page: Page) -> list[tuple[int, int, int, int]]:
    """Return (flags, key start, value start, end) of each element, with offsets relative to the page.

    A stored position is relative to the element's own header. bbolt writes keys and values back to back, directly
    after the last header (internal/common/inode.go, WriteInodeToPage). A gap therefore means a wrong element count.
    Overlapping elements are refused too, because a small file could use them to keep a reader busy forever.

    Raises ``CorruptError``.
    """
    places: list[tuple[int, int, int, int]] = []
    add, limit = places.append, len(page.view)
    element, free = PAGE_HEADER.size, PAGE_HEADER.size + page.elements * LEAF.size
    for flags, position, key_size, value_size in _elements(page, LEAF):
        start = element + position
        middle = start + key_size
        end = middle + value_size
        if start != free or end > limit:
            raise page.corruption_error(_describe_misplacement(element, start, end, free, limit))
        add((flags, start, middle, end))
        element += LEAF_HEADER_BYTES
        free = end
    return places


def _describe_misplacement(element: int, start: int, end: int, free: int, limit: int) -> str:
    """Describe an element that spans ``start`` to ``end``, but should start at ``free`` and end by ``limit``."""
    if end > limit:
        return f"the element at byte {element} reaches {end - limit} bytes past the page"
    if start > free:
        return f"the element at byte {element} begins {start - free} bytes after the end of the previous one"
    return f"the element at byte {element} begins {free - start} bytes before the end of the previous one"

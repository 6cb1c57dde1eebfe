"""Write a bbolt file from sorted entries, page by page. The format is described in `etcd.bbolt`.

Like etcd's own files, the result has no freelist; bbolt finds the free pages when it opens the file.
"""

from collections.abc import Callable, Iterable, Iterator
from itertools import chain

from orchestrator.etcd import bbolt
from orchestrator.etcd.bbolt import BRANCH, BUCKET, LEAF, PAGE_HEADER, Bucket

Pair = tuple[bytes | memoryview, bytes | memoryview]
"""The key and the value of one entry."""
_Child = tuple[bytes, int]
"""The first key and the id of a page."""
_BRANCH_KEYS = 64
"""The most children that a branch page gets. That many revision keys, with their headers, fit into a page of 4 KiB."""
_MAX_LEAF_ENTRIES = 0xFFFE  # a page header counts its elements in 16 bits


class DatabaseWriter:
    """Appends buckets to a file. ``pages`` is the number of pages already in the file, including the two meta pages."""

    def __init__(self, write: Callable[[bytes], object], page_size: int, pages: int = 2) -> None:
        self._write, self._page_size, self._pages = write, page_size, pages
        self._buckets: dict[bytes, bytes] = {}

    def add_bucket(self, name: bytes, entries: Iterable[Pair]) -> None:
        """Write a bucket whose entries are sorted by key."""
        self._buckets[name] = BUCKET.pack(self._write_tree(entries, flags=0), 0)

    def keep_bucket(self, bucket: Bucket) -> None:
        """Refer to a bucket whose pages are in the file already."""
        self._buckets[bucket.name] = BUCKET.pack(bucket.root, 0) + bytes(bucket.inline)

    def extend_bucket(self, database: bbolt.Database, name: bytes, entries: Iterable[Pair]) -> None:
        """Add entries after the last one of a bucket whose pages are in the file already.

        As in a transaction of bbolt, only the pages on the way to the last leaf are replaced. They become free.
        """
        *branches, last_leaf = database.last_path(name)
        last_entries = [(key, value) for _, key, value in bbolt.leaf_elements(last_leaf)]
        level = self._write_leaves(chain(last_entries, entries), flags=0)
        for branch in reversed(branches):
            children = [(bytes(key), child) for key, child in bbolt.branch_elements(branch, depth=0)]
            level = self._write_branches(children[:-1] + level)
        self._buckets[name] = BUCKET.pack(self._write_root(level), 0)

    def finish(self, transaction: int) -> bytes:
        """Write the root bucket, and return the two meta pages, which belong at the start of the file."""
        root = self._write_tree(sorted(self._buckets.items()), flags=bbolt.BUCKET_FLAG)
        return b"".join(
            bbolt.encode_meta_page(page_id, bbolt.MetaPage(self._page_size, root, self._pages, number, None))
            for page_id, number in enumerate((transaction, transaction - 1))
        )

    def _write_tree(self, entries: Iterable[Pair], flags: int) -> int:
        """Write leaves and the branches above them, and return the id of the root page."""
        return self._write_root(self._write_leaves(entries, flags))

    def _write_root(self, level: list[_Child]) -> int:
        while len(level) > 1:
            level = self._write_branches(level)
        return level[0][1]

    def _write_leaves(self, entries: Iterable[Pair], flags: int) -> list[_Child]:
        return [self._write_leaf(leaf, flags) for leaf in self._split_into_leaves(entries)]

    def _write_branches(self, level: list[_Child]) -> list[_Child]:
        # Spread the children evenly, because bbolt needs at least two in each branch.
        branches = -(-len(level) // _BRANCH_KEYS)
        shares = (level[len(level) * n // branches : len(level) * (n + 1) // branches] for n in range(branches))
        return [self._write_branch(children) for children in shares]

    def _split_into_leaves(self, entries: Iterable[Pair]) -> Iterator[list[Pair]]:
        """Group the entries so that each group fills its pages. An empty bucket is one empty leaf."""
        leaf: list[Pair] = []
        used_bytes = PAGE_HEADER.size
        for entry in entries:
            size_bytes = LEAF.size + len(entry[0]) + len(entry[1])
            if len(leaf) > 1 and (size_bytes > -used_bytes % self._page_size or len(leaf) == _MAX_LEAF_ENTRIES):
                yield leaf
                leaf, used_bytes = [], PAGE_HEADER.size
            leaf.append(entry)
            used_bytes += size_bytes
        yield leaf

    def _write_leaf(self, entries: list[Pair], flags: int) -> _Child:
        headers, position = [], len(entries) * LEAF.size
        for key, value in entries:
            headers.append(LEAF.pack(flags, position, len(key), len(value)))
            position += len(key) + len(value) - LEAF.size
        body = b"".join((*headers, *(part for entry in entries for part in entry)))
        return bytes(entries[0][0]) if entries else b"", self._write_page(bbolt.LEAF_PAGE, len(entries), body)

    def _write_branch(self, children: list[_Child]) -> _Child:
        headers, position = [], len(children) * BRANCH.size
        for key, page_id in children:
            headers.append(BRANCH.pack(position, len(key), page_id))
            position += len(key) - BRANCH.size
        body = b"".join((*headers, *(key for key, _ in children)))
        return children[0][0], self._write_page(bbolt.BRANCH_PAGE, len(children), body)

    def _write_page(self, flags: int, elements: int, body: bytes) -> int:
        page_id, count = self._pages, -(-(PAGE_HEADER.size + len(body)) // self._page_size)
        self._write(
            (PAGE_HEADER.pack(page_id, flags, elements, count - 1) + body).ljust(count * self._page_size, b"\0")
        )
        self._pages += count
        return page_id

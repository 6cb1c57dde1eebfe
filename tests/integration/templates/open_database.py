"""A process that holds etcd's database open."""

from __future__ import annotations

import fcntl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def an_etcd_on(member: Path) -> Iterator[None]:
    """Lock a database as etcd does: bbolt has an exclusive flock(2) on an open file (bbolt 1.3, bolt_unix.go)."""
    with (member / "snap/db").open("rb+") as database:
        fcntl.flock(database, fcntl.LOCK_EX)
        yield

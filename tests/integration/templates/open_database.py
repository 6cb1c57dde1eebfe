"""Simulate an etcd that has its database open."""

import fcntl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def locked_database(member: Path) -> Iterator[None]:
    """Lock the database as etcd does, with an exclusive flock(2) (bbolt 1.3, bolt_unix.go)."""
    with (member / "snap/db").open("rb+") as database:
        fcntl.flock(database, fcntl.LOCK_EX)
        yield

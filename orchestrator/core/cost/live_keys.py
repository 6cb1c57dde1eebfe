"""Build the query that lists the live keys of one etcd member page by page, and parse its response."""

from base64 import b64encode
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.history import is_of_other_cluster
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import client_values, read_range
from orchestrator.core.model.call import Script
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.etcd.members import ResponseError
from orchestrator.etcd.snapshot import SnapshotFacts

KEYS_PER_PAGE = 10_000
"""The number of keys per page. A page takes 2 MB on the host, about 300 kB on the wire, and 0.1 s of etcd's time."""

VALUES_PER_PAGE = 128
"""etcd's default for `--max-txn-ops`."""

MAX_KEYS = 10_000_000
"""More keys than any real cluster has: etcd recommends at most 8 GiB, and an object takes about 1 kB or more."""

FIRST_KEY = b"\0"
"""The smallest possible etcd key. A range that starts here includes all keys."""


@dataclass(frozen=True, slots=True)
class KeyPage:
    """One page of live keys.

    Attributes:
        keys: Each key with the revision at which it was last written.
        revision: The revision at which the keys were read, or the member's newest revision.
        next_key: The key at which the next page starts, or None if this is the last page.
        remaining_count: The number of keys in this page and all following pages.
    """

    keys: tuple[tuple[bytes, int], ...]
    revision: int
    next_key: bytes | None
    remaining_count: int


def newest_serving_member(facts_by_host: Mapping[str, HostFacts]) -> HostFacts | None:
    """Return the master whose etcd member serves clients and has the highest revision, or None if no member serves."""
    serving = [
        facts
        for facts in facts_by_host.values()
        if facts.member.config and facts.member.live and facts.member.live.answers_clients
    ]
    return max(serving, key=lambda facts: facts.member.revision, default=None)


def key_page_query(facts: HostFacts, first_key: bytes, revision: int, limit: int = KEYS_PER_PAGE) -> Script:
    """Return the query for up to ``limit`` keys, starting at ``first_key``. A ``revision`` of 0 means the newest."""
    assert facts.member.config is not None
    values = client_values(facts.member.config) | {
        "first": b64encode(first_key).decode(),
        "limit": str(limit),
        "revision": str(revision),
    }
    return Script(file="observe/live_keys.sh", values=values, timeout_s=timeouts.KEY_PAGE_S)


def read_key_page(stdout: bytes) -> KeyPage:
    """Parse the output of ``key_page_query``.

    Raises ResponseError if the output is invalid or the member refused the request. In the latter case, the error
    quotes the member's message.
    """
    response = read_range(stdout)
    keys = tuple((pair.key, pair.mod_revision) for pair in response.kvs)
    next_key = keys[-1][0] + b"\0" if keys and response.count > len(keys) else None
    return KeyPage(keys, response.revision, next_key, response.count)


def value_page_query(facts: HostFacts, keys: Sequence[bytes], revision: int) -> Script:
    """Return the query for the values of these keys. A ``revision`` of 0 means the newest."""
    assert facts.member.config is not None
    wanted: ScriptValues = {"revision": str(revision), "keys": tuple(b64encode(key).decode() for key in keys)}
    values = {**client_values(facts.member.config), **wanted}
    return Script(file="observe/live_values.sh", values=values, timeout_s=timeouts.KEY_PAGE_S)


def check_page_size(page: KeyPage, keys_read: int) -> None:
    """Raise ResponseError if a page has an implausible size, so that a faulty member cannot cause endless paging.

    ``keys_read`` is the number of keys in the previous pages.
    """
    if keys_read + page.remaining_count > MAX_KEYS:
        raise ResponseError(f"it reports more than {MAX_KEYS:,} keys")
    if len(page.keys) > KEYS_PER_PAGE:
        raise ResponseError(f"a page has more than {KEYS_PER_PAGE:,} keys")
    if page.next_key and len(page.keys) != KEYS_PER_PAGE:
        raise ResponseError(f"a page has {len(page.keys):,} of {KEYS_PER_PAGE:,} keys, but is not the last")


def is_only_behind(facts: HostFacts, snapshot: SnapshotFacts) -> bool:
    """Return whether a member lacks a quorum to apply the last entries of its WAL, which the snapshot includes."""
    live = facts.member.live
    if live is None or live.has_quorum or live.revision >= snapshot.revision:
        return False
    return not is_of_other_cluster(facts, snapshot)

"""The live keys of a cluster, read page by page from one member: the question and the parser of the answer. Pure."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import client_values, read_range
from orchestrator.core.model.call import Script
from orchestrator.etcd.members import AnswerError

PAGE_KEYS = 10_000
"""Keys per page. A page takes 2 MB on its host, about 300 kB on the wire, and a tenth of a second of the member."""

KEYS_MAX = 10_000_000
"""etcd advises 8 GiB at most, and an object takes about a kilobyte or more."""

FIRST_KEY = b"\0"
"""The start of all keys, for etcd."""


@dataclass(frozen=True, slots=True)
class Page:
    """One page of keys.

    ``revision`` is the revision at which the keys were read, or the newest one; ``further`` is the first key of the
    next page, None after the last page; ``of_keys`` counts the keys from this page's first one on.
    """

    keys: tuple[tuple[bytes, int], ...]
    revision: int
    further: bytes | None
    of_keys: int


def member_to_ask(views: Mapping[str, HostFacts]) -> HostFacts | None:
    """Return the master whose member has the highest revision among those that answer clients."""
    answering = [
        view for view in views.values() if view.member.config and view.member.live and view.member.live.answers_clients
    ]
    return max(answering, key=lambda view: view.member.revision, default=None)


def page_look(view: HostFacts, first: bytes, revision: int, most: int = PAGE_KEYS) -> Script:
    """Return the look for a page of ``most`` keys from ``first`` on, at a revision or (0) the newest."""
    assert view.member.config is not None
    values = client_values(view.member.config) | {
        "first": b64encode(first).decode(),
        "limit": str(most),
        "revision": str(revision),
    }
    return Script(file="observe/live_keys.sh", values=values, timeout_s=timeouts.KEYS_S)


def read_page(stdout: bytes) -> Page:
    """Parse a page. Raises ``AnswerError`` with the member's own words if it refused."""
    found = read_range(stdout)
    keys = tuple((pair.key, pair.mod_revision) for pair in found.kvs)
    further = keys[-1][0] + b"\0" if keys and found.count > len(keys) else None
    return Page(keys, found.revision, further, found.count)


def refuse_endless(page: Page, before: int) -> None:
    """Raise ``AnswerError`` if pages like this one would never end. ``before`` counts the keys of earlier pages."""
    if before + page.of_keys > KEYS_MAX:
        raise AnswerError(f"it counts more than {KEYS_MAX:,} keys")
    if len(page.keys) > PAGE_KEYS:
        raise AnswerError(f"a page has more than {PAGE_KEYS:,} keys")
    if page.further and len(page.keys) != PAGE_KEYS:
        raise AnswerError(f"a page has {len(page.keys):,} of {PAGE_KEYS:,} keys, but is not the last")

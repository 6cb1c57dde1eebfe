"""Read keys or values from a running etcd member, page by page. This changes nothing on the hosts."""

from collections.abc import Callable, Sequence

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.core.cost.live_keys import (
    FIRST_KEY,
    VALUES_PER_PAGE,
    KeyPage,
    check_page_size,
    key_page_query,
    read_key_page,
    value_page_query,
)
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import read_response_body
from orchestrator.core.text import pluralize
from orchestrator.etcd.members import ResponseError, parse_reads

_PROGRESS_INTERVAL_KEYS = 50_000
_MAX_VALUES_BYTES = 512 << 20


async def read_live_keys(
    cluster: Cluster, member: HostFacts, verb: str, add: Callable[[bytes, int], None]
) -> tuple[int, int]:
    """Call ``add`` with every key and its modification revision, all read at one revision of the store.

    Return that revision and the number of keys. ``verb`` is the first word of the progress line, such as
    "counting". Raises ResponseError if the member or its host does not respond.
    """
    page = await _read_page(cluster, member, FIRST_KEY, 0)
    revision, total, done = page.revision, page.remaining_count, 0
    cluster.reporter.note(f"{verb} the {pluralize(total, 'live key')} of {member.host}")
    while True:
        check_page_size(page, done)
        for key, mod_revision in page.keys:
            add(key, mod_revision)
        previously_done, done = done, done + len(page.keys)
        if page.next_key is None:
            return revision, done
        if previously_done // _PROGRESS_INTERVAL_KEYS != done // _PROGRESS_INTERVAL_KEYS:
            cluster.reporter.note(f"read {done:,} of {pluralize(total, 'key')}")
        if cluster.stop.requested:
            raise ResponseError("interrupted")
        page = await _read_page(cluster, member, page.next_key, revision)


async def read_live_directory(cluster: Cluster, member: HostFacts, directory: bytes) -> dict[bytes, bytes | None]:
    """Return the values of all keys that start with ``directory``. Raises ResponseError."""
    return await read_live_values(cluster, member, await list_live_directory(cluster, member, directory))


async def list_live_directory(cluster: Cluster, member: HostFacts, directory: bytes) -> list[bytes]:
    keys: list[bytes] = []
    first_key: bytes | None = directory
    while first_key and first_key.startswith(directory):
        page = await _read_page(cluster, member, first_key, 0)
        check_page_size(page, len(keys))
        keys += [key for key, _ in page.keys]
        first_key = page.next_key
    return [key for key in keys if key.startswith(directory)]


async def _read_page(cluster: Cluster, member: HostFacts, first_key: bytes, revision: int) -> KeyPage:
    output = await cluster.query(member.host, key_page_query(member, first_key, revision))
    if output.failure:
        raise ResponseError(output.reason)
    return read_key_page(output.stdout)


async def read_live_values(
    cluster: Cluster, member: HostFacts, keys: Sequence[bytes], revision: int = 0
) -> dict[bytes, bytes | None]:
    """Return the value of each key, or None if it does not exist. Raises ResponseError."""
    if len(keys) > VALUES_PER_PAGE:
        cluster.reporter.note(f"reading {pluralize(len(keys), 'changed object')} from {member.host}")
    values: dict[bytes, bytes | None] = {}
    if any(b"/secrets/" in key for key in keys):
        await warn_of_sudo_log(cluster, member.host)
    page_size = VALUES_PER_PAGE
    start = 0
    total_bytes = 0
    while page := keys[start : start + page_size]:
        output = await cluster.query(member.host, value_page_query(member, page, revision))
        if output.failure or cluster.stop.requested:
            raise ResponseError(output.detail or "interrupted")
        try:
            found = parse_reads(read_response_body(output.stdout))
        except ResponseError:
            if page_size < VALUES_PER_PAGE:
                raise ResponseError("etcd does not return the values") from None  # the response could quote a secret
            page_size //= 16  # the objects may be large, or etcd may allow fewer reads at once
            continue
        values.update((key, found.get(key)) for key in page)
        start += len(page)
        total_bytes += sum(map(len, found.values()))
        if total_bytes > _MAX_VALUES_BYTES:
            raise ResponseError(f"they take more than {_MAX_VALUES_BYTES >> 20} MiB")
    return values

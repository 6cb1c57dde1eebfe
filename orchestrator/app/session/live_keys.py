"""Read all keys or all Nodes from a running etcd member, page by page. This changes nothing on the hosts."""

from __future__ import annotations

from collections.abc import Callable

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.cost.live_keys import FIRST_KEY, KeyPage, check_page_size, key_page_query, read_key_page
from orchestrator.core.hosts.discovery import MAX_NODES, NODE_BYTES, NODES_PER_PAGE, nodes_query, read_nodes
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import NameBudget
from orchestrator.core.text import pluralize
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.nodes import Node

_PROGRESS_INTERVAL_KEYS = 50_000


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


async def _read_page(cluster: Cluster, member: HostFacts, first_key: bytes, revision: int) -> KeyPage:
    output = await cluster.query(member.host, key_page_query(member, first_key, revision))
    if output.failure:
        raise ResponseError(output.detail or str(output.failure))
    return read_key_page(output.stdout)


async def read_live_nodes(cluster: Cluster, member: HostFacts) -> tuple[Node, ...]:
    """Read the Kubernetes Nodes from an etcd member. Raises ResponseError if it does not respond or lists too many."""
    nodes: list[Node] = []
    after, names = "", NameBudget()
    for _ in range(MAX_NODES // NODES_PER_PAGE):
        page, after = read_nodes(await cluster.query(member.host, nodes_query(member, after)), after)
        names.charge(repr(page), len(page) * NODE_BYTES)
        nodes += page
        if not after:
            return tuple(nodes)
        cluster.reporter.note(f"read {pluralize(len(nodes), 'Node')}")
    raise ResponseError(f"there are more than {MAX_NODES:,} Nodes")

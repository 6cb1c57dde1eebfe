"""Read all keys or all Nodes from a running etcd member, page by page. This changes nothing on the hosts."""

from __future__ import annotations

from collections.abc import Callable

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.cost.live_keys import FIRST_KEY, Page, page_look, read_page, refuse_endless
from orchestrator.core.hosts.discovery import NODE_BYTES, NODES_MAX, PAGE_NODES, nodes_look, read_nodes
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import Names
from orchestrator.core.text import pluralize
from orchestrator.etcd.members import AnswerError
from orchestrator.kubernetes.nodes import Node

_PROGRESS_INTERVAL_KEYS = 50_000


async def read_live_keys(
    cluster: Cluster, member: HostFacts, verb: str, add: Callable[[bytes, int], None]
) -> tuple[int, int]:
    """Call ``add`` with every key and its modification revision, all read at one revision of the store.

    Return that revision and the number of keys. ``verb`` starts the progress line, as in "counting the 12 live keys of
    HOST". Raises AnswerError if the member or its host does not respond.
    """
    page = await _read_page(cluster, member, FIRST_KEY, 0)
    revision, total, done = page.revision, page.of_keys, 0
    cluster.reporter.note(f"{verb} the {pluralize(total, 'live key')} of {member.host}")
    while True:
        refuse_endless(page, done)
        for key, mod_revision in page.keys:
            add(key, mod_revision)
        previously_done, done = done, done + len(page.keys)
        if page.further is None:
            return revision, done
        if previously_done // _PROGRESS_INTERVAL_KEYS != done // _PROGRESS_INTERVAL_KEYS:
            cluster.reporter.note(f"read {done:,} of {pluralize(total, 'key')}")
        if cluster.stop.requested:
            raise AnswerError("interrupted")
        page = await _read_page(cluster, member, page.further, revision)


async def _read_page(cluster: Cluster, member: HostFacts, first_key: bytes, revision: int) -> Page:
    output = await cluster.query(member.host, page_look(member, first_key, revision))
    if output.failure:
        raise AnswerError(output.detail or str(output.failure))
    return read_page(output.stdout)


async def read_live_nodes(cluster: Cluster, member: HostFacts) -> tuple[Node, ...]:
    """Read a member's Nodes. Raises AnswerError if the member does not respond or lists too many."""
    nodes: list[Node] = []
    after, names = "", Names()
    for _ in range(NODES_MAX // PAGE_NODES):
        page, after = read_nodes(await cluster.query(member.host, nodes_look(member, after)), after)
        names.keep(repr(page), len(page) * NODE_BYTES)
        nodes += page
        if not after:
            return tuple(nodes)
        cluster.reporter.note(f"read {pluralize(len(nodes), 'Node')}")
    raise AnswerError(f"it lists more than {NODES_MAX:,}")

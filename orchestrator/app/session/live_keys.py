"""Reads all live keys, or all Nodes, from one member, page by page. Changes nothing."""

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

_TOLD_EVERY_KEYS = 50_000


async def read_live_keys(
    cluster: Cluster, member: HostFacts, why: str, add: Callable[[bytes, int], None]
) -> tuple[int, int]:
    """Pass every key and its last revision to ``add``, all as of one revision.

    Returns that revision and the number of keys. ``why`` begins the line of progress; `the N live keys of HOST` follows
    it. Raises AnswerError if the member or its host does not answer.
    """
    page = await _read_page(cluster, member, FIRST_KEY, 0)
    revision, total, done = page.revision, page.of_keys, 0
    cluster.reporter.note(f"{why} the {pluralize(total, 'live key')} of {member.host}")
    while True:
        refuse_endless(page, done)
        for key, mod_revision in page.keys:
            add(key, mod_revision)
        before, done = done, done + len(page.keys)
        if page.further is None:
            return revision, done
        if before // _TOLD_EVERY_KEYS != done // _TOLD_EVERY_KEYS:
            cluster.reporter.note(f"read {done:,} of {pluralize(total, 'key')}")
        if cluster.stop.requested:
            raise AnswerError("interrupted")
        page = await _read_page(cluster, member, page.further, revision)


async def _read_page(cluster: Cluster, member: HostFacts, first: bytes, revision: int) -> Page:
    output = await cluster.query(member.host, page_look(member, first, revision))
    if output.failure:
        raise AnswerError(output.detail or str(output.failure))
    return read_page(output.stdout)


async def read_live_nodes(cluster: Cluster, member: HostFacts) -> tuple[Node, ...]:
    """Read the Nodes that a member has. Raises AnswerError if it does not answer, or lists too many."""
    nodes: list[Node] = []
    after, names = "", Names()
    for _ in range(NODES_MAX // PAGE_NODES):
        page, after = read_nodes(await cluster.query(member.host, nodes_look(member, after)), after)
        names.keep(repr(page), len(page) * NODE_BYTES)
        nodes += page
        if not after:
            return tuple(nodes)
        cluster.reporter.note(f"read {pluralize(len(nodes), 'Node')}")
    raise AnswerError(f"it counts more than {NODES_MAX:,}")

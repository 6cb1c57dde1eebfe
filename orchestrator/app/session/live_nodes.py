"""Read the Kubernetes Nodes from a running etcd member, page by page. This changes nothing on the hosts."""

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.discovery import (
    MAX_NODES,
    NODE_BYTES,
    NODES_PER_PAGE,
    nodes_query,
    read_nodes,
)
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import NameBudget
from orchestrator.core.text import pluralize
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.nodes import Node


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

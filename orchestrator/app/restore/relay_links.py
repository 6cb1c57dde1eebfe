"""Find out, before planning, how the masters can send files to each other. This changes nothing on the hosts."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.host_pods import read_host_pods
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import ssh_endpoints
from orchestrator.core.hosts.pods import HostWorkloads, host_volume_words
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.transfer.relay import Relay, keyscan_type, parse_transfer_facts, plan_relay
from orchestrator.kubernetes.volumes import Volume


async def discover_relay_links(cluster: Cluster, facts_by_host: Mapping[str, HostFacts]) -> Relay:
    """Return the links over which one master can send a file to another.

    Each master is queried for its transfer tools, and for the SSH host keys that it sees on the other masters. If a
    master does not respond, it will not forward files, but planning continues.
    """

    async def query(host: str, peers: tuple[str, ...]) -> str:
        return (await cluster.query(host, Script(file="observe/transfer.sh", values={"peers": peers}))).text

    return await _discover(cluster, facts_by_host, query)


async def discover_links_and_pods(
    cluster: Cluster, masters: Mapping[str, HostFacts], volumes: Sequence[Volume]
) -> tuple[Relay, HostWorkloads]:
    """Return the links between the masters and the pods of all hosts, with one SSH call to each host."""
    texts = {}

    async def query(host: str, peers: tuple[str, ...]) -> str:
        values: ScriptValues = {"host_volumes": host_volume_words(volumes), "peers": peers}
        output = await cluster.query(host, Script(file="observe/pods_and_transfer.sh", values=values))
        texts[host] = output.text
        facts = parse_facts(output.text)
        return facts.get("transfer", "")

    relay, workloads = await asyncio.gather(
        _discover(cluster, masters, query), read_host_pods(cluster, volumes, without=masters)
    )
    for host, text in sorted(texts.items()):
        workloads.add(host, text)
    return relay, workloads


async def _discover(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], query: Callable[[str, tuple[str, ...]], Awaitable[str]]
) -> Relay:
    """Plan the relay. ``query`` returns the output of `observe/transfer.sh` for a master and its peers."""
    cluster.reporter.note("checking connections between masters")
    masters = cluster.inventory.masters
    keys = {host.name: cluster.public_key(host.name) for host in masters}
    endpoints = {
        host.name: ssh_endpoints(host, facts_by_host[host.name], cluster.ssh_port(host.name)) for host in masters
    }

    def peer_arguments(host: str) -> tuple[str, ...]:
        words: list[str] = []
        for peer, key in keys.items():
            if peer != host and key:
                for address, port in endpoints[peer]:
                    words += (peer, address, str(port), keyscan_type(key))
        return tuple(words)

    outputs = await asyncio.gather(*(query(host, peer_arguments(host)) for host in keys))
    transfer_facts = dict(zip(keys, map(parse_transfer_facts, outputs), strict=True))
    return plan_relay(transfer_facts, endpoints, keys)

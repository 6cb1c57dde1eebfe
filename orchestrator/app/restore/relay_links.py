"""Find out, before planning, how the masters can send files to each other. This changes nothing on the hosts."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import ssh_endpoints
from orchestrator.core.model.call import Script
from orchestrator.core.transfer.relay import Relay, keyscan_type, parse_transfer_facts, plan_relay


async def discover_relay_links(cluster: Cluster, facts_by_host: Mapping[str, HostFacts]) -> Relay:
    """Return the links over which one master can send a file to another.

    Each master is queried for its transfer tools, and for the SSH host keys that it sees on the other masters. If a
    master does not respond, it will not forward files, but planning continues.
    """
    cluster.reporter.note("checking connections between masters")
    masters = cluster.inventory.masters
    keys = {host.name: cluster.public_key(host.name) for host in masters}
    endpoints = {
        host.name: ssh_endpoints(host, facts_by_host[host.name], cluster.ssh_port(host.name)) for host in masters
    }
    peer_arguments = {
        host.name: tuple(
            word
            for other in masters
            if other.name != host.name and keys[other.name]
            for address, port in endpoints[other.name]
            for word in (other.name, address, str(port), keyscan_type(keys[other.name]))
        )
        for host in masters
    }
    scripts = {
        name: Script(file="observe/transfer.sh", values={"peers": arguments})
        for name, arguments in peer_arguments.items()
    }
    outputs = await asyncio.gather(*(cluster.query(name, script) for name, script in scripts.items()))
    transfer_facts = {
        name: parse_transfer_facts(output.text) for name, output in zip(peer_arguments, outputs, strict=True)
    }
    return plan_relay(transfer_facts, endpoints, keys)

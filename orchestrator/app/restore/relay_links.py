"""Find out, before planning, how the masters can send files to each other. This changes nothing on the hosts."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping

from orchestrator.app.replay.locations import wal_locations
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import ssh_endpoints
from orchestrator.core.model.call import Script
from orchestrator.core.replay.sources import MAX_LISTING_BYTES, WalSource, parse_wal_listing
from orchestrator.core.transfer.relay import Relay, keyscan_type, parse_transfer_facts, plan_relay
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.etcd.wire import encode_varint


async def discover_relay_links(cluster: Cluster, facts_by_host: Mapping[str, HostFacts]) -> Relay:
    """Return the links over which one master can send a file to another.

    Each master is queried for its transfer tools, and for the SSH host keys that it sees on the other masters. If a
    master does not respond, it will not forward files, but planning continues.
    """

    async def query(host: str, peers: tuple[str, ...]) -> str:
        return (await cluster.query(host, Script(file="observe/transfer.sh", values={"peers": peers}))).text

    return await _discover(cluster, facts_by_host, query)


async def discover_links_and_wals(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], snapshot: SnapshotFacts
) -> tuple[Relay, list[WalSource]]:
    """Return the links between the masters and their copies of the WAL, with one SSH call to each master.

    Only the WALs of the snapshot's members can continue it, so the others may lack their owner and their end.
    """
    owners = owner_pattern(member.id for member in snapshot.members)
    wals: dict[str, list[WalSource]] = {}

    async def query(host: str, peers: tuple[str, ...]) -> str:
        etcd = facts_by_host[host].member.config
        assert etcd is not None, "the checks block a master without a configuration"
        values = {**wal_locations(cluster, host, etcd), "owners": owners, "peers": peers}
        output = await cluster.query(host, Script(file="observe/wal_and_transfer.sh", values=values), MAX_LISTING_BYTES)
        wals[host] = parse_wal_listing(host, output.text)
        facts = parse_facts(output.text)
        return facts.get("transfer", "")

    relay = await _discover(cluster, facts_by_host, query)
    return relay, [source for host in facts_by_host for source in wals[host]]


def owner_pattern(member_ids: Iterable[str]) -> str:
    """Return the value `owners` of `observe/wal.sh`. It selects every WAL if an id is malformed."""
    try:
        return "|".join(encode_varint(int(member_id, 16)).hex() for member_id in member_ids)
    except ValueError:
        return ""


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
    outputs = await asyncio.gather(*(query(name, peers) for name, peers in peer_arguments.items()))
    transfer_facts = dict(zip(peer_arguments, map(parse_transfer_facts, outputs), strict=True))
    return plan_relay(transfer_facts, endpoints, keys)

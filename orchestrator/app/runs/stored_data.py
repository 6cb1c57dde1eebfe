"""Read what the data on the masters' disks requires of etcd and the API servers."""

import asyncio
from collections.abc import Mapping
from dataclasses import replace

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.host_facts import ApiServerFacts, HostFacts
from orchestrator.core.hosts.stored_data import OLD_DATA_NAME, StoredData, parse_stored_data
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import query_script


async def _read_data(cluster: Cluster, facts: HostFacts, name: str, kept_by: str, prefix: str) -> StoredData | None:
    """Return a master's data, or None if it has none. What the run ``kept_by`` has set aside takes precedence."""
    etcd = facts.member.config
    if etcd is None:
        return None
    members = [etcd.member_path]
    if kept_by:
        members.insert(0, Master(cluster.inventory.host(facts.host), kept_by, facts, etcd).kept_path)
    script = query_script("observe/stored_data.sh", {"prefix": prefix, "members": tuple(members)})
    output = await cluster.query(facts.host, script)
    return parse_stored_data(name, parse_facts(output.text))


async def read_all_stored_data(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], name: str, kept_by: str = ""
) -> dict[str, StoredData]:
    hosts = facts_by_host.values()
    # The host of an external etcd does not know where the API servers keep their objects.
    api = next((facts.api for facts in hosts if facts.api.is_installed), ApiServerFacts())
    prefix = api.etcd_prefix.rstrip("/") + "/"
    found = await asyncio.gather(*(_read_data(cluster, facts, name, kept_by, prefix) for facts in hosts))
    return {host: data for host, data in zip(facts_by_host, found, strict=True) if data}


async def read_old_data(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], restore: Plan
) -> dict[str, StoredData]:
    """Return the data on which each host starts if the restore is undone, with the keys that it had before."""
    data_by_host = await read_all_stored_data(cluster, facts_by_host, OLD_DATA_NAME, kept_by=restore.run)
    shared = next(iter(data_by_host.values()), None)
    if shared is None:
        return {}
    return {
        host: replace(data_by_host.get(host, shared), served_with=restore.key_fingerprints.get(host, ()))
        for host in facts_by_host
    }

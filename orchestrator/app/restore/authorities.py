"""Compare the CA in a snapshot or in the live data with the masters' certificates."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Mapping
from typing import Any

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import read_live_values
from orchestrator.core.checks.trust import api_server_files, check_published_ca
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Finding
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.authorities import CA_CONFIGMAPS, published_ca
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore


def read_object(objects: OutlineStore, kind: str, name: str) -> dict[str, Any]:
    """Return the whole object, which is empty if it is missing or unreadable."""
    try:
        return read_schema().decode(objects.plain_value(kind, name)).value
    except (ObjectError, ValueError):
        return {}


def read_authorities(objects: OutlineStore) -> dict[str, bytes]:
    """Return the CA bundles, by the ConfigMap that has them."""
    present = [name for name in CA_CONFIGMAPS if name in objects.names("ConfigMap")]
    bundles = {name: published_ca(read_object(objects, "ConfigMap", name)) for name in present}
    return {name: bundle for name, bundle in bundles.items() if bundle}


async def compare_ca(
    cluster: Cluster, objects: OutlineStore, facts_by_host: Mapping[str, HostFacts], *, is_live: bool = False
) -> tuple[Finding, ...]:
    bundles = read_authorities(objects)
    hosts = [host.name for host in cluster.inventory.hosts_to_stop if host.name in facts_by_host]
    foreign = await asyncio.gather(*(_find_foreign(cluster, bundles, facts_by_host[host]) for host in hosts))
    return tuple(check_published_ca(dict(zip(hosts, foreign, strict=True)), is_live=is_live))


async def compare_live_ca(
    cluster: Cluster, member: HostFacts, facts_by_host: Mapping[str, HostFacts]
) -> tuple[Finding, ...]:
    objects = OutlineStore(f"{member.api.etcd_prefix}/".encode())
    keys = [objects.etcd_key("ConfigMap", name) for name in CA_CONFIGMAPS]
    try:
        values = await read_live_values(cluster, member, keys)
    except ResponseError:  # other checks report a member that cannot be read
        return ()
    return await compare_ca(cluster, objects.with_changes(values), facts_by_host, is_live=True)


async def _find_foreign(cluster: Cluster, bundles: Mapping[str, bytes], facts: HostFacts) -> list[str]:
    own_sha256 = facts.member.trust.files.get(facts.api.client_ca)
    differing = [name for name, bundle in bundles.items() if hashlib.sha256(bundle).hexdigest() != own_sha256]
    if facts.is_rebuilt or not own_sha256 or not differing:
        return []

    from orchestrator.adapters.certificates import is_foreign_ca

    # Some clusters have one CA for clients, and publish another, which has issued the API server's certificate.
    files = (facts.api.client_ca, *api_server_files(facts, ["tls-cert-file"]))
    output = await cluster.query(facts.host, Script(file="observe/public_certificates.sh", values={"files": files}))
    if output.exit_code != 0:
        return []
    return [name for name in differing if is_foreign_ca(bundles[name], output.stdout)]

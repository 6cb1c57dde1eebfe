"""Compare the CA in a snapshot or in the live data with the masters' certificates."""

import asyncio
import hashlib
from collections.abc import Mapping
from typing import Any

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import read_live_values
from orchestrator.core.checks.trust import api_server_files, check_published_ca
from orchestrator.core.cost.live_keys import newest_serving_member
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Finding
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.authorities import CA_CONFIGMAPS, published_ca
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore
lazy from orchestrator.adapters.certificates import is_foreign_ca


def read_object(objects: OutlineStore, kind: str, name: str) -> dict[str, Any]:
    """Return the whole object, which is empty if it is missing or unreadable."""
    try:
        return read_schema().decode(objects.plain_value(kind, name)).value
    except ObjectError, ValueError:
        return {}


def read_authorities(objects: OutlineStore) -> dict[str, bytes]:
    """Return the CA bundles, by the ConfigMap that has them."""
    present = [name for name in CA_CONFIGMAPS if name in objects.names("ConfigMap")]
    bundles = {name: published_ca(read_object(objects, "ConfigMap", name)) for name in present}
    return {name: bundle for name, bundle in bundles.items() if bundle}


def remember_authorities(cluster: Cluster, objects: OutlineStore) -> None:
    cluster.authorities.update(bundle.decode(errors="replace").strip() for bundle in read_authorities(objects).values())


async def read_present_authorities(cluster: Cluster) -> str | None:
    """Remember the live data's CAs, and return the API servers' certificates, or None if no host shows them."""
    hosts = [host.name for host in cluster.inventory.hosts_to_stop]
    observed = (await cluster.observe(hosts, all_must_answer=False, afresh=True, optional=hosts)).facts_by_host
    if any(facts.is_rebuilt for facts in observed.values()):  # the archive's CA is the snapshot's
        return "\n".join(cluster.authorities) or None
    own = await asyncio.gather(*(_read_own(cluster, facts) for facts in observed.values() if facts.api.client_ca))
    if member := newest_serving_member(observed):
        remember_authorities(cluster, await _read_live_configmaps(cluster, member))
    return b"\n".join(filter(None, own)).decode(errors="replace") or None


async def compare_ca(
    cluster: Cluster, objects: OutlineStore, facts_by_host: Mapping[str, HostFacts], *, is_live: bool = False
) -> tuple[Finding, ...]:
    bundles = read_authorities(objects)
    hosts = [host.name for host in cluster.inventory.hosts_to_stop if host.name in facts_by_host]
    foreign = await asyncio.gather(*(find_foreign(cluster, bundles, facts_by_host[host]) for host in hosts))
    return tuple(check_published_ca(dict(zip(hosts, foreign, strict=True)), is_live=is_live))


async def compare_live_ca(
    cluster: Cluster, member: HostFacts, facts_by_host: Mapping[str, HostFacts]
) -> tuple[Finding, ...]:
    return await compare_ca(cluster, await _read_live_configmaps(cluster, member), facts_by_host, is_live=True)


async def _read_live_configmaps(cluster: Cluster, member: HostFacts) -> OutlineStore:
    objects = OutlineStore(f"{member.api.etcd_prefix}/".encode())
    keys = [objects.etcd_key("ConfigMap", name) for name in CA_CONFIGMAPS]
    try:
        return objects.with_changes(await read_live_values(cluster, member, keys))
    except ResponseError:  # other checks report a member that cannot be read
        return objects


async def find_foreign(cluster: Cluster, bundles: Mapping[str, bytes], facts: HostFacts) -> list[str]:
    own_sha256 = facts.member.trust.files.get(facts.api.client_ca)
    differing = [name for name, bundle in bundles.items() if hashlib.sha256(bundle).hexdigest() != own_sha256]
    if facts.is_rebuilt or not own_sha256 or not differing:
        return []

    own = await _read_own(cluster, facts)
    return [name for name in differing if own and is_foreign_ca(bundles[name], own)]


async def _read_own(cluster: Cluster, facts: HostFacts) -> bytes | None:
    # Some clusters have one CA for clients, and publish another, which has issued the API server's certificate.
    files = (facts.api.client_ca, *api_server_files(facts, ["tls-cert-file"]))
    output = await cluster.query(facts.host, Script(file="observe/public_certificates.sh", values={"files": files}))
    return output.stdout if output.exit_code == 0 else None

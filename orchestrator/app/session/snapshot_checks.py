"""The checks that need a snapshot's objects, and not only its facts. `plan`, `check` and `rehearse` share them."""

from collections.abc import Mapping

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.app.session.token_secrets import check_token_secrets
from orchestrator.core.checks.snapshot import check_has_objects
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.stored_data import SNAPSHOT_NAME
from orchestrator.core.model.finding import Finding
lazy from orchestrator.app.session.key_trial import EncryptedValues
lazy from orchestrator.app.session.master_keys import try_master_keys


async def check_objects(
    cluster: Cluster, scan: SnapshotScan, facts_by_host: Mapping[str, HostFacts], name: str = SNAPSHOT_NAME
) -> list[Finding]:
    """Check that the API servers would find objects, decrypt them and accept their tokens. ``name`` is the data's."""
    hosts = [facts_by_host[host.name] for host in cluster.inventory.hosts_to_stop if host.name in facts_by_host]
    findings: list[Finding] = []
    if any(map(_serves_kubernetes, hosts)):
        findings += check_has_objects(scan.contents)
    if scan.contents.encryption:  # otherwise the keys stay on the masters, and the ciphers are not loaded
        cluster.reporter.note(f"trying the encryption keys on {name}")
        values = EncryptedValues.of(scan.parsed.keys, scan.contents.prefix)
        findings += await try_master_keys(cluster, values, name, hosts)
    return findings + await check_token_secrets(cluster, scan, hosts)


def _serves_kubernetes(facts: HostFacts) -> bool:
    """Count the live data too, because the inventory of an external etcd need not list its API servers."""
    live = facts.member.live
    return facts.api.is_installed or bool(live and live.kube_system_uid)

"""Run every check. This module imports all checks, so only the commands that need them import it."""

from collections.abc import Iterator, Mapping, Sequence

from orchestrator.core.checks import blockers
from orchestrator.core.checks.bump import check_bump, check_stale_watches
from orchestrator.core.checks.cluster import (
    check_client_ports,
    check_enough_masters,
    check_left_out_masters,
    check_peer_addresses,
)
from orchestrator.core.checks.encryption import check_equal_keys
from orchestrator.core.checks.etcd import check_etcd_settings, check_verification_possible
from orchestrator.core.checks.etcd_endpoints import check_etcd_endpoints, check_foreign_clients
from orchestrator.core.checks.health import check_live_alarms
from orchestrator.core.checks.hosts import (
    NEEDED_TOOLS,
    check_api_login,
    check_host_usable,
    check_required_tools,
    check_unknown_api_server,
)
from orchestrator.core.checks.manual import AIDED_METHOD, RestoreMethod, check_manual_strategy
from orchestrator.core.checks.membership import check_membership
from orchestrator.core.checks.node import check_disk_pressure, check_kubelet_and_runtime, check_start_requirements
from orchestrator.core.checks.quorum import check_quorum, warn_of_returning_quorum
from orchestrator.core.checks.snapshot import check_snapshot_matches, check_snapshot_nodes
from orchestrator.core.checks.split import check_split_cluster
from orchestrator.core.checks.start import check_can_start
from orchestrator.core.checks.trust import check_certificate_expiry, check_etcd_certificates, check_shared_credentials
from orchestrator.core.checks.v2_store import check_v2_is_lost
from orchestrator.core.checks.volume import check_data_volume, check_disk_space
from orchestrator.core.hosts.bare import is_empty
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.stored_data import snapshot_data
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides, sort_findings
from orchestrator.etcd.snapshot import SnapshotFacts


def check_all(
    inventory: Inventory,
    snapshot: SnapshotFacts | None,
    facts_by_host: Mapping[str, HostFacts],
    overrides: frozenset[str],
    method: RestoreMethod = AIDED_METHOD,
    *,
    is_own: bool = False,
) -> tuple[Finding, ...]:
    """Run all checks and return their findings, blockers first.

    ``facts_by_host`` has an entry for every reachable host. Blockers that are named in ``overrides`` become warnings.
    ``is_own`` says that the snapshot is confirmed to come from this cluster.
    """
    findings = (
        *_check_each_host(inventory, snapshot, facts_by_host, method),
        *_check_cluster(inventory, snapshot, facts_by_host, is_own=is_own),
    )
    findings += tuple(check_enough_masters(inventory, method))
    findings += (
        *check_bump(inventory, facts_by_host, method, snapshot),
        *check_stale_watches(inventory, facts_by_host, method),
    )
    findings += tuple(check_manual_strategy(inventory, facts_by_host, method)) if method.strategy == "manual" else ()
    if snapshot and Check.QUORUM_HEALTHY in overrides:
        findings += tuple(warn_of_returning_quorum(Membership(inventory, facts_by_host)))
    return sort_findings(_without_consequences([apply_overrides(finding, overrides) for finding in findings]))


def _without_consequences(findings: Sequence[Finding]) -> Iterator[Finding]:
    """Drop the findings that are mere symptoms of expired certificates, as long as the expiry is a blocker."""
    expired = [finding for finding in blockers(findings) if finding.name == Check.CERTIFICATE_EXPIRY]
    hosts = {host for finding in expired for host in (finding.host, *finding.hosts)}
    consequences = (Check.CLIENT_PORT, Check.MEMBER_DOWN, Check.MEMBER_REFUSES)
    return (finding for finding in findings if not (finding.name in consequences and finding.host in hosts))


def lasting_blockers(
    inventory: Inventory, snapshot: SnapshotFacts | None, facts_by_host: Mapping[str, HostFacts], method: RestoreMethod
) -> tuple[Finding, ...]:
    """Return the findings that would still block a restore after the quorum is lost."""
    overrides = frozenset({Check.QUORUM_HEALTHY})
    return blockers(check_all(inventory, snapshot, facts_by_host, overrides, method))


def _check_each_host(
    inventory: Inventory, snapshot: SnapshotFacts | None, facts_by_host: Mapping[str, HostFacts], method: RestoreMethod
) -> Iterator[Finding]:
    nodes = snapshot.nodes if snapshot else ()
    for host in inventory.masters:
        if facts := facts_by_host.get(host.name):
            yield from facts.faults
            yield from check_host_usable(host, facts)
            if not is_empty(facts):  # kubelet cannot stay up before it is configured
                yield from check_kubelet_and_runtime(host, facts, nodes)
            yield from facts.unmet_prerequisites
            yield from check_unknown_api_server(host, facts)
            yield from check_data_volume(host, facts, method)
            yield from check_etcd_certificates(host, facts)
            yield from check_start_requirements(host, facts)
            yield from check_api_login(host, facts)
            yield from check_etcd_settings(host, facts)
            yield from check_verification_possible(host, facts, snapshot)
            if snapshot:
                yield from check_disk_space(host, facts, snapshot, method)
    for host in inventory.api_hosts:
        if facts := facts_by_host.get(host.name):
            yield from facts.faults
            yield from check_host_usable(host, facts)
            yield from check_kubelet_and_runtime(host, facts, nodes)
            yield from check_start_requirements(host, facts)
            yield from check_api_login(host, facts)
    for host in inventory.workers:
        if host.name in facts_by_host:
            yield from check_required_tools(host, facts_by_host[host.name], NEEDED_TOOLS)
            yield from check_kubelet_and_runtime(host, facts_by_host[host.name])
            yield from check_disk_pressure(host, facts_by_host[host.name], inventory.policies.workers.restart)


def _check_cluster(
    inventory: Inventory, snapshot: SnapshotFacts | None, facts_by_host: Mapping[str, HostFacts], *, is_own: bool
) -> Iterator[Finding]:
    """Run the checks that compare the hosts with each other, with the inventory and with the snapshot."""
    masters = [(host, facts_by_host[host.name]) for host in inventory.masters if host.name in facts_by_host]
    yield from check_left_out_masters(inventory, facts_by_host)
    membership = Membership(inventory, facts_by_host)
    yield from check_membership(membership)
    yield from check_quorum(membership, restores=snapshot is not None)
    yield from check_client_ports(masters)
    yield from check_foreign_clients(inventory, snapshot, facts_by_host)
    yield from check_peer_addresses(inventory, facts_by_host)
    yield from check_shared_credentials(
        (host, facts_by_host[host.name]) for host in inventory.hosts_to_stop if host.name in facts_by_host
    )
    yield from check_etcd_endpoints(inventory, facts_by_host)
    control_plane = {
        host.name: facts_by_host[host.name] for host in inventory.hosts_to_stop if host.name in facts_by_host
    }
    yield from check_certificate_expiry(control_plane)
    yield from check_live_alarms({name: facts for side in membership.sides for name, facts in side.serving.items()})
    yield from check_split_cluster(membership)
    yield from check_equal_keys({name: facts for name, facts in control_plane.items() if facts.api.is_installed})
    if snapshot:
        yield from check_v2_is_lost(facts for _, facts in masters)
        yield from check_snapshot_matches(snapshot, masters, inventory.left_out, is_own=is_own)
        yield from check_snapshot_nodes(
            snapshot, [(host, facts_by_host[host.name]) for host in inventory.hosts if host.name in facts_by_host]
        )
        for facts in control_plane.values():
            yield from check_can_start(facts, snapshot_data(snapshot))

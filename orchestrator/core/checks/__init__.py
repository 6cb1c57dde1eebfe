"""Preflight checks, which compare the inventory, the hosts' facts and the snapshot before anything changes.

Each check yields findings. A blocker prevents a plan from being made. If a finding has ``can_override``, the operator
can turn it into a warning with `--override NAME`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from orchestrator.core.checks.bump import blind_pods, bump
from orchestrator.core.checks.clients import clients
from orchestrator.core.checks.cluster import addresses_fit, clients_answered, enough_masters, left_out, policy
from orchestrator.core.checks.encryption import check_encryption
from orchestrator.core.checks.etcd import can_be_proven, etcd_fits, versions_fit
from orchestrator.core.checks.etcd_clients import etcd_clients
from orchestrator.core.checks.health import live_alarms, split_cluster
from orchestrator.core.checks.hosts import NEEDED_TOOLS, api_is_known, api_login, host_is_usable, tools
from orchestrator.core.checks.manual import manual
from orchestrator.core.checks.members import members_fit
from orchestrator.core.checks.needs import needs
from orchestrator.core.checks.node import node
from orchestrator.core.checks.options import AIDED, Method
from orchestrator.core.checks.quorum import quorum
from orchestrator.core.checks.snapshot import nodes_fit, snapshot_fits
from orchestrator.core.checks.trust import certificates, expiry, trust_is_shared
from orchestrator.core.checks.volume import WAL_BYTES, data_volume, room
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, Severity, in_order, overridden

if TYPE_CHECKING:
    from orchestrator.etcd.snapshot import SnapshotFacts

__all__ = ["AIDED", "NEEDED_TOOLS", "WAL_BYTES", "Method", "blockers", "check_all", "left_out"]


def check_all(
    inventory: Inventory,
    snapshot: SnapshotFacts | None,
    facts_by_host: Mapping[str, HostFacts],
    overrides: frozenset[str],
    method: Method = AIDED,
) -> tuple[Finding, ...]:
    """Run all checks and return their findings, blockers first.

    ``facts_by_host`` has an entry for every reachable host. Blockers that are named in ``overrides`` become warnings.
    """
    findings = (
        *policy(inventory),
        *_check_each_host(inventory, snapshot, facts_by_host, method),
        *_check_cluster(inventory, snapshot, facts_by_host),
    )
    findings += tuple(enough_masters(inventory, method))
    findings += (*bump(inventory, facts_by_host, method, snapshot), *blind_pods(inventory, facts_by_host, method))
    findings += tuple(manual(inventory, facts_by_host, method)) if method.strategy == "manual" else ()
    return in_order(_without_consequences([overridden(finding, overrides) for finding in findings]))


def _without_consequences(findings: Sequence[Finding]) -> Iterator[Finding]:
    """Drop the findings that are mere symptoms of expired certificates, as long as the expiry is a blocker."""
    expired = [finding for finding in blockers(findings) if finding.name == "certificate-expiry"]
    hosts = {host for finding in expired for host in (finding.host, *finding.hosts)}
    consequences = ("client-port", "member-down", "member-refuses")
    return (finding for finding in findings if not (finding.name in consequences and finding.host in hosts))


def blockers(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return the findings that block a restore."""
    return tuple(finding for finding in findings if finding.severity is Severity.BLOCK)


def _check_each_host(
    inventory: Inventory, snapshot: SnapshotFacts | None, facts_by_host: Mapping[str, HostFacts], method: Method
) -> Iterator[Finding]:
    """Run the checks that concern a single host."""
    for host in inventory.masters:
        if facts := facts_by_host.get(host.name):
            yield from facts.faults
            yield from host_is_usable(host, facts)
            yield from node(host, facts)
            yield from facts.unfit
            yield from api_is_known(host, facts)
            yield from data_volume(host, facts, method)
            yield from certificates(host, facts)
            yield from needs(host, facts)
            yield from api_login(host, facts)
            yield from etcd_fits(host, facts, snapshot)
            yield from can_be_proven(host, facts)
            if snapshot:
                yield from room(host, facts, snapshot, method)
    for host in inventory.api_hosts:
        if facts := facts_by_host.get(host.name):
            yield from facts.faults
            yield from host_is_usable(host, facts)
            yield from node(host, facts)
            yield from needs(host, facts)
            yield from api_login(host, facts)
    for host in inventory.workers:
        if host.name in facts_by_host:
            yield from tools(host, facts_by_host[host.name], NEEDED_TOOLS)
            yield from node(host, facts_by_host[host.name])


def _check_cluster(
    inventory: Inventory, snapshot: SnapshotFacts | None, facts_by_host: Mapping[str, HostFacts]
) -> Iterator[Finding]:
    """Run the checks that compare the hosts with each other, with the inventory and with the snapshot."""
    masters = [(host, facts_by_host[host.name]) for host in inventory.masters if host.name in facts_by_host]
    yield from left_out(inventory, facts_by_host)
    yield from members_fit(inventory, {host.name: facts for host, facts in masters})
    yield from quorum(inventory, facts_by_host, restores=snapshot is not None)
    yield from clients_answered(masters)
    yield from clients(inventory, snapshot, facts_by_host)
    yield from addresses_fit(inventory, facts_by_host)
    yield from trust_is_shared(
        (host, facts_by_host[host.name]) for host in inventory.stopped if host.name in facts_by_host
    )
    yield from etcd_clients(inventory, facts_by_host)
    control_plane = {host.name: facts_by_host[host.name] for host in inventory.stopped if host.name in facts_by_host}
    yield from expiry(control_plane)
    yield from live_alarms({host.name: facts for host, facts in masters})
    yield from split_cluster({host.name: facts for host, facts in masters})
    yield from check_encryption(
        snapshot, {name: facts for name, facts in control_plane.items() if facts.api.is_installed}
    )
    if snapshot:
        yield from snapshot_fits(snapshot, masters)
        yield from nodes_fit(
            snapshot, [(host, facts_by_host[host.name]) for host in inventory.hosts if host.name in facts_by_host]
        )
        yield from versions_fit(snapshot, masters)

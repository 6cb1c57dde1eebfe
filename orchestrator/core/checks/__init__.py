"""Checks before anything changes: pure functions from what was declared and observed to findings.

If there is a blocker, no plan is made. A finding with `can_override` can be overridden by its name: `--override NAME`.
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
    views: Mapping[str, HostFacts],
    overrides: frozenset[str],
    method: Method = AIDED,
) -> tuple[Finding, ...]:
    """All findings, blockers first. ``views`` has every reachable host by name; overridden blockers become warnings."""
    found = (*policy(inventory), *_of_hosts(inventory, snapshot, views, method), *_of_all(inventory, snapshot, views))
    found += tuple(enough_masters(inventory, method))
    found += (*bump(inventory, views, method, snapshot), *blind_pods(inventory, views, method))
    found += tuple(manual(inventory, views, method)) if method.strategy == "manual" else ()
    return in_order(_without_consequences([overridden(finding, overrides) for finding in found]))


def _without_consequences(findings: Sequence[Finding]) -> Iterator[Finding]:
    """Drop what only follows from expired certificates, as long as those block."""
    expired = [finding for finding in blockers(findings) if finding.name == "certificate-expiry"]
    hosts = {host for finding in expired for host in (finding.host, *finding.hosts)}
    consequences = ("client-port", "member-down", "member-refuses")
    return (finding for finding in findings if not (finding.name in consequences and finding.host in hosts))


def blockers(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    return tuple(finding for finding in findings if finding.severity is Severity.BLOCK)


def _of_hosts(
    inventory: Inventory, snapshot: SnapshotFacts | None, views: Mapping[str, HostFacts], method: Method
) -> Iterator[Finding]:
    """Findings that concern one host each."""
    for host in inventory.masters:
        if view := views.get(host.name):
            yield from view.faults
            yield from host_is_usable(host, view)
            yield from node(host, view)
            yield from view.unfit
            yield from api_is_known(host, view)
            yield from data_volume(host, view, method)
            yield from certificates(host, view)
            yield from needs(host, view)
            yield from api_login(host, view)
            yield from etcd_fits(host, view, snapshot)
            yield from can_be_proven(host, view)
            if snapshot:
                yield from room(host, view, snapshot, method)
    for host in inventory.api_hosts:
        if view := views.get(host.name):
            yield from view.faults
            yield from host_is_usable(host, view)
            yield from node(host, view)
            yield from needs(host, view)
            yield from api_login(host, view)
    for host in inventory.workers:
        if host.name in views:
            yield from tools(host, views[host.name], NEEDED_TOOLS)
            yield from node(host, views[host.name])


def _of_all(inventory: Inventory, snapshot: SnapshotFacts | None, views: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Findings from comparing hosts with each other, with the inventory and with the snapshot."""
    masters = [(host, views[host.name]) for host in inventory.masters if host.name in views]
    yield from left_out(inventory, views)
    yield from members_fit(inventory, {host.name: view for host, view in masters})
    yield from quorum(inventory, views, restores=snapshot is not None)
    yield from clients_answered(masters)
    yield from clients(inventory, snapshot, views)
    yield from addresses_fit(inventory, views)
    yield from trust_is_shared((host, views[host.name]) for host in inventory.stopped if host.name in views)
    yield from etcd_clients(inventory, views)
    control = {host.name: views[host.name] for host in inventory.stopped if host.name in views}
    yield from expiry(control)
    yield from live_alarms({host.name: view for host, view in masters})
    yield from split_cluster({host.name: view for host, view in masters})
    yield from check_encryption(snapshot, {name: view for name, view in control.items() if view.api.is_installed})
    if snapshot:
        yield from snapshot_fits(snapshot, masters)
        yield from nodes_fit(snapshot, [(host, views[host.name]) for host in inventory.hosts if host.name in views])
        yield from versions_fit(snapshot, masters)

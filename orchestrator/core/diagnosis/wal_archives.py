"""Report what the masters' WAL archives cover."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from orchestrator.core.backups.wal_archive import describe_gap, read_wal_status
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, warn


def check_wal_archives(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Report the recoverable window of each master that archives its WAL, and warn of gaps and failing archivers.

    Only `check` runs this; no restore needs it.
    """
    for host in inventory.masters:
        facts = facts_by_host.get(host.name)
        status = read_wal_status(facts.wal_archivers, inventory.cluster) if facts else None
        if status is None:
            continue
        yield Finding(name=Check.WAL_ARCHIVE, severity=Severity.INFO, host=host.name, what=status.summary)
        if status.failure:
            remedy = f"remove the cause, then on {host.name}: systemctl start {_units(inventory.cluster)}"
            yield warn(Check.WAL_ARCHIVE, host.name, f"the WAL is not being archived: {status.failure}", remedy)
        for gap in status.gaps:
            remedy = "to recover a moment in the gap, use another master's archive; later backups are not affected"
            yield warn(Check.WAL_GAP, host.name, f"the WAL archive has a {describe_gap(gap)}", remedy)


def _units(cluster: str) -> str:
    return f"orchestrator-wal-{cluster}.timer orchestrator-wal-{cluster}.service"

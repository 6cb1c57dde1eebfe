"""Report what the masters' WAL archives cover."""

from collections.abc import Iterator, Mapping

from orchestrator.core.backups.archiver import Archiver, evaluate_archive, read_archiver
from orchestrator.core.backups.recoverable import Listings
from orchestrator.core.backups.wal_archive import describe_gap
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, warn


def find_archivers(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> dict[str, Archiver]:
    found = {host: read_archiver(facts.wal_archivers, inventory.cluster) for host, facts in facts_by_host.items()}
    return {host: archiver for host, archiver in found.items() if archiver}


def check_wal_archives(
    inventory: Inventory, facts_by_host: Mapping[str, HostFacts], listings: Listings
) -> Iterator[Finding]:
    """Report the recoverable window of each master that archives its WAL, and warn of gaps and failing archivers.

    Only `check` runs this; no restore needs it.
    """
    for host, archiver in find_archivers(inventory, facts_by_host).items():
        status = evaluate_archive(archiver, host, listings, facts_by_host)
        summary = status.summary if host in listings else "its backups could not be listed, so its window is unknown"
        yield Finding(name=Check.WAL_ARCHIVE, severity=Severity.INFO, host=host, what=summary)
        if status.failure:
            remedy = "`backup status` prints the command that clears this"
            yield warn(Check.WAL_ARCHIVE, host, f"the WAL is not being archived: {status.failure}", remedy)
        for gap in status.gaps:
            remedy = "to recover a moment in the gap, use another master's archive; later backups are not affected"
            yield warn(Check.WAL_GAP, host, f"the WAL archive has a {describe_gap(gap)}", remedy)

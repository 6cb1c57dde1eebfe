"""Checks of a backup's facts file against the masters: has the cluster changed since the backup."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from orchestrator.core.backups.catalog import BackupMetadata, ScheduledFacts, read_facts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.text import printable
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.formats import FormatError


def check_metadata(
    text: bytes, snapshot: SnapshotFacts, inventory: Inventory, views: Mapping[str, HostFacts]
) -> Iterator[Finding]:
    """Compare the cluster with the facts file beside the snapshot, or report why that is not possible."""
    try:
        facts = read_facts(text)
    except FormatError as error:
        what = f"facts file beside the snapshot ignored: it is {printable(str(error))}"
        yield warn("other-facts", "", what, "make sure that this is the snapshot you want")
    else:
        yield from changed_since(facts, snapshot, inventory, views)


def changed_since(
    facts: BackupMetadata | ScheduledFacts,
    snapshot: SnapshotFacts,
    inventory: Inventory,
    views: Mapping[str, HostFacts],
) -> Iterator[Finding]:
    """Findings for what differs from the facts in the file next to the snapshot.

    Facts that describe another file are ignored: a copy may have been renamed. Sums are compared, not paths, because a
    file that was moved has not changed. A master whose API server's files could not be read has no finding.
    """
    if (facts.snapshot.size_bytes, facts.snapshot.sha256) != (snapshot.size_bytes, snapshot.sha256):
        what = "facts file beside the snapshot ignored: it describes another file"
        yield warn("other-facts", "", what, "make sure that this is the snapshot you want")
        return
    if facts.cluster != inventory.cluster:
        yield block(
            "other-cluster",
            "",
            f"the facts file beside the snapshot names the cluster {facts.cluster}; this cluster is "
            f"{inventory.cluster}",
            "take a snapshot of this cluster; if it was renamed, or you want to replace it: --override other-cluster",
            can_override=True,
        )
    if not facts.has_quorum:
        what = f"the backup is what {facts.host} alone had, without a quorum: it may lack writes that others had"
        yield warn("no-quorum", "", what, "if another master still has its data, compare `backup --all-masters`")
    for host in inventory.stopped:
        known = views[host.name].member.trust.files if host.name in views else {}
        gone = [path for path, sha256 in facts.shared_files.items() if sha256 not in known.values()]
        if known and gone:
            yield warn(
                "changed-since",
                host.name,
                f"files differ from when the backup was taken ({facts.taken_at_utc}, on {facts.host}): "
                f"{', '.join(sorted(gone))}",
                "after the restore, tokens or data made with the old files may be refused: make sure that "
                "its API server still has the old keys",
            )

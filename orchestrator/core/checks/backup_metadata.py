"""Check what has changed since a backup's metadata was written."""

from collections.abc import Iterator, Mapping, Sequence

from orchestrator.core.backups.catalog import BackupMetadata, ScheduledBackupMetadata, read_backup_metadata
from orchestrator.core.backups.rollbacks import Rollback
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.text import format_utc, printable
from orchestrator.core.times import parse_timestamp
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.formats import FormatError


def check_metadata(
    text: bytes,
    snapshot: SnapshotFacts,
    inventory: Inventory,
    facts_by_host: Mapping[str, HostFacts],
    rollbacks: Sequence[Rollback] = (),
) -> Iterator[Finding]:
    """Compare the cluster with the backup's metadata, or warn that the metadata cannot be used.

    ``text`` is the content of the metadata file next to the snapshot.
    """
    try:
        metadata = read_backup_metadata(text)
    except FormatError as error:
        what = f"metadata file next to the snapshot ignored: it is {printable(str(error))}"
        yield warn(Check.OTHER_FACTS, "", what, "make sure that this is the snapshot you want")
    else:
        yield from check_changes_since_backup(metadata, snapshot, inventory, facts_by_host, rollbacks)


def check_changes_since_backup(
    metadata: BackupMetadata | ScheduledBackupMetadata,
    snapshot: SnapshotFacts,
    inventory: Inventory,
    facts_by_host: Mapping[str, HostFacts],
    rollbacks: Sequence[Rollback] = (),
) -> Iterator[Finding]:
    """Report how the cluster differs from the backup's metadata.

    Metadata that describes another snapshot is ignored, because a backup file may have been renamed.

    The shared files are those that must be equal on all masters: the API server's client CA, service account keys and
    encryption configuration. They are compared by checksum, not by path, because a file that was only moved has not
    changed. A host is skipped if its shared files could not be read.
    """
    if (metadata.snapshot.size_bytes, metadata.snapshot.sha256) != (snapshot.size_bytes, snapshot.sha256):
        what = "metadata file next to the snapshot ignored: it describes another file"
        yield warn(Check.OTHER_FACTS, "", what, "make sure that this is the snapshot you want")
        return
    if metadata.cluster != inventory.cluster:
        yield block(
            Check.OTHER_CLUSTER,
            "",
            f"the metadata file next to the snapshot is for the cluster {metadata.cluster}; this cluster is "
            f"{inventory.cluster}",
            "take a snapshot of this cluster; if it was renamed, or you want to replace it: --override other-cluster",
            can_override=True,
        )
    for rollback in rollbacks:
        if rollback.covers(parse_timestamp(metadata.taken_at_utc) or 0):
            what = f"the backup has the data that run {rollback.run} has rolled back"
            remedy = f"unless you want that data again, specify a backup from before {format_utc(rollback.from_s)}"
            yield warn(Check.ROLLED_BACK, "", what, f"{remedy} or after {format_utc(rollback.until_s)}")
    if not metadata.has_quorum:
        what = f"the backup was taken from {metadata.host} without a confirmed quorum: it may lack newer writes"
        has_newer = any(facts.member.revision > snapshot.revision for facts in facts_by_host.values())
        has_quorum = any(facts.member.has_quorum for facts in facts_by_host.values())
        yield warn(
            Check.NO_QUORUM,
            "",
            what,
            "`restore --salvage` recovers the newest data" if has_newer and not has_quorum else "",
        )
    for host in inventory.hosts_to_stop:
        checksums = facts_by_host[host.name].member.trust.files if host.name in facts_by_host else {}
        changed = [path for path, sha256 in metadata.shared_files.items() if sha256 not in checksums.values()]
        if checksums and changed:
            yield warn(
                Check.CHANGED_SINCE,
                host.name,
                f"files differ from when the backup was taken ({metadata.taken_at_utc}, on {metadata.host}): "
                f"{', '.join(sorted(changed))}",
                "after the restore, tokens or data created with the old files may be rejected: make sure that "
                "its API server still has the old keys",
            )

"""Find out whether a backup's secrets archive still has the encryption keys that the masters have lost."""

from pathlib import Path

from orchestrator.adapters.objects.at_rest import parse_keys
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.key_trial import EncryptedValues
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.app.sources.archives import find_archive, has_archive
from orchestrator.core.text import printable
from orchestrator.distros.encryption_file import has_encryption_keys
from orchestrator.errors import OrchestratorError


async def describe_archived_keys(
    source: ReadableSnapshot, scan: SnapshotScan, identity: Path | None, cluster: Cluster
) -> str:
    """Return a sentence for the refusal of a snapshot that the masters cannot decrypt."""
    try:
        return printable(await _describe(source, scan, identity, cluster))
    except OrchestratorError as error:
        return f"a secrets archive may have the snapshot's keys, but {error.message}"


async def _describe(source: ReadableSnapshot, scan: SnapshotScan, identity: Path | None, cluster: Cluster) -> str:
    if not await has_archive(source, cluster):
        return "no secrets archive with the snapshot's keys was found beside it"
    archive = await find_archive(source, identity, cluster)
    values = EncryptedValues.of(scan.parsed.keys, scan.contents.prefix)
    if values.has_kms:
        return "it is unknown whether the secrets archive could rebuild the masters: only the KMS provider has the keys"
    for host, files in archive.files.items():
        for file in filter(has_encryption_keys, files):
            if not values.unreadable_with(parse_keys(file.content, f"the archive's {file.path}")):
                return (
                    f"the snapshot's keys are in {host}{file.path} in {archive.address}, "
                    "so `restore --with-secrets` could still rebuild empty masters"
                )
    return f"{archive.address} lacks the snapshot's keys too, so it cannot rebuild the masters either"

"""Read all that the checks and the plan need from a snapshot, in one pass."""

from contextlib import suppress
from copy import replace
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import reading_progress
from orchestrator.app.session.snapshot_settings import SettingsReader
from orchestrator.core.backups.catalog import recorded_kubernetes_versions
from orchestrator.core.hosts.completion import NodeAddresses
from orchestrator.core.model.check_name import Check
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.core.settings.upgrade import Versions
from orchestrator.etcd.keyindex import KeyIndex
from orchestrator.etcd.snapshot import ParsedSnapshot, SnapshotFacts
from orchestrator.kubernetes.contents import Contents, ContentsReader
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.leases import read_lease
from orchestrator.kubernetes.outline_store import OutlineStore, index_outlines
from orchestrator.kubernetes.outlines import CONFIGURATION_KINDS, KINDS
from orchestrator.kubernetes.volumes import read_volume
lazy from orchestrator.app.session.encryption_keys import collect_master_keys


@dataclass(frozen=True, slots=True)
class SnapshotScan:
    """Everything that was collected in one pass over a snapshot file.

    Attributes:
        facts: The properties of the file, such as its revision, sha256 and members.
        contents: A summary of the Kubernetes objects in the snapshot.
        index: The index of the snapshot's keys that is compared with the live keys.
        parsed: The database and its keyspace, from which a copy is made and a revision bump is predicted.
        nodes: The address of each Node, by name.
    """

    facts: SnapshotFacts
    contents: Contents
    index: KeyIndex
    parsed: ParsedSnapshot
    nodes: NodeAddresses
    settings: SnapshotSettings
    outlines: OutlineStore

    def versions(self, metadata: bytes) -> Versions:
        """Return the snapshot's versions. Without mirror pods, only the backup's ``metadata`` has Kubernetes'."""
        own = Versions.of_snapshot(self.settings)
        return replace(own, kubernetes=own.kubernetes or recorded_kubernetes_versions(metadata, self.facts))


async def scan_snapshot(cluster: Cluster, path: Path, overrides: frozenset[str]) -> SnapshotScan:
    """Read a snapshot file in one pass, showing progress. Raises UsageError or SnapshotError."""
    cluster.reporter.note(f"reading {path}")
    reader = ContentsReader()
    index = KeyIndex()
    settings_reader = SettingsReader()
    with reading_progress(path, cluster.reporter) as progress:
        snapshot = open_snapshot(
            path,
            reader,
            index,
            settings_reader,
            allow_unhashed=Check.UNHASHED in overrides,
            progress=progress,
        )
    contents = reader.result()
    outlines = index_outlines(snapshot.keys, contents.prefix.encode())
    always_read = KINDS.keys() - CONFIGURATION_KINDS.keys()
    if settings_reader.needs_keys or any(use.resource in always_read for use in contents.encryption):
        cluster.master_keys = await collect_master_keys(cluster)
        outlines.decrypt = cluster.master_keys.decrypt
        settings_reader.decrypt_with(outlines.decrypt)
        contents = _with_decrypted(contents, outlines)
    settings = settings_reader.result(snapshot.facts.cluster_version or "")
    nodes = settings.nodes.values()
    addresses = dict.fromkeys(contents.nodes, "") | {node.name: node.address for node in nodes}
    managed_by = tuple(sorted({node.managed_by for node in nodes if node.managed_by}))
    facts = replace(contents.with_cluster_facts(snapshot.facts), managed_by=managed_by)
    return SnapshotScan(facts, contents, index, snapshot, addresses, settings, outlines)


def _with_decrypted(contents: Contents, outlines: OutlineStore) -> Contents:
    """Add the PVs and the snapshot's time, which the pass has read without keys."""
    volumes = []
    for name in sorted(outlines.names("PersistentVolume")):
        with suppress(ObjectError):
            volumes.append(read_volume(outlines.plain_value("PersistentVolume", name)))
    renewals = []
    for name in outlines.names("Lease"):
        if name.startswith("kube-node-lease/"):
            with suppress(ObjectError):
                renewals.append(read_lease(outlines.plain_value("Lease", name)).renewed_at_utc)
    newest = max(filter(None, renewals), default=None)
    renewal_utc = newest.isoformat() if newest else None
    return replace(contents, volumes=tuple(volumes), newest_renewal_utc=renewal_utc)

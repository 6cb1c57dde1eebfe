"""Decide whether a snapshot is confirmed to come from this cluster, even while etcd is down.

If so, the operator is not asked to verify that, and a member without a name can be matched by its peer URL.
"""

from collections.abc import Collection, Sequence
from copy import replace

from orchestrator.core.backups.catalog import BackupMetadata, read_backup_metadata
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.new_cluster import uid_query
from orchestrator.core.model.call import Script
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.formats import FormatError

_UID_FIELD = "*$"
"""What precedes an object's own UID in protobuf: the tag of ObjectMeta's field 5, and the length 36.

A cluster that manages others may have their UIDs too, but in labels and custom resources.
"""


def origin_queries(snapshot: SnapshotFacts, masters: Sequence[HostFacts]) -> dict[str, Script]:
    """Return, by host, the searches for the snapshot's kube-system UID on disk. Empty if etcd reports the UID."""
    if _live_uids(masters):
        return {}
    queries = {}
    for facts in masters:
        query = uid_query(facts, snapshot.kube_system_uid, preceded_by=_UID_FIELD)
        if query and not facts.member.started_new_cluster:
            queries[facts.host] = query
    return queries


def is_own_snapshot(
    snapshot: SnapshotFacts, masters: Sequence[HostFacts], disk_answers: Collection[str], metadata_text: bytes
) -> bool:
    """Use the best available source: the running members, their databases, or the metadata next to the snapshot."""
    if not snapshot.kube_system_uid:
        return False
    if live_uids := _live_uids(masters):
        return live_uids == {snapshot.kube_system_uid}
    if "no" in disk_answers:
        return False
    return "yes" in disk_answers or _records_our_ca(metadata_text, snapshot, masters)


def is_of_these_masters(
    snapshot: SnapshotFacts, masters: Sequence[HostFacts], metadata_text: bytes, *, has_their_ca: bool
) -> bool:
    """Decide without etcd's data, which may have been lost. Clusters may share a CA, so a peer URL must match too."""
    recorded = {*member.peer_urls for member in snapshot.members}
    is_listed = any(facts.member.config and facts.member.config.peer_url in recorded for facts in masters)
    return (has_their_ca and is_listed) or _records_our_ca(metadata_text, snapshot, masters)


def is_data_of_master(snapshot: SnapshotFacts, root_ca_sha256: str, facts: HostFacts) -> bool:
    """Return whether salvaged data has this master's CA and, because clusters may share a CA, its peer URL."""
    etcd = facts.member.config
    if etcd is None or root_ca_sha256 != facts.member.trust.files.get(facts.api.client_ca):
        return False
    return any(etcd.peer_url in member.peer_urls for member in snapshot.members)


def without_origin(metadata: BackupMetadata, facts: HostFacts) -> BackupMetadata:
    """Drop the master's CA from the metadata of data that was merely found there, and may be another cluster's."""
    files = {path: sha256 for path, sha256 in metadata.shared_files.items() if path != facts.api.client_ca}
    return replace(metadata, shared_files=files)


def _live_uids(masters: Sequence[HostFacts]) -> set[str]:
    members = (facts.member.live for facts in masters if facts.member.live)
    return {member.kube_system_uid for member in members if member.kube_system_uid}


def _records_our_ca(text: bytes, snapshot: SnapshotFacts, masters: Sequence[HostFacts]) -> bool:
    try:
        metadata = read_backup_metadata(text)
    except FormatError:
        return False
    if metadata.snapshot.sha256 != snapshot.sha256:
        return False
    recorded = metadata.shared_files
    # Clusters may share a CA, so the service account keys and the other shared files must match too.
    return any(facts.api.client_ca in recorded and facts.member.trust.files == recorded for facts in masters)

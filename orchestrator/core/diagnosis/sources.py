"""List the data from which a cluster could be restored, each with its age and whether it is this cluster's."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.diagnosis.clues import Clues
from orchestrator.core.diagnosis.state import Answer, Data, Member, Outlook, Source, SourceKind
from orchestrator.core.hosts.symptoms import WalFiles


def member_sources(clues: Clues, members: Sequence[Member]) -> Iterator[Source]:
    """Yield what the members of a cluster without a quorum have on their disks."""
    wal_until_s = max((wal.written_s for wal in _wals(clues, members)), default=0)
    for member in members:
        facts = clues.facts.get(member.host)
        if facts is None or facts.member.config is None or member.data is Data.FOREIGN:
            continue
        address = f"{member.host}:{facts.member.config.member_path}"
        symptoms = clues.etcd_symptoms(member.host)
        is_unreadable = member.fault is not None and member.fault.outlook is Outlook.LOST
        if facts.volume.members_on_disk and not is_unreadable:
            # etcd touches even a database that it rejects, so that one's time says nothing.
            written_s = 0 if member.needs_new_data else member.written_s
            yield Source(SourceKind.MEMBER, address, True, written_s, wal_until_s or member.written_s)
        elif symptoms and symptoms.wal and symptoms.wal.is_whole:
            yield Source(SourceKind.WAL, address, True, 0, wal_until_s)


def copy_sources(clues: Clues) -> Iterator[Source]:
    for host, earlier in clues.earlier.items():
        for copy in earlier.copies:
            # What a run has replaced is of an abandoned history, and perhaps damaged.
            is_ours = None if ".kr-" in copy.directory else copy.is_ours
            yield Source(SourceKind.COPY, f"{host}:{copy.directory}", is_ours, copy.written_s)


def backup_sources(clues: Clues, members: Sequence[Member]) -> Iterator[Source]:
    for address, backup in clues.backups.items():
        until_s = _wal_until(clues, members, backup.taken_at_s, is_archived=backup.has_wal_base)
        yield Source(SourceKind.BACKUP, address, is_our_backup(clues, backup), backup.taken_at_s, until_s)


def named_source(clues: Clues, members: Sequence[Member]) -> Source | None:
    if not clues.snapshot:
        return None
    is_archived = any(facts.wal_archivers.strip() for facts in clues.masters.values())
    until_s = _wal_until(clues, members, math.inf, is_archived=False) or (clues.now_s if is_archived else 0)
    has_quorum = any(member.serves for member in members)
    return Source(SourceKind.BACKUP, clues.snapshot, None, 0, 0 if has_quorum else until_s)


def is_our_backup(clues: Clues, backup: StoredBackup) -> Answer:
    """Trust the cluster's name in a backup, unless another CA shows that the cluster was installed anew."""
    recorded = backup.metadata.shared_files if backup.metadata else {}
    matches = [
        recorded[facts.api.client_ca] == facts.member.trust.files[facts.api.client_ca]
        for facts in clues.facts.values()
        if facts.api.client_ca in recorded and facts.api.client_ca in facts.member.trust.files
    ]
    return any(matches) or not matches


def _wals(clues: Clues, members: Sequence[Member]) -> list[WalFiles]:
    found = (clues.etcd_symptoms(member.host) for member in members if member.data is not Data.FOREIGN)
    return [symptoms.wal for symptoms in found if symptoms and symptoms.wal]


def _wal_until(clues: Clues, members: Sequence[Member], taken_s: float, *, is_archived: bool) -> float:
    """Return how far the WALs can continue a backup; 0 if they begin after it. The replay checks this exactly."""
    if any(member.serves for member in members):
        return 0  # these WALs lead to the very state that is to be replaced
    ends = [wal.written_s for wal in _wals(clues, members) if is_archived or wal.begun_s <= taken_s]
    return max(ends, default=taken_s if is_archived else 0)

"""Recognize an etcd that is healthy, but no longer has the cluster's data.

An API server fills an empty etcd with its namespaces within a minute. The cluster then looks like one that was just
installed, so only a trace of earlier data counts: the member's history, another data directory or a backup.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup, cluster_uid
from orchestrator.core.checks.clues import Clues
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember
from orchestrator.core.hosts.symptoms import EarlierData
from orchestrator.core.model.finding import Finding, warn
from orchestrator.core.text import format_duration, format_utc, pluralize

NEW_CLUSTER_S = 3 * 86400
"""How long a cluster counts as new: a weekend. After that, the operator is taken to have meant it."""
_LATE_REVISION, _LATE_S = 1000, 3600
"""An installation creates kube-system within its first few dozen revisions, and soon after etcd has started."""
_BEFORE_DELETION = "before:namespace/kube-system"


@dataclass(frozen=True, slots=True)
class DataLoss:
    """The loss of a serving cluster's data, and where that data still is.

    Attributes:
        snapshot: The value of `--snapshot` that has the data; empty if none was found.
        at: The value of `--at` for the last moment before a deletion; empty if the data was not deleted through etcd.
        moved_to: The value of `salvage --from` for data that was moved aside.
        unmounted: The disk that probably has the data, on the host of ``finding``.
    """

    finding: Finding
    snapshot: str = ""
    at: str = ""
    moved_to: str = ""
    unmounted: str = ""


def may_be_new(facts: HostFacts, now_s: float) -> bool:
    """Return whether a serving member has no kube-system namespace, or one that is not known to be old."""
    live = facts.member.live
    if live is None or not facts.member.has_quorum:
        return False
    is_old = live.kube_system_created_s and now_s - live.kube_system_created_s > NEW_CLUSTER_S
    return live.lacks_kube_system or bool(live.kube_system_uid and not is_old)


def find_data_loss(serving: Mapping[str, HostFacts], clues: Clues) -> DataLoss | None:
    traces = {host: clues.earlier[host] for host in serving if host in clues.earlier}
    if not traces:
        return None
    facts = serving[next(iter(traces))]
    live = facts.member.live
    assert live is not None
    started_s = min((earlier.created_s for earlier in traces.values() if earlier.created_s), default=0)
    if drop := next((earlier for earlier in traces.values() if earlier.deleted_at), None):
        what = f"nearly all of etcd's {pluralize(drop.keys_before, 'key')} were deleted at revision {drop.deleted_at}"
        return _deletion(what, _backup_before(clues, live, drop.deleted_at), str(drop.deleted_at - 1))
    born_s = live.kube_system_created_s or started_s
    age = f"the cluster is only {format_duration(clues.now_s - born_s)} old" if born_s else "the cluster is new"
    is_new_member = clues.now_s - started_s < NEW_CLUSTER_S
    if is_new_member and (moved := _moved_data(traces, age)):
        return moved
    address = _backup_before(clues, live)
    if address and clues.backups[address].taken_at_s < started_s:
        taken = format_utc(clues.backups[address].taken_at_s)
        what = f"{age}: etcd has started without the data that the backup of {taken} has"
        return DataLoss(warn("cluster-replaced", "", what, "restore that backup, unless this was intended"), address)
    is_late = (live.kube_system_revision or live.revision) > _LATE_REVISION
    is_late = is_late and 0 < started_s < (live.kube_system_created_s or clues.now_s) - _LATE_S
    if address or (is_late and facts.api.is_installed):
        state = "is missing" if live.lacks_kube_system else f"was created anew at revision {live.kube_system_revision}"
        return _deletion(f"etcd's keys were deleted: the namespace kube-system {state}", address, _BEFORE_DELETION)
    return None


def _deletion(what: str, snapshot: str, at: str) -> DataLoss:
    remedy = f"restore an earlier backup with `restore --at {at}`, before etcd purges its WAL"
    return DataLoss(warn("data-deleted", "", what, remedy), snapshot, at)


def _moved_data(traces: Mapping[str, EarlierData], age: str) -> DataLoss | None:
    for host, earlier in traces.items():
        if earlier.unmounted:
            what = f"{age}: etcd has started empty, because its disk {earlier.unmounted} is not mounted"
            remedy = "stop etcd and the API server, mount the disk, and start them again"
            return DataLoss(warn("cluster-replaced", host, what, remedy), unmounted=earlier.unmounted)
    host, earlier = max(traces.items(), key=lambda item: item[1].written_s)
    if not earlier.directory:
        return None
    what = (
        f"{age}: etcd has started empty, and the old data is in {earlier.directory}, last written at "
        f"{format_utc(earlier.written_s)}"
    )
    remedy = "salvage that data, and restore it"
    return DataLoss(warn("cluster-replaced", host, what, remedy), moved_to=f"{host}:{earlier.directory}")


def _backup_before(clues: Clues, live: LiveMember, deleted_at: int = 0) -> str:
    """Return the newest backup from before the loss. A schedule goes on to back up the empty cluster."""

    def is_earlier(backup: StoredBackup) -> bool:
        if deleted_at and isinstance(backup.metadata, BackupMetadata):
            return backup.metadata.snapshot.revision < deleted_at
        return cluster_uid(backup.metadata) not in ("", live.kube_system_uid)

    return next((address for address, backup in clues.newest_backups if is_earlier(backup)), "")

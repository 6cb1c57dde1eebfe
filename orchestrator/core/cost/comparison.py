"""Compare the keys of the live cluster with the keys in a snapshot, to find the changes that a restore would undo.

A key that has the same mod_revision on both sides is unchanged, because etcd uses each revision only once. This holds
only if the live cluster descends from the snapshot, so that both share one history. The live keys reveal whether that
is so: every key that was last written at or before the snapshot's revision must be in the snapshot with the same
mod_revision. If any key breaks this rule, only the names of the keys can be compared.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import MAX_NAMES_BYTES, NameBudget
from orchestrator.core.model.cost import (
    EXTERNAL_RESOURCES,
    MAX_EXTERNAL_NAMES,
    MAX_SAMPLE_NAMES,
    VOLUMES,
    ChangeKind,
    Changes,
    ResourceCost,
    ResourceCount,
)
from orchestrator.core.text import format_utc
from orchestrator.core.times import to_unix_time
from orchestrator.etcd.keyindex import ABSENT, KeyIndex
from orchestrator.kubernetes.contents import Contents
from orchestrator.kubernetes.outlines import KINDS
from orchestrator.kubernetes.registry import parse_key

OTHER_NAMESPACES = "(others)"
"""The namespace of the row that combines all further namespaces of a resource once there are too many rows."""
_ROW_BYTES, _NAME_BYTES = 2000, 60  # the estimated memory for a new row, and for each further name in a row


@dataclass(slots=True)
class _Tally:
    total: int = 0
    names: list[str] = field(default_factory=list)

    def result(self) -> Changes:
        return Changes(total=self.total, names=tuple(self.names))


@dataclass(slots=True)
class KeyWatch:
    """``changes`` says how each key of the ``resources`` has changed. It is None if there are too many."""

    resources: Collection[str]
    changes: dict[bytes, ChangeKind] | None = field(default_factory=dict)
    _used_bytes: int = 0

    def add(self, user_key: bytes, change: ChangeKind) -> None:
        if change is ChangeKind.CREATED:
            self._used_bytes += len(user_key) + 2 * _NAME_BYTES
        if self._used_bytes > MAX_NAMES_BYTES:
            self.changes = None
        if self.changes is not None:
            self.changes[user_key] = change


class KeyComparison:
    """A comparison that receives the live keys one at a time and then reports how they differ from the snapshot.

    ``index`` holds the snapshot's keys, and ``prefix`` is the etcd key prefix of the Kubernetes objects.

    Memory use is bounded. Each row of the result lists only a few names. After a few thousand rows, all further
    namespaces of a resource share one row. With ``all_names``, every name is kept and memory use is not bounded.
    """

    def __init__(
        self,
        index: KeyIndex,
        prefix: str,
        snapshot_revision: int,
        *,
        all_names: bool = False,
        watches: Iterable[KeyWatch] = (),
    ) -> None:
        self._watched = {resource: watch for watch in watches for resource in watch.resources}
        self._index = index
        self._prefix = prefix.encode()
        self._snapshot_revision = snapshot_revision
        self._every_name = all_names
        self._tallies: dict[tuple[str, str, ChangeKind], _Tally] = {}
        self._name_budget = NameBudget()
        self._same_history = True
        # With `all_names`, this caches the tally and the name prefix for each key "directory" (the part before the
        # last slash), so that not every key has to be parsed.
        self._tally_by_directory: dict[tuple[bytes, ChangeKind], tuple[_Tally, str]] = {}

    def add(self, user_key: bytes, mod_revision: int) -> None:
        """Compare one live key with the snapshot. ``mod_revision`` is the revision at which the key was last written.

        Raises ResponseError if the collected names take too much memory.
        """
        stored_revision = self._index.pop(user_key)
        if stored_revision == mod_revision:
            return
        if mod_revision <= self._snapshot_revision:
            self._same_history = False
        self.count(user_key, ChangeKind.CREATED if stored_revision == ABSENT else ChangeKind.CHANGED)

    def result(self, live_revision: int) -> tuple[bool, tuple[ResourceCost, ...]]:
        """Return whether both sides share one history, and the changes per resource and namespace.

        Call this method only once, after all live keys have been added.
        """
        for key in self._index.remaining():
            self.count(key, ChangeKind.DELETED)
        self._index.clear()  # otherwise the snapshot's scan keeps this memory until the run ends
        if live_revision < self._snapshot_revision:
            self._same_history = False
        if not self._same_history:
            self._tallies = {
                group: tally for group, tally in self._tallies.items() if group[2] is not ChangeKind.CHANGED
            }
        groups = sorted({(resource, namespace) for resource, namespace, _ in self._tallies})
        return self._same_history, tuple(self._row(resource, namespace) for resource, namespace in groups)

    def count(self, user_key: bytes, change: ChangeKind) -> None:
        directory, _, name = user_key.rpartition(b"/")
        if cached := self._tally_by_directory.get((directory, change)):
            tally, name_prefix = cached
            tally.total += 1
            tally.names.append(name_prefix + name.decode("utf-8", "replace"))
            return
        key = parse_key(self._prefix, user_key)
        if key.resource in self._watched:
            self._watched[key.resource].add(user_key, change)
        group = key.resource, key.namespace, change
        if key.namespace and group not in self._tallies and self._name_budget.used_bytes > MAX_NAMES_BYTES // 2:
            group = key.resource, OTHER_NAMESPACES, change
        tally = self._tallies.setdefault(group, _Tally())
        tally.total += 1
        if self._every_name:
            tally.names.append(key.full_name)
            if directory and key.resource not in self._watched:
                name_prefix = key.full_name.removesuffix(name.decode("utf-8", "replace"))
                self._tally_by_directory[directory, change] = tally, name_prefix
        elif len(tally.names) < (MAX_EXTERNAL_NAMES if key.resource in EXTERNAL_RESOURCES else MAX_SAMPLE_NAMES):
            # Only new names count against the budget. The others are in the snapshot, so a faulty host cannot add any.
            if change is ChangeKind.CREATED:
                self._name_budget.charge(
                    key.resource + key.namespace + key.full_name, _NAME_BYTES if tally.names else _ROW_BYTES
                )
            tally.names.append(key.full_name)

    def _row(self, resource: str, namespace: str) -> ResourceCost:
        changes = {
            change.value: tally.result()
            for change in ChangeKind
            if (tally := self._tallies.get((resource, namespace, change)))
        }
        return ResourceCost.model_validate({"resource": resource, "namespace": namespace, **changes})


def recount(
    rows: Iterable[ResourceCost], lost: Mapping[bytes, ChangeKind], prefix: str, *, all_names: bool
) -> tuple[ResourceCost, ...]:
    """Return the rows with only the ``lost`` changes for the resources that have an outline."""
    comparison = KeyComparison(KeyIndex(), prefix, 0, all_names=all_names)
    for key, change in lost.items():
        comparison.count(key, change)
    _, counted = comparison.result(0)
    others = (row for row in rows if row.resource not in KINDS)
    return tuple(sorted((*counted, *others), key=lambda row: (row.resource, row.namespace)))


def merge_namespaces(rows: Iterable[ResourceCost]) -> tuple[ResourceCost, ...]:
    """Merge the rows of all namespaces into one row per resource, keeping only the first few names."""
    by_resource: dict[str, list[ResourceCost]] = {}
    for row in rows:
        by_resource.setdefault(row.resource, []).append(row)
    return tuple(
        ResourceCost(
            resource=resource,
            created=_merge_changes(resource, (row.created for row in resource_rows)),
            changed=_merge_changes(resource, (row.changed for row in resource_rows)),
            deleted=_merge_changes(resource, (row.deleted for row in resource_rows)),
        )
        for resource, resource_rows in by_resource.items()
    )


def count_objects(contents: Contents, rows: Iterable[ResourceCost] | None) -> tuple[ResourceCount, ...]:
    """Count the objects of each resource in the snapshot and in the live cluster.

    ``rows`` are the changes since the snapshot. If they are None, the live counts are unknown.
    """
    stored: Counter[str] = Counter()
    for entry in contents.objects:
        stored[entry.resource] += entry.objects
    if rows is None:
        return tuple(ResourceCount(resource=name, snapshot=count, live=None) for name, count in sorted(stored.items()))
    live = stored.copy()
    for row in rows:
        live[row.resource] += row.created.total - row.deleted.total
    return tuple(ResourceCount(resource=name, snapshot=stored[name], live=live[name]) for name in sorted(live))


def _merge_changes(resource: str, changes: Iterable[Changes]) -> Changes:
    parts = tuple(changes)
    max_names = MAX_EXTERNAL_NAMES if resource in EXTERNAL_RESOURCES else MAX_SAMPLE_NAMES
    names = [*part.names for part in parts]
    return Changes(total=sum(part.total for part in parts), names=tuple(names[:max_names]))


def lost_history_s(contents: Contents, end_s: float) -> int | None:
    """Return how many seconds of the cluster's history a restore discards.

    The period runs from the newest lease renewal in the snapshot to ``end_s``, the Unix time until which the cluster
    was running. Return None if the snapshot contains no lease renewal.
    """
    if contents.newest_renewal_utc is None:
        return None
    return max(0, round(end_s - to_unix_time(contents.newest_renewal_utc)))


def deleted_volumes(rows: Iterable[ResourceCost], contents: Contents) -> tuple[str, ...]:
    """List the PersistentVolumes that were deleted after the snapshot, which a restore would recreate.

    Their disks may be gone, so each name is followed by the driver and the volume handle, if they are known.
    """
    handles = {volume.name: f"{volume.name} ({volume.driver} {volume.handle})" for volume in contents.volumes}
    deleted = next((row.deleted.names for row in rows if row.resource == VOLUMES), ())
    return tuple(handles.get(name, name) for name in deleted[:MAX_EXTERNAL_NAMES])


def explain_no_comparison(facts_by_host: Mapping[str, HostFacts]) -> str:
    """Return a message that says that no etcd member responds, so the changes since the snapshot are unknown.

    The message includes the time of etcd's last write if that is known.
    """
    reason = "no member responds, so changes since the snapshot are unknown"
    written_s, host = last_database_write(facts_by_host)
    if not written_s:
        return reason
    return f"{reason}; etcd last wrote to its database at {format_utc(written_s)} (clock of {host})"


def last_database_write(facts_by_host: Mapping[str, HostFacts]) -> tuple[int, str]:
    """Return the Unix time of the latest write to any member's database (0 if unknown), and that member's host."""
    return max(((facts.volume.data_written_s, name) for name, facts in facts_by_host.items()), default=(0, ""))


def stopped_at_latest(masters: Mapping[str, HostFacts], master_count: int, now_s: float) -> float | None:
    """Return the latest time at which the cluster may have accepted a write, or None if it still has a quorum."""
    if any(facts.member.has_quorum for facts in masters.values()):
        return None
    with_data = [facts for facts in masters.values() if facts.volume.data_written_s]
    if 2 * len(with_data) <= master_count:  # the others may have continued without these
        return now_s
    return last_database_write(masters)[0]

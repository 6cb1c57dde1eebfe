"""Tell whether a backup's revision may be compared with a member's. `core.hosts.history` explains why it may not."""

import math
from collections.abc import Iterable

from orchestrator.core.backups.catalog import StoredBackup, cluster_uid
from orchestrator.core.hosts.host_facts import HostFacts


def has_other_cluster_id(backup: StoredBackup, facts: HostFacts) -> bool:
    """Equal ids are inconclusive, because a restore may repeat an id."""
    recorded = backup.metadata.cluster_id if backup.metadata else ""
    return bool(recorded and facts.member.cluster_id) and recorded != facts.member.cluster_id


def predates_data(backup: StoredBackup, members: Iterable[HostFacts]) -> bool:
    """Return whether each of the members received its data after the backup, as from a restore."""
    return all(facts.volume.data_placed_s > backup.taken_at_s for facts in members)


def may_continue(facts: HostFacts, backup: StoredBackup, masters: Iterable[HostFacts]) -> bool:
    """Return whether the member's data may belong to the same history as the backup."""
    live_uid = facts.member.live and facts.member.live.kube_system_uid
    is_other_cluster = bool(live_uid) and cluster_uid(backup.metadata) not in ("", live_uid)
    if is_other_cluster or has_other_cluster_id(backup, facts):
        return False
    # A master that was excluded from a restore keeps the old history, perhaps with higher revisions.
    written_s = _on_laptop_clock(facts.volume.data_written_s, facts)
    placed_s = (_on_laptop_clock(other.volume.data_placed_s, other) for other in masters if other.host != facts.host)
    return not any(written_s < time_s <= backup.taken_at_s for time_s in placed_s)


def _on_laptop_clock(time_s: float, facts: HostFacts) -> float:
    offset_s = facts.machine.clock_offset_s
    return time_s if math.isnan(offset_s) else time_s - offset_s

"""Estimate the control plane outage of a restore. A plan assumes the durations, and a rehearsal measures them."""

from orchestrator.core.model.plan import StrategyName
from orchestrator.core.timeouts import RESTART_S


def estimate_outage_s(strategy: StrategyName, *, restore_s: float, start_s: float = 0, pods_s: float = 0) -> int:
    """Estimate the outage. Only the aided strategy copies and restores data while the control plane is down.

    Args:
        strategy: How the snapshot is restored.
        restore_s: The time to copy a master's old data and the snapshot, and to restore the snapshot.
        start_s: The time for all members to open their data, if it was measured.
        pods_s: The time for pods to terminate.
    """
    outage_s = RESTART_S + start_s + pods_s
    if strategy == "aided":
        outage_s += restore_s
    return round(outage_s)

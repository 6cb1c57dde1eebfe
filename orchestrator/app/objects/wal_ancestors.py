"""Find the set-aside WALs that the cluster's data continues. `core.replay.ancestors` explains them."""

from dataclasses import replace

from orchestrator.app.replay.wal import WalAccess
from orchestrator.core.replay.ancestors import find_ancestors

# These load the planners, which most listings of changes do not need.
lazy from orchestrator.app.runs.history import list_run_ids
lazy from orchestrator.app.runs.listing import read_history


async def with_ancestors(wal: WalAccess) -> WalAccess:
    """Only the runs' records on the masters tell which data a rollback has returned to."""
    keeping_runs = {source.kept_by for source in wal.sources if source.kept_by}
    if wal.cluster is None or not keeping_runs:
        return wal
    runs = await list_run_ids(wal.cluster)
    oldest = min(keeping_runs)
    recent_count = max((number for number, run in enumerate(runs, 1) if run >= oldest), default=0)
    history = await read_history(wal.cluster, recent_count)
    return replace(wal, ancestors=find_ancestors(history.runs))

"""Say in a plan what `--at end` would save.

Usually the listing of the WALs settles that, at no cost. If a restore may lie between the snapshot and a WAL, only the
entries can tell, so the replay itself is asked.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.core.replay.forecast import UNCERTAIN_HINT, describe_saving, forecast_end
from orchestrator.core.replay.sources import SourceKind, WalSource
from orchestrator.core.text import pluralize
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.snapshot import SnapshotFacts

_MAX_FETCH_S = 4
"""The cluster may be down, so a hint is not worth a longer wait."""


async def describe_at_end(
    base: ReadableSnapshot, facts: SnapshotFacts, wals: Sequence[WalSource], live_revision: int, cluster: Cluster
) -> str:
    """Return the hint, or an empty string if `--at end` would save nothing or be refused."""
    hint = forecast_end(facts, wals, live_revision)
    if hint is not None:
        return hint

    from orchestrator.app.replay.snapshot import find_end
    from orchestrator.app.replay.wal import WalAccess

    # The plan's listing has no owner for the WALs of other members than the snapshot's.
    sources = [source for source in wals if source.owner or source.kind is SourceKind.ARCHIVE]
    deadline_s = asyncio.get_running_loop().time() + _MAX_FETCH_S
    try:
        end = await find_end(base, WalAccess(sources, cluster.reporter, cluster, deadline_s=deadline_s))
    except (TimeoutError, OrchestratorError):
        return UNCERTAIN_HINT
    if end is None:
        return ""
    revision, source = end
    return describe_saving(pluralize(revision - facts.revision, "revision"), source)

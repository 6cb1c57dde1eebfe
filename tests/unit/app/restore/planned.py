"""Plan a restore of a small real snapshot."""

from pathlib import Path

from orchestrator.app.restore import commands
from orchestrator.app.restore.request import PlanRequest
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import warn

SNAPSHOT = Path(__file__).parents[3] / "fuzz/corpus/kubernetes.db"
REQUEST = PlanRequest(snapshot=SnapshotRequest.parse(str(SNAPSHOT), None), overrides=frozenset({"unhashed"}))
OUTAGE = warn(Check.QUORUM_LOST, "", "no quorum", "")


async def plan(session, request=REQUEST):
    return (await commands.preview_restore(commands.PreviewRequest(request), session)).plan

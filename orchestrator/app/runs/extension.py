"""How a feature takes part in a run, so that the code that executes plans need not know the feature."""

import asyncio
from dataclasses import dataclass, field
from pathlib import Path

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.core.model.plan import Plan, Push
from orchestrator.ports import PushSource
lazy from orchestrator.app.runs.remake import remake_snapshot
lazy from orchestrator.core.report.runs.result import CompletedRun


@dataclass
class RunExtension:
    """The hooks of an attempt. A feature overrides those that it needs.

    Attributes:
        snapshot: A local copy of the plan's snapshot.
        identity: The key for the snapshot and its archive.
        lock: Lets one push read a source, while the pushes to the other hosts wait for it.
    """

    cluster: Cluster
    plan: Plan
    snapshot: Path | None = None
    identity: Path | None = None
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)

    async def open_push(self, push: Push, session: Session) -> PushSource | None:
        """Return the content of a file that the feature uploads. It may be secret, so it is not in the plan."""
        return None

    async def remake_snapshot(self, session: Session) -> Path:
        """Create the file for the masters again, when neither this laptop nor a master has it."""
        return await remake_snapshot(session, self.plan, self.snapshot, self.identity)

    async def explain_halt(self) -> list[str]:
        """Return further lines for the error of a run that has halted after etcd's start."""
        return []

    async def verify(self, completed: CompletedRun) -> CompletedRun:
        """Return the result with the feature's own verification."""
        return completed

"""Find the file for each push, which is a step of a plan that uploads a file to a host.

The file may be on the laptop, on a master, or at the snapshot's original location. A resumed run may need any of these,
because it may be executed on another laptop than the one that made the plan.
"""

import asyncio
import os
from dataclasses import dataclass, field
from pathlib import Path

from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.push_source import FileSource, RemoteSource
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.runs.remake import missing_snapshot_error
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Command
from orchestrator.core.model.plan import Plan, Push
from orchestrator.core.runs.progress import suggest_resume
from orchestrator.core.text import to_int
from orchestrator.errors import HaltedError, UsageError
from orchestrator.ports import PushSource


@dataclass(slots=True)
class PushSources:
    """The sources of the files that this process uploads while it executes a plan.

    Attributes:
        snapshot: A local snapshot file: either the operator's own or a temporary copy.
        is_first_attempt: Whether the run is starting instead of being resumed. If so, the plan was just made from the
            local files, and they need not be hashed again.
    """

    cluster: Cluster
    plan: Plan
    snapshot: Path | None
    is_first_attempt: bool
    identity: Path | None = None
    extension: RunExtension | None = None
    _file: FileSource | None = field(default=None)
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _session: Session = field(init=False)

    def __post_init__(self) -> None:
        self._session = Session.on(self.cluster)

    async def open(self, push: Push) -> PushSource:
        """Return the source of a push. Raises UsageError or HaltedError if its bytes are not available."""
        if self.extension and (own := await self.extension.open_push(push, self._session)):
            return own
        if push.source_host and not (push.sha256 and self.snapshot):
            return await self._from_host(push)
        if self.plan.tool and push.sha256 == self.plan.tool.sha256:
            return await self._open_tool()
        async with self._lock:
            if self._file is None:
                self._file = await self._from_laptop(push.sha256)
        return self._file or await self._from_any_master(push) or await self._from_original_address()

    async def close(self) -> None:
        """Delete the temporary copies on the laptop."""
        await self._session.cleanup.aclose()

    async def _from_host(self, push: Push) -> PushSource:
        """Return the file on the push's source host, or else a snapshot with the same sha256 on another master."""
        remote = self.cluster.remotes.get(push.source_host)
        if remote:
            output = await remote.query(Command(("stat", "-L", "-c", "%s", push.source_path)))
            size_bytes = to_int(output.text, -1)
            if output.exit_code == 0 and size_bytes == (push.size_bytes or max(0, size_bytes)):
                await warn_of_sudo_log(self.cluster, push.source_host)
                return self._remote_source(push.source_host, push.source_path, size_bytes)
        if push.sha256 and (other := await self._from_any_master(push)):
            return other
        source = f"{push.source_host}: {push.source_path}"
        if remote:
            raise HaltedError(f"{source} has changed; restore the file and resume, or see `status` for alternatives")
        raise HaltedError(f"{source} is not available: the host does not respond", suggest_resume(self.plan.run))

    async def _open_tool(self) -> PushSource:
        """Return the operator's etcdutl.

        A plan from the hosts could name any path. The sha256 is checked so that no other file leaves the laptop.
        """
        assert self.plan.tool is not None
        path = Path(self.plan.tool.path)
        source = _open_if_readable(path)
        if source and (self.is_first_attempt or await source.sha256(source.size_bytes) == self.plan.tool.sha256):
            return source
        text = f"{path}, which this run copies to the masters, is not on this laptop; put it there, and resume"
        raise UsageError(text)

    async def _from_laptop(self, sha256: str) -> FileSource | None:
        """Return the local snapshot if its sha256 matches. Raises UsageError if the operator gave the wrong file."""
        path = self.snapshot or Path(self.plan.snapshot_address)  # a remote address names no local file
        source = _open_if_readable(path)
        if source is None:
            if self.snapshot:
                raise UsageError(f"the snapshot {path} does not exist, or is not readable", suggest_listing(path))
            return None
        is_verified = self.is_first_attempt and self.snapshot  # the plan was made from this file a moment ago
        if is_verified:
            return source
        found = await source.sha256(source.size_bytes)
        if found == sha256:
            return source
        original = self.plan.original_snapshot
        may_be_base = self.plan.replay or (original and found == original.sha256)
        if self.snapshot and not may_be_base:
            raise missing_snapshot_error(self.plan, f"{path} is not this run's snapshot")
        return None

    async def _from_any_master(self, push: Push) -> PushSource | None:
        """Return the snapshot on the first master that has an intact copy. Its bytes pass through the laptop."""
        for host in self.plan.inventory.masters:
            path = f"{host.paths.state}/{self.plan.run}/snapshot.db"
            script = Script(file="stage/is_received.sh", values={"path": path, "sha256": push.sha256})
            output = await self.cluster.remotes[host.name].query(self.cluster.command(script))
            if output.exit_code == 0:
                await warn_of_sudo_log(self.cluster, host.name)
                return self._remote_source(host.name, path, push.size_bytes, push.sha256)
        return None

    def _remote_source(self, host: str, path: str, size_bytes: int, sha256: str = "") -> RemoteSource:
        return RemoteSource(
            self.cluster.remotes[host], path, size_bytes, self.cluster.scripts["observe/head.sh"], sha256
        )

    async def _from_original_address(self) -> PushSource:
        """Recreate the snapshot, only once for all masters."""
        async with self._lock:
            if self._file is None:
                extension = self.extension or RunExtension(self.cluster, self.plan, self.snapshot, self.identity)
                self._file = FileSource(await extension.remake_snapshot(self._session))
        return self._file


def _open_if_readable(path: Path) -> FileSource | None:
    """Treat an unreadable file like a missing one: the plan may name a file of another operator."""
    if path.is_file() and os.access(path, os.R_OK):
        return FileSource(path)
    return None

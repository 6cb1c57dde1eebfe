"""The sources of a plan's pushes: a file on this laptop, on a master, or at the snapshot's address."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from orchestrator.adapters.source import BytesSource, FileSource, RemoteSource
from orchestrator.adapters.stores.first_bytes import is_plain
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.sources.archives import sources_of
from orchestrator.app.sources.locations import fetch, private_spool
from orchestrator.core.backups.locations import Local, Objects, Sftp, parse_location
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Command
from orchestrator.core.model.plan import Plan, Push
from orchestrator.core.runs.progress import resume
from orchestrator.core.text import to_int
from orchestrator.errors import HaltedError, UsageError, suggest_external
from orchestrator.ports import PushSource


@dataclass(slots=True)
class Sources:
    """The sources of one attempt. ``snapshot`` is a local file: the operator's, or a copy that was made to read it.
    ``is_first``: the plan was made from that file just now, so it is not hashed again."""

    cluster: Cluster
    plan: Plan
    snapshot: Path | None
    is_first: bool
    _file: FileSource | None = field(default=None)
    _archive: dict[str, BytesSource] = field(default_factory=dict)
    _one_by_one: asyncio.Lock = field(default_factory=asyncio.Lock)
    _stack: ExitStack = field(default_factory=ExitStack)

    async def open(self, push: Push) -> PushSource:
        """The source of a push. Raises UsageError or HaltedError if the bytes are not available."""
        if self.plan.kind == "put-back":
            return await self._from_archive(push)
        if push.source_host and not (push.sha256 and self.snapshot):
            return await self._from_host(push)
        if self.plan.tool and push.sha256 == self.plan.tool.sha256:
            return await self._tool()
        async with self._one_by_one:
            if self._file is None:
                self._file = await self._on_this_laptop(push.sha256)
        return self._file or await self._on_a_master(push) or await self._from_afar(push)

    def close(self) -> None:
        """Delete the copies that were made on this laptop."""
        self._stack.close()

    async def _from_archive(self, push: Push) -> PushSource:
        """The files of one master. The archive is read and decrypted once for all."""
        async with self._one_by_one:
            self._archive = self._archive or await sources_of(self.plan.snapshot_path, self.cluster)
        if push.sha256 not in self._archive:
            raise UsageError(f"{self.plan.snapshot_path} has changed: it is not the archive of run {self.plan.run}")
        return self._archive[push.sha256]

    async def _from_host(self, push: Push) -> PushSource:
        """The file on the push's source host. A snapshot may come from another master that has the same sha256."""
        remote = self.cluster.remotes.get(push.source_host)
        if remote:
            output = await remote.query(Command(("stat", "-L", "-c", "%s", push.source_path)))
            size_bytes = to_int(output.text, -1)
            if output.exit_code == 0 and size_bytes == (push.size_bytes or max(0, size_bytes)):
                return self._relayed(push.source_host, push.source_path, size_bytes)
        if push.sha256 and (other := await self._on_a_master(push)):
            return other
        state = "has changed" if remote else "is not available: the host does not answer"
        raise HaltedError(f"{push.source_host}: {push.source_path} {state}", resume(self.plan.run))

    async def _tool(self) -> PushSource:
        """The operator's etcdutl. A plan from the hosts names its path: no other file may leave this laptop."""
        assert self.plan.tool is not None
        path = Path(self.plan.tool.path)
        source = _file(path)
        if source and (self.is_first or await source.sha256(source.size_bytes) == self.plan.tool.sha256):
            return source
        text = f"{path}, which this run copies to the masters, is not on this laptop; put it there"
        raise UsageError(text, resume(self.plan.run))

    async def _on_this_laptop(self, sha256: str) -> FileSource | None:
        """The local file, if its sha256 is right. Raises UsageError if the operator names a wrong file."""
        path = self.snapshot or Path(self.plan.snapshot_path)  # an address is not the name of a file
        if not path.is_file():
            if self.snapshot:
                raise UsageError(f"the snapshot {path} does not exist", suggest_external("ls", "-l", str(path)))
            return None
        source = FileSource(path)
        is_read = self.is_first and self.snapshot  # the plan was made from this file a moment ago
        if is_read or await source.sha256(source.size_bytes) == sha256:
            return source
        if self.snapshot:
            raise self._missing(f"{path} is not the run's file", sha256)
        return None

    async def _on_a_master(self, push: Push) -> PushSource | None:
        """The file on the first master that has it intact; its bytes pass through this laptop."""
        for host in self.plan.inventory.masters:
            path = f"{host.paths.state}/{self.plan.run}/snapshot.db"
            script = Script(file="stage/is_received.sh", values={"path": path, "sha256": push.sha256})
            same = await self.cluster.remotes[host.name].query(self.cluster.command(script))
            if same.exit_code == 0:
                return self._relayed(host.name, path, push.size_bytes, push.sha256)
        return None

    def _relayed(self, host: str, path: str, size_bytes: int, sha256: str = "") -> RemoteSource:
        return RemoteSource(
            self.cluster.remotes[host], path, size_bytes, self.cluster.scripts["observe/head.sh"], sha256
        )

    async def _from_afar(self, push: Push) -> PushSource:
        """The file from the address in the plan, copied once for all masters."""
        location = parse_location(self.plan.snapshot_path)
        packed = isinstance(location, Local) and not is_plain(location.path)
        if not packed and not isinstance(location, Sftp | Objects):
            raise self._missing("the run's snapshot is neither on this laptop nor intact on a master", push.sha256)
        async with self._one_by_one:
            if self._file is None:
                found = await fetch(location, self._stack.enter_context(private_spool()), self.cluster.reporter)
                source = FileSource(found.path)
                if await source.sha256(source.size_bytes) != push.sha256:
                    raise self._missing(f"{location} is not the run's file", push.sha256)
                self._file = source
        return self._file

    def _missing(self, what: str, sha256: str) -> UsageError:
        text = f"{what}: resume with `--snapshot FILE` and the file whose sha256 is {sha256}"
        return UsageError(text)


def _file(path: Path) -> FileSource | None:
    return FileSource(path) if path.is_file() else None

"""A snapshot on a master, read over SSH."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping

from orchestrator.core.backups.catalog import MOST_FACTS_BYTES, StoredBackup, belongs, beside, kept
from orchestrator.core.backups.checksums import CHECKSUM_ENDING, MOST_CHECKSUM_BYTES
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Output
from orchestrator.core.text import to_int
from orchestrator.core.timeouts import HASH_S, LOOK_S
from orchestrator.errors import OrchestratorError, UsageError, suggest_retry
from orchestrator.ports import HostReadError, Remote


async def backups_on(
    remote: Remote, folder: str, scripts: Mapping[str, str], cluster: str = ""
) -> tuple[StoredBackup, ...]:
    """The backups in a folder of a master; with a cluster's name, its own. Raises UsageError."""
    values: dict[str, str | tuple[str, ...]] = {"folder": folder, "bytes": str(MOST_FACTS_BYTES)}
    script = Script(file="observe/backups.sh", values=values, timeout_s=LOOK_S)
    output = await remote.query(script.command(scripts[script.file]))
    if output.exit_code != 0:
        why = output.detail or output.stderr.decode("utf-8", "replace").strip()
        raise UsageError(f"{remote.name}: cannot list {folder}: {why}")
    lines = [line.split(b"\t", 2) for line in output.stdout.splitlines() if line.count(b"\t") == 2]
    found = (
        kept(name.decode("utf-8", "replace"), to_int(size.decode("ascii", "replace")), facts)
        for size, name, facts in lines
    )
    return tuple(it for it in found if belongs(it.file, cluster))


class MasterSnapshot:
    """Implements ``ports.StoredSnapshot``: the file is read as root."""

    def __init__(self, remote: Remote, path: str, scripts: Mapping[str, str]) -> None:
        self._remote, self._path, self._scripts = remote, path, scripts

    async def size_bytes(self) -> int:
        try:
            size_bytes, _ = await self.measure(hashed=False)
        except HostReadError as error:
            raise UsageError(str(error)) from error
        return size_bytes

    async def chunks(self) -> AsyncIterator[bytes]:
        size_bytes = await self.size_bytes()
        try:
            async for chunk in self._remote.read(self._path, size_bytes):
                yield chunk
        except HostReadError as error:
            raise OrchestratorError(str(error), suggest_retry()) from error

    async def read_metadata(self) -> bytes:
        path = beside(self._path)
        if not path:
            return b""
        output = await self._read_head(path, MOST_FACTS_BYTES)
        return output.stdout if output.exit_code == 0 else b""

    async def checksums(self) -> bytes | None:
        """Return the checksum file beside the snapshot; None if there is none. Raises OrchestratorError."""
        path = f"{self._path}{CHECKSUM_ENDING}"
        output = await self._read_head(path, MOST_CHECKSUM_BYTES)
        if output.failure:
            raise OrchestratorError(f"{self._remote.name}: cannot read {path}: {output.detail}", suggest_retry())
        return output.stdout if output.exit_code == 0 else None

    async def measure(self, *, hashed: bool = True) -> tuple[int, str]:
        """The size in bytes and, with ``hashed``, the sha256, as the host computes them. Raises HostError."""
        values: dict[str, str | tuple[str, ...]] = {"path": self._path, "hashed": "yes" if hashed else ""}
        output = await self._look(Script(file="observe/measure.sh", values=values, timeout_s=HASH_S))
        words = output.text.split()
        if output.exit_code != 0 or "regular" not in words:
            why = output.detail or output.stderr.decode("utf-8", "replace").strip() or "not a file"
            raise HostReadError(f"{self._remote.name}: cannot read {self._path}: {why}")
        return to_int(words[0]), words[-2] if hashed else ""

    async def _read_head(self, path: str, most_bytes: int) -> Output:
        values: dict[str, str | tuple[str, ...]] = {"path": path, "bytes": str(most_bytes)}
        return await self._look(Script(file="observe/head.sh", values=values, timeout_s=LOOK_S))

    async def _look(self, script: Script) -> Output:
        return await self._remote.query(script.command(self._scripts[script.file]))

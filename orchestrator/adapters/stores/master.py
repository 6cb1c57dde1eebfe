"""Read snapshots and list backups on a master, over SSH.

Throughout this module, ``scripts`` maps the name of each shell script in `templates/host/` to its text.
"""

import posixpath
import re
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence

from orchestrator.core.backups.catalog import (
    CHECKSUM_SUFFIX,
    MAX_CHECKSUM_BYTES,
    MAX_METADATA_BYTES,
    StoredBackup,
    describe_stored_backup,
    is_backup_of,
    metadata_path_for,
)
from orchestrator.core.backups.foreign import ListedFile
from orchestrator.core.backups.writers import read_untrusted
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.outcome import Command, Output
from orchestrator.core.text import to_int
from orchestrator.core.timeouts import QUERY_S
from orchestrator.errors import OrchestratorError, UsageError, suggest_retry
from orchestrator.parse_limit import MAX_PARSE_MEMORY_BYTES, estimate_parse_memory
from orchestrator.ports import HostReadError, Remote

_HEADER = re.compile(r"(?:^|\n)==> '?\./(.+?)'? <==\n")
"""What `head -v` prints before each file."""
_FILES_PER_QUERY = 1000
"""The metadata of this many backups takes a quarter of what one response may."""
_MAX_LISTING_MEMORY_BYTES = 8 * MAX_PARSE_MEMORY_BYTES
"""By the same pessimistic estimate, this allows over 30,000 backups."""


async def list_master_backups(
    remote: Remote, directory: str, scripts: Mapping[str, str], cluster: str = ""
) -> tuple[StoredBackup, ...]:
    """Return the backups in a directory on a master, optionally only those of one cluster. Raises UsageError."""
    values = {"folder": directory, "bytes": str(MAX_METADATA_BYTES), "limit": str(_FILES_PER_QUERY)}
    script = Script(file="observe/backups.sh", values={**values}, timeout_s=QUERY_S)
    output = await remote.query(script.command(scripts[script.file]))
    if output.exit_code != 0:
        raise UsageError(f"{remote.name}: cannot list {directory}: {output.reason}")
    facts = parse_facts(output.text)
    rows = re.findall(r"^([0-9]+) (-?[0-9]+) \./(.+)$", facts.get("sizes", ""), re.MULTILINE)
    rows = [(size, modified, file) for size, modified, file in rows if is_backup_of(file, cluster)]
    if "metadata" in facts:
        texts = _split_files(facts["metadata"])
    else:
        names = [metadata_path_for(file) for _, _, file in rows]
        texts = await MasterDirectory(remote, directory, scripts).read_metadata_files(names)
    return tuple(
        describe_stored_backup(file, to_int(size), texts.get(metadata_path_for(file), "").encode(), to_int(modified))
        for size, modified, file in rows
    )


def _split_files(text: str) -> dict[str, str]:
    _, *parts = _HEADER.split(text)
    return dict(zip(parts[::2], parts[1::2], strict=True))


def _in_batches(names: Sequence[str]) -> Iterator[tuple[str, ...]]:
    for first in range(0, len(names), _FILES_PER_QUERY):
        yield tuple(names[first : first + _FILES_PER_QUERY])


class MasterDirectory:
    """A directory on a master, read as root; implements ``ports.ReadableDirectory``."""

    def __init__(self, remote: Remote, path: str, scripts: Mapping[str, str]) -> None:
        self._remote = remote
        self._path = path
        self._scripts = scripts

    async def list_files(self, subdirectory: str = "", after: str = "") -> list[ListedFile]:
        path = posixpath.join(self._path, subdirectory)
        output = await self._query(Script(file="observe/directory.sh", values={"folder": path}))
        rows = re.findall(r"^([0-9]+) ([0-9]+) \./([^/\n]+)$", output.text, re.MULTILINE)
        return [ListedFile(name, to_int(size), to_int(modified)) for size, modified, name in rows if name > after]

    async def list_subdirectories(self, subdirectory: str) -> list[str]:
        path = posixpath.join(self._path, subdirectory)
        argv = ("find", "-L", path, "-mindepth", "1", "-maxdepth", "1", "-type", "d", "-print0")
        output = await self._run(Command(argv, timeout_s=QUERY_S))
        return [posixpath.basename(found) for found in output.text.split("\0")[:-1]]

    async def read_head(self, name: str, size_bytes: int) -> bytes:
        path = posixpath.join(self._path, name)
        output = await self._query(Script(file="observe/head.sh", values={"path": path, "bytes": str(size_bytes)}))
        return output.stdout

    async def read_metadata_files(self, names: Sequence[str]) -> dict[str, str]:
        """Return the text of each file that exists. Raises UsageError."""
        texts: dict[str, str] = {}
        memory_bytes = 0
        for batch in _in_batches(names):
            values: dict[str, str | tuple[str, ...]] = {"folder": self._path, "names": batch}
            values["bytes"] = str(MAX_METADATA_BYTES)
            output = await self._query(Script(file="observe/metadata.sh", values=values, timeout_s=QUERY_S))
            memory_bytes += estimate_parse_memory(output.stdout)
            if memory_bytes > _MAX_LISTING_MEMORY_BYTES:
                problem = f"{self._remote.name}: cannot list {self._path}: it has too many backups"
                raise UsageError(f"{problem} ({len(names):,}); specify a file in it")
            texts |= _split_files(output.text)
        return texts

    async def find_untrusted(self, names: Sequence[str]) -> dict[str, str]:
        reasons: dict[str, str] = {}
        for batch in _in_batches(names):
            script = Script(file="observe/writers.sh", values={"folder": self._path, "names": batch})
            reasons |= read_untrusted((await self._query(script)).text)
        return reasons | {name: "its name is not printable" for name in names if not name.isprintable()}

    async def _query(self, script: Script) -> Output:
        return await self._run(script.command(self._scripts[script.file]))

    async def _run(self, command: Command) -> Output:
        output = await self._remote.query(command)
        if output.exit_code != 0:
            raise UsageError(f"{self._remote.name}: cannot read {self._path}: {output.reason}")
        return output


class MasterSnapshot:
    """A snapshot file on a master, read as root; implements ``ports.StoredSnapshot``."""

    def __init__(self, remote: Remote, path: str, scripts: Mapping[str, str]) -> None:
        self._remote, self._path, self._scripts = remote, path, scripts

    async def size_bytes(self) -> int:
        """Return the size of the file. Raises UsageError if it cannot be read."""
        try:
            return await self.measure()
        except HostReadError as error:
            raise UsageError(str(error)) from error

    async def chunks(self) -> AsyncIterator[bytes]:
        size_bytes = await self.size_bytes()
        try:
            async for chunk in self._remote.read(self._path, size_bytes):
                yield chunk
        except HostReadError as error:
            raise OrchestratorError(str(error), suggest_retry()) from error

    async def read_metadata(self) -> bytes:
        path = metadata_path_for(self._path)
        if not path:
            return b""
        output = await self._read_head(path, MAX_METADATA_BYTES)
        return output.stdout if output.exit_code == 0 else b""

    async def checksums(self) -> bytes | None:
        """Return the content of the checksum file next to the snapshot, or None if there is no such file.

        Raises OrchestratorError.
        """
        path = f"{self._path}{CHECKSUM_SUFFIX}"
        output = await self._read_head(path, MAX_CHECKSUM_BYTES)
        if output.exit_code == 0:
            return output.stdout
        if "No such file" in output.reason and not output.failure:  # host scripts run with LC_ALL=C
            return None
        raise OrchestratorError(
            f"{self._remote.name}: cannot read {path}: {output.reason}", suggest_retry() if output.failure else None
        )

    async def measure(self) -> int:
        """Return the file's size in bytes. Raises HostReadError."""
        output = await self._remote.query(Command(("stat", "-L", "-c", "%s %F", "--", self._path), timeout_s=QUERY_S))
        words = output.text.split()
        if output.exit_code != 0 or "regular" not in words:
            reason = output.reason if output.exit_code != 0 else "not a file"
            raise HostReadError(f"{self._remote.name}: cannot read {self._path}: {reason}")
        return to_int(words[0])

    async def _read_head(self, path: str, max_bytes: int) -> Output:
        values: dict[str, str | tuple[str, ...]] = {"path": path, "bytes": str(max_bytes)}
        return await self._query(Script(file="observe/head.sh", values=values, timeout_s=QUERY_S))

    async def _query(self, script: Script) -> Output:
        return await self._remote.query(script.command(self._scripts[script.file]))

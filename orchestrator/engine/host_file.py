"""Read small files on hosts."""

from __future__ import annotations

from collections.abc import Mapping

from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES
from orchestrator.parse_limit import MAX_PARSE_MEMORY_BYTES, MEMORY_LIMIT_MESSAGE, estimate_parse_memory
from orchestrator.ports import HostReadError, Remote


async def read_bytes(remote: Remote, path: str, max_bytes: int = MAX_OUTPUT_BYTES) -> bytes:
    """Return the content of a file. Raises HostReadError if it is unreadable or longer than ``max_bytes``."""
    return b"".join([chunk async for chunk in remote.read(path, max_bytes)])


async def read_text(remote: Remote, path: str) -> str:
    """Return the text of a file without surrounding whitespace.

    Raises HostReadError if the file is unreadable, or exceeds the size or memory limit for a host's output.
    """
    content = await read_bytes(remote, path)
    if estimate_parse_memory(content) > MAX_PARSE_MEMORY_BYTES:
        raise HostReadError(f"{remote.name}: cannot read {path}: {MEMORY_LIMIT_MESSAGE}")
    return content.decode("utf-8", "replace").strip()


async def read_newest_attempt_name(remotes: Mapping[str, Remote], host: Host, run: str) -> str:
    """Return the name of the newest attempt that the host has recorded for a run. Raises HostReadError.

    A run is the execution of a plan, and an attempt is one process that works on it.
    """
    return await read_text(remotes[host.name], f"{host.paths.state}/{run}/attempt")

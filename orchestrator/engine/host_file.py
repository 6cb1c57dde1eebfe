"""Read small files on hosts."""

from __future__ import annotations

from collections.abc import Mapping

from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES
from orchestrator.parse_limit import TOO_HEAVY, WEIGHT_MAX, weight
from orchestrator.ports import HostReadError, Remote


async def read_bytes(remote: Remote, path: str, most_bytes: int = MAX_OUTPUT_BYTES) -> bytes:
    """Return the content of a file. Raises HostError, also if the file is longer than ``most_bytes``."""
    return b"".join([chunk async for chunk in remote.read(path, most_bytes)])


async def read_text(remote: Remote, path: str) -> str:
    """Return the file without blanks at its ends. Raises HostError, also if it has more than a host may say."""
    content = await read_bytes(remote, path)
    if weight(content) > WEIGHT_MAX:
        raise HostReadError(f"{remote.name}: cannot read {path}: {TOO_HEAVY}")
    return content.decode("utf-8", "replace").strip()


async def read_newest_attempt(remotes: Mapping[str, Remote], host: Host, run: str) -> str:
    """Return the newest attempt of a run that the host has recorded. Raises HostError."""
    return await read_text(remotes[host.name], f"{host.paths.state}/{run}/attempt")

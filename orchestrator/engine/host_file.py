"""Reads a small file of a host as text."""

from __future__ import annotations

from orchestrator.etcd.weight import TOO_HEAVY, WEIGHT_MAX, weight
from orchestrator.ports import HostError, Remote


async def read_text(remote: Remote, path: str) -> str:
    """Return the file without blanks at its ends. Raises HostError, also if it has more than a host may say."""
    content = b"".join([chunk async for chunk in remote.read(path)])
    if weight(content) > WEIGHT_MAX:
        raise HostError(f"{remote.name}: cannot read {path}: {TOO_HEAVY}")
    return content.decode("utf-8", "replace").strip()

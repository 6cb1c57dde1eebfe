"""The option --encryption-config of commands that read objects."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.cli.complete import HERE
from orchestrator.cli.session import opened

if TYPE_CHECKING:
    from orchestrator.adapters.at_rest import Keys
    from orchestrator.app.cluster import Cluster


async def keys_through(cluster: Cluster, option: str | None) -> Keys:
    """Return the keys in the named file, on the laptop or on a host; else the masters'. Raises UsageError."""
    from orchestrator.app.encryption_keys import keys_in_file, keys_of_masters, keys_on_host
    from orchestrator.core.snapshots.locations import OnHost, parse_location

    if not option:
        return await keys_of_masters(cluster)
    location = parse_location(option)
    return await keys_on_host(cluster, location) if isinstance(location, OnHost) else keys_in_file(option)


def read_keys(option: str | None, inventory: Path | None, *, asks_masters: bool) -> Keys:
    """Return the same for a command without connections, which logs in only if it must. Raises UsageError."""
    from orchestrator.adapters.at_rest import NO_KEYS

    if not (option or (inventory and asks_masters)):
        return NO_KEYS
    import asyncio

    from orchestrator.app.encryption_keys import keys_in_file
    from orchestrator.core.snapshots.locations import OnHost, parse_location

    if option and not isinstance(parse_location(option), OnHost):
        return keys_in_file(option)

    async def fetch() -> Keys:
        async with opened(inventory or Path(HERE), quiet=True) as cluster:
            return await keys_through(cluster, option)

    return asyncio.run(fetch())

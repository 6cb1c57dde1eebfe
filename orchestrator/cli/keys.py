"""The option --encryption-config of commands that read objects."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.cli.complete import HERE
from orchestrator.cli.session import opened
from orchestrator.errors import OrchestratorError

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


def read_keys(option: str | None, inventory: Path | None) -> Keys:
    """Return the keys in the named file, for a command without connections. Raises OrchestratorError."""
    from orchestrator.adapters.at_rest import NO_KEYS
    from orchestrator.app.encryption_keys import keys_in_file
    from orchestrator.core.snapshots.locations import OnHost, parse_location

    if not option:
        return NO_KEYS
    return (
        _fetch(inventory or Path(HERE), option) if isinstance(parse_location(option), OnHost) else keys_in_file(option)
    )


def masters_keys(inventory: Path) -> Keys:
    """Return the masters' keys, or why there are none: the objects that are not encrypted can still be shown."""
    from orchestrator.adapters.at_rest import Keys

    try:
        return _fetch(inventory, None)
    except OrchestratorError as error:
        return Keys(source=f"cannot get the masters' keys: {error.message}; pass them with --encryption-config")


def _fetch(inventory: Path, option: str | None) -> Keys:
    import asyncio

    async def fetch() -> Keys:
        async with opened(inventory, quiet=True) as cluster:
            return await keys_through(cluster, option)

    return asyncio.run(fetch())

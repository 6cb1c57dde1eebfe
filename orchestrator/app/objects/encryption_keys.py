"""Get the keys for objects that are encrypted at rest, either from a file on the laptop or from the masters.

The ``cluster_context`` parameters take a context manager that connects to the cluster when it is entered.
"""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.adapters.objects.at_rest import NO_KEYS, EncryptionKeys, parse_keys
from orchestrator.core.backups.locations import HostLocation, parse_location
from orchestrator.core.model.call import Script
from orchestrator.core.timeouts import API_REQUEST_S
from orchestrator.errors import OrchestratorError, UsageError

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster

_MAX_CONFIG_BYTES = 1_000_000


def read_local_keys(name: str) -> EncryptionKeys:
    """Read the keys from an encryption configuration on the laptop. Raises UsageError."""
    try:
        with Path(name).expanduser().open("rb") as file:
            return parse_keys(file.read(_MAX_CONFIG_BYTES), name)
    except OSError as error:
        raise UsageError(f"cannot read {name}: {error.strerror}") from error


async def read_remote_keys(cluster: Cluster, file: HostLocation) -> EncryptionKeys:
    """Read the keys from an encryption configuration on a host. Raises UsageError."""
    if file.host not in cluster.connections.hosts:
        raise UsageError(f"the inventory has no host {file.host}")
    output = await cluster.query(
        file.host, Script(file="recover/keys.sh", values={"file": file.path}, timeout_s=API_REQUEST_S)
    )
    if output.exit_code != 0:
        raise UsageError(f"cannot read {file}: {output.detail or output.stderr.decode('utf-8', 'replace').strip()}")
    return parse_keys(output.text.encode(), str(file))


async def collect_master_keys(cluster: Cluster) -> EncryptionKeys:
    """Collect the keys of all API servers, because their configurations differ during a key rotation.

    If no key is found, return an empty key set that records the reason.
    """
    hosts = {host.name for host in cluster.inventory.hosts_to_stop}
    observation = await cluster.observe(hosts & cluster.remotes.keys(), all_must_answer=False)
    key_sets, faults = list[EncryptionKeys](), [f"{name}: {reason}" for name, reason in observation.reasons.items()]
    for name, facts in observation.facts_by_host.items():
        if facts.api.encryption:
            try:
                key_sets.append(await read_remote_keys(cluster, HostLocation(name, facts.api.encryption)))
            except UsageError as error:
                faults.append(error.message)
    if keys := tuple(dict.fromkeys(key for key_set in key_sets for key in key_set.keys)):
        return EncryptionKeys(keys, "the masters' configuration")
    reasons = "; ".join(faults) or "no master's API server has a key"
    return EncryptionKeys(source=f"{reasons}; pass the configuration with --encryption-config")


async def resolve_keys(cluster: Cluster, config: str | None) -> EncryptionKeys:
    """Return the keys in the file ``config``, which may be on the laptop or on a host.

    If no file is given, return the masters' keys. Raises UsageError.
    """
    if not config:
        return await collect_master_keys(cluster)
    location = parse_location(config)
    return await read_remote_keys(cluster, location) if isinstance(location, HostLocation) else read_local_keys(config)


def load_configured_keys(config: str | None, cluster_context: AbstractAsyncContextManager[Cluster]) -> EncryptionKeys:
    """Return the keys in the file ``config``, or an empty key set if no file is given.

    This connects to the cluster only if the file is on a host. Raises OrchestratorError.
    """
    if not config:
        return NO_KEYS
    return (
        _connect_and_fetch(cluster_context, config)
        if isinstance(parse_location(config), HostLocation)
        else read_local_keys(config)
    )


def try_fetch_master_keys(cluster_context: AbstractAsyncContextManager[Cluster]) -> EncryptionKeys:
    """Connect to the cluster and return the masters' keys.

    On failure, return an empty key set that records the reason, so that unencrypted objects can still be shown.
    """
    try:
        return _connect_and_fetch(cluster_context, None)
    except OrchestratorError as error:
        return EncryptionKeys(
            source=f"cannot get the masters' keys: {error.message}; pass them with --encryption-config"
        )


def _connect_and_fetch(cluster_context: AbstractAsyncContextManager[Cluster], config: str | None) -> EncryptionKeys:
    import asyncio  # imported here, so that commands on a local file start faster

    async def fetch() -> EncryptionKeys:
        async with cluster_context as cluster:
            return await resolve_keys(cluster, config)

    return asyncio.run(fetch())

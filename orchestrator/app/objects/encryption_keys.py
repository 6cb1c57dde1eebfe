"""Get the keys for objects that are encrypted at rest: from a file on the laptop, or from the masters."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.adapters.objects.at_rest import NO_KEYS, Keys, parse_keys
from orchestrator.core.backups.locations import OnHost, parse_location
from orchestrator.core.model.call import Script
from orchestrator.core.timeouts import ANSWER_S
from orchestrator.errors import OrchestratorError, UsageError

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster

_MAX_CONFIG_BYTES = 1_000_000


def keys_in_file(name: str) -> Keys:
    """Read the keys from an encryption configuration on the laptop. Raises UsageError."""
    try:
        with Path(name).expanduser().open("rb") as file:
            return parse_keys(file.read(_MAX_CONFIG_BYTES), name)
    except OSError as error:
        raise UsageError(f"cannot read {name}: {error.strerror}") from error


async def keys_on_host(cluster: Cluster, file: OnHost) -> Keys:
    """Read the keys from an encryption configuration on a host. Raises UsageError."""
    if file.host not in cluster.opened.hosts:
        raise UsageError(f"the inventory has no host {file.host}")
    output = await cluster.query(
        file.host, Script(file="recover/keys.sh", values={"file": file.path}, timeout_s=ANSWER_S)
    )
    if output.exit_code != 0:
        raise UsageError(f"cannot read {file}: {output.detail or output.stderr.decode('utf-8', 'replace').strip()}")
    return parse_keys(output.text.encode(), str(file))


async def keys_of_masters(cluster: Cluster) -> Keys:
    """Collect the keys of all API servers, whose configurations differ during a key rotation."""
    hosts = {host.name for host in cluster.inventory.stopped}
    observation = await cluster.observe(hosts & cluster.remotes.keys(), all_must_answer=False)
    key_sets, faults = list[Keys](), [f"{name}: {reason}" for name, reason in observation.reasons.items()]
    for name, facts in observation.views.items():
        if facts.api.encryption:
            try:
                key_sets.append(await keys_on_host(cluster, OnHost(name, facts.api.encryption)))
            except UsageError as error:
                faults.append(error.message)
    if keys := tuple(dict.fromkeys(key for key_set in key_sets for key in key_set.keys)):
        return Keys(keys, "the masters' configuration")
    reasons = "; ".join(faults) or "no master's API server has a key"
    return Keys(source=f"{reasons}; pass the configuration with --encryption-config")


async def keys_through(cluster: Cluster, config: str | None) -> Keys:
    """Return the keys in the file ``config``, on the laptop or on a host, or the masters' keys if no file is given.

    Raises UsageError.
    """
    if not config:
        return await keys_of_masters(cluster)
    location = parse_location(config)
    return await keys_on_host(cluster, location) if isinstance(location, OnHost) else keys_in_file(config)


def read_keys(config: str | None, cluster_context: AbstractAsyncContextManager[Cluster]) -> Keys:
    """Return the keys in the file ``config``, and connect to the cluster only if the file is on a host.

    Raises OrchestratorError.
    """
    if not config:
        return NO_KEYS
    return (
        _connect_and_fetch(cluster_context, config)
        if isinstance(parse_location(config), OnHost)
        else keys_in_file(config)
    )


def masters_keys(cluster_context: AbstractAsyncContextManager[Cluster]) -> Keys:
    """Connect to the cluster and return the masters' keys.

    On failure, return an empty key set that records the reason, so that unencrypted objects can still be shown.
    """
    try:
        return _connect_and_fetch(cluster_context, None)
    except OrchestratorError as error:
        return Keys(source=f"cannot get the masters' keys: {error.message}; pass them with --encryption-config")


def _connect_and_fetch(cluster_context: AbstractAsyncContextManager[Cluster], config: str | None) -> Keys:
    import asyncio  # commands on a local file start faster without it

    async def fetch() -> Keys:
        async with cluster_context as cluster:
            return await keys_through(cluster, config)

    return asyncio.run(fetch())

"""Get the keys for objects that are encrypted at rest, from a file or from the masters."""

import os
from contextlib import suppress
from pathlib import Path

from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.objects.at_rest import NO_KEYS, EncryptionKeys, parse_keys
from orchestrator.adapters.user_file import read_file
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.app.session.sudo_log import WithheldKeysError, require_unlogged
from orchestrator.core.backups.locations import HostLocation, parse_location
from orchestrator.core.model.call import Script
from orchestrator.core.text import group_reasons, hosts_by_cause
from orchestrator.core.timeouts import API_REQUEST_S
from orchestrator.errors import OrchestratorError, UsageError

_MAX_CONFIG_BYTES = 1 << 20


def read_local_keys(name: str) -> EncryptionKeys:
    """Read the keys from an encryption configuration on the laptop. Raises UsageError."""
    path = Path(os.path.expanduser(name))  # noqa: PTH111 - never raises
    try:
        return parse_keys(read_file(path, _MAX_CONFIG_BYTES), name)
    except OSError as error:
        raise UsageError(f"cannot read {name}: {error.strerror}", suggest_listing(path)) from error


async def read_remote_keys(cluster: Cluster, file: HostLocation) -> EncryptionKeys:
    """Read the keys from an encryption configuration on a host. Raises UsageError."""
    await cluster.connect({file.host} & {host.name for host in cluster.inventory.workers})
    if file.host not in cluster.connections.hosts:
        raise UsageError(f"the inventory has no host {file.host}")
    await require_unlogged(cluster, file.host)
    return await _download_keys(cluster, file)


async def read_unlogged_keys(cluster: Cluster, file: HostLocation) -> EncryptionKeys:
    """Read keys that the command can do without, unless sudo may log them. Raises UsageError."""
    await require_unlogged(cluster, file.host, even_in_doubt=True)
    return await _download_keys(cluster, file)


async def _download_keys(cluster: Cluster, file: HostLocation) -> EncryptionKeys:
    output = await cluster.query(
        file.host, Script(file="recover/keys.sh", values={"file": file.path}, timeout_s=API_REQUEST_S)
    )
    if output.exit_code != 0:
        raise UsageError(f"cannot read {file}: {output.reason}")
    return parse_keys(output.text.encode(), str(file))


async def collect_master_keys(cluster: Cluster, *, avoids_sudo_log: bool = False) -> EncryptionKeys:
    """Collect the keys of all API servers, because their configurations differ during a key rotation.

    If no key is found, return an empty key set that records the reason.
    """
    hosts = {host.name for host in cluster.inventory.hosts_to_stop}
    observation = await cluster.observe(hosts & cluster.remotes.keys(), all_must_answer=False, with_members=False)
    key_sets: list[EncryptionKeys] = []
    for configuration in cluster.archived_keys:
        with suppress(UsageError):  # a file that only mentions such a configuration
            key_sets.append(parse_keys(configuration, "the archive"))
    faults = group_reasons(observation.reasons)
    read = read_unlogged_keys if avoids_sudo_log else read_remote_keys
    withheld: dict[str, str] = {}
    for name, facts in observation.facts_by_host.items():
        if facts.api.encryption:
            try:
                key_sets.append(await read(cluster, HostLocation(name, facts.api.encryption)))
            except WithheldKeysError as error:
                withheld[name] = error.message
            except UsageError as error:
                faults.append(error.message)
    if keys := tuple(dict.fromkeys(key for key_set in key_sets for key in key_set.keys)):
        return EncryptionKeys(keys, "the masters' configuration")
    if withheld:
        reason = "; ".join(f"on {hosts}, {cause}" for cause, hosts in hosts_by_cause(withheld).items())
        if not avoids_sudo_log:
            cluster.reporter.note(f"warning: objects that are encrypted at rest stay unread: {reason}")
        return EncryptionKeys(source=reason, are_withheld=True)
    reasons = "; ".join(faults) or "no master's API server has a key"
    return EncryptionKeys(source=f"{reasons}; pass the configuration with --encryption-config")


class KeySource:
    """The keys of `--encryption-config`, or else the masters' keys, which are fetched once and only if needed."""

    def __init__(self, session: Session, keys: EncryptionKeys | None) -> None:
        self._session, self._keys = session, keys

    @classmethod
    async def open(cls, config: str | None, session: Session) -> KeySource:
        """Read the file ``config``, which may be on a host. Raises UsageError."""
        if not config:
            return cls(session, None)
        if isinstance(location := parse_location(config), HostLocation):
            return cls(session, await read_remote_keys(await session.cluster(needs=[location.host]), location))
        return cls(session, read_local_keys(config))

    @property
    def known(self) -> EncryptionKeys:
        """The keys loaded so far, without querying a master."""
        return self._keys or NO_KEYS

    @property
    def can_ask_masters(self) -> bool:
        return self._keys is None and self._session.has_inventory

    async def fetch(self) -> EncryptionKeys:
        """Return the keys. If the masters cannot be queried, the empty result records the reason."""
        if self.can_ask_masters:
            try:
                self._keys = await collect_master_keys(await self._session.cluster())
            except OrchestratorError as error:
                reason = f"cannot get the masters' keys: {error.message}; pass them with --encryption-config"
                self._keys = EncryptionKeys(source=reason)
        return self.known

"""Which scheduled backups belong to a master, and which of them today's API servers could read."""

from collections.abc import Collection, Mapping, Sequence

from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.hosts.encryption import replaced_keys
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.kubernetes.fields import IDENTITY

Listings = Mapping[str, Sequence[StoredBackup]]
"""The cluster's backups in each master's directory, by host."""


def own_backups(listings: Listings, host: str) -> list[StoredBackup]:
    """Return a master's backups, oldest first, without those that another master has put into a shared directory."""
    theirs = {
        backup.file
        for other, backups in listings.items()
        for backup in backups
        if other != host and backup.metadata and backup.metadata.host == other
    }
    own = (
        backup
        for backup in listings.get(host, ())
        if backup.file not in theirs or (backup.metadata and backup.metadata.host == host)
    )
    return sorted(own, key=lambda backup: backup.taken_at_s)


def configured_keys(facts: HostFacts) -> tuple[str, ...] | None:
    """Return the encryption keys of a host's API server, or None if it has no such server or they are unknown."""
    if facts.api.encryption:
        return facts.member.trust.encryption_keys or None
    return (IDENTITY,) if facts.api.client_ca else None


def missing_keys(backup: StoredBackup, hosts: Collection[HostFacts]) -> list[str]:
    """Return the keys that were configured when a backup was taken, and that an API server lacks or has replaced."""
    if backup.metadata is None:
        return []
    recorded = backup.metadata.encryption_keys
    if not recorded and backup.metadata.shared_files:  # a master without an API server records neither
        recorded = (IDENTITY,)
    configured = list(filter(None, map(configured_keys, hosts)))
    replaced = set()
    for facts in hosts:
        replaced.update(replaced_keys(backup.metadata.key_fingerprints, facts.member.trust.key_fingerprints))
    lacking = {key for keys in configured for key in recorded if key not in keys}
    return [key for key in recorded if key in replaced | lacking]

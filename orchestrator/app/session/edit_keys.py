"""The keys with which a run encrypts the objects that it edits. A plan pins them by their fingerprints."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.hosts.encryption import EncryptionRule, shared_keys
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.errors import UsageError
from orchestrator.kubernetes.contents import Contents
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import CONFIGURATION_KINDS, KINDS, OTHER_KINDS
from orchestrator.kubernetes.registry import parse_key
lazy from orchestrator.app.session.encryption_keys import collect_master_keys, read_remote_keys

PinnedKeys = Mapping[str, Sequence[KeyFingerprint]]
_EDITABLE = sorted((KINDS | OTHER_KINDS).keys() - {"secrets"})


async def pin_keys(
    cluster: Cluster, hosts: Iterable[HostFacts], contents: Contents
) -> dict[str, tuple[KeyFingerprint, ...]]:
    """Return `Protection.keys`. ``hosts`` are the control plane hosts, as they will be when the run starts them."""
    is_encrypted = any(use.resource in _EDITABLE for use in contents.encryption)
    servers: list[Sequence[EncryptionRule]] = []
    for facts in hosts:
        if facts.api.is_installed:
            rules = facts.member.trust.encryption
            if rules is None and facts.api.encryption and is_encrypted:  # a host cannot resolve YAML aliases
                with suppress(UsageError):
                    rules = (await read_remote_keys(cluster, HostLocation(facts.host, facts.api.encryption))).rules
            servers.append(rules or ())
    keys_by_resource = {resource: shared_keys(servers, resource) for resource in _EDITABLE}
    return {resource: keys for resource, keys in keys_by_resource.items() if keys}


def encrypts_workloads(pinned: PinnedKeys) -> bool:
    """Return False for the common configurations, of Secrets and ConfigMaps. Few restores need their keys."""
    return bool(pinned.keys() - CONFIGURATION_KINDS.keys())


async def unlock(cluster: Cluster, store: OutlineStore, pinned: PinnedKeys) -> None:
    """Give the masters' keys to a store, and to those derived from it later. An unread key only prevents its edits."""
    if cluster.master_keys is None:
        cluster.master_keys = await collect_master_keys(cluster)
    keys = cluster.master_keys

    def encrypt(plaintext: bytes, etcd_key: bytes, old_value: bytes) -> bytes:
        resource = parse_key(store.prefix, etcd_key).resource
        return keys.encrypt(plaintext, etcd_key, old_value, pinned.get(resource, ()))

    store.decrypt = keys.decrypt
    store.encrypt = encrypt

"""Try encryption keys on every live value of some data. Keys and plaintext stay in memory."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from orchestrator.adapters.objects.at_rest import EncryptionKey, EncryptionKeys, find_fault, parse_keys
from orchestrator.core.checks.key_trial import KeyFault, UnreadableObject, check_archived_keys, untried_kms
from orchestrator.core.hosts.encryption import covering
from orchestrator.core.model.finding import Finding
from orchestrator.etcd.keyspace import Keyspace
from orchestrator.etcd.live import feed_live_keys, read_value
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, encryption_key_name
from orchestrator.kubernetes.registry import parse_key

_KMS_PREFIX = ENCRYPTED_PREFIX + b"kms:"


class EncryptedValues:
    """The encrypted objects under an API server's ``prefix``. Another cluster may share etcd, with other keys.

    ``has_kms`` says that some objects cannot be tried, because only their KMS provider has the key.
    """

    def __init__(self, prefix: str) -> None:
        self.has_kms = False
        self._prefix = prefix.rstrip("/").encode() + b"/"
        self._pairs: dict[bytes, memoryview] = {}
        self._results: dict[tuple[EncryptionKey, ...], tuple[UnreadableObject, ...]] = {}

    @classmethod
    def of(cls, keyspace: Keyspace, prefix: str) -> EncryptedValues:
        values = cls(prefix)
        feed_live_keys(keyspace, values)
        return values

    @property
    def has_local_keys(self) -> bool:
        """Whether any object is encrypted with a key that a configuration holds."""
        return bool(self._pairs)

    def add(self, user_key: bytes, pair: memoryview, _mod_revision: int) -> None:
        if not user_key.startswith(self._prefix):
            return
        value = read_value(pair)
        if value.startswith(_KMS_PREFIX):
            self.has_kms = True
        elif value.startswith(ENCRYPTED_PREFIX):
            self._pairs[user_key] = pair

    def unreadable_with(self, configuration: EncryptionKeys) -> tuple[UnreadableObject, ...]:
        """Return the objects that an API server with this configuration cannot read."""
        keys = configuration.keys
        if keys not in self._results:  # masters usually have the same keys
            self._results[keys] = tuple(self._try(keys))
        return self._results[keys]

    def _try(self, keys: tuple[EncryptionKey, ...]) -> Iterator[UnreadableObject]:
        keys_by_resource: dict[str, tuple[EncryptionKey, ...]] = {}
        unreadable = []
        decrypted = set()
        for path, pair in self._pairs.items():
            resource = parse_key(self._prefix, path).resource
            if resource not in keys_by_resource:
                keys_by_resource[resource] = tuple(covering(keys, resource))
            value = read_value(pair)
            name = _key_name(keys, value)
            if fault := find_fault(keys_by_resource[resource], value, path):
                unreadable.append(UnreadableObject(path, resource, name, fault))
            else:
                decrypted.add((resource, name))
        # Two rules may have different keys of one name.
        working = {(keys_by_resource[resource], name) for resource, name in decrypted}
        for each in unreadable:
            key_works = (keys_by_resource[each.resource], each.key) in working
            yield replace(each, is_stray=key_works and each.fault is KeyFault.REPLACED)


def _key_name(keys: Iterable[EncryptionKey], value: bytes) -> str:
    """Prefer a configured name, because the value alone does not show where a name with a colon ends."""
    names = [f"{key.provider} {key.name}" for key in keys if value.startswith(key.prefix)]
    return max(names, key=len) if names else " ".join(encryption_key_name(value) or ())


def try_archived_keys(values: EncryptedValues, host: str, configuration: bytes, path: str) -> Iterator[Finding]:
    """Check the encryption configuration that ``host`` gets at ``path``. Raises UsageError if it is invalid."""
    if values.has_kms:
        yield untried_kms(host)
    keys = parse_keys(configuration, f"the archive's {path}")
    yield from check_archived_keys(host, path, values.unreadable_with(keys))

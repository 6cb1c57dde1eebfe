"""Verify that keys decrypt a snapshot's objects. Comparing key names is not enough, because names get reused."""

from __future__ import annotations

from collections.abc import Iterator

from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked
from orchestrator.core.text import pluralize, printable
from orchestrator.etcd.live import read_value
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX

_KMS_PREFIX = ENCRYPTED_PREFIX + b"kms:"


class EncryptedValues:
    """Receives a snapshot's live keys."""

    def __init__(self) -> None:
        self._pairs: dict[bytes, memoryview] = {}
        self._has_kms = False
        self._closed_by_configuration: dict[bytes, list[bytes]] = {}

    def add(self, user_key: bytes, pair: memoryview, _mod_revision: int) -> None:
        value = read_value(pair)
        if value.startswith(_KMS_PREFIX):
            self._has_kms = True
        elif value.startswith(ENCRYPTED_PREFIX):
            self._pairs[user_key] = pair

    def check_keys(self, host: str, configuration: bytes, path: str) -> Iterator[Finding]:
        """Check the encryption configuration that ``host`` gets at ``path``. Raises UsageError if it is invalid."""
        if self._has_kms:
            what = "whether the KMS provider decrypts the snapshot's objects: only the provider has the key"
            yield unchecked(Check.ENCRYPTION_KEY, host, what, "make sure that its plugin runs on this machine")
        if configuration not in self._closed_by_configuration:
            self._closed_by_configuration[configuration] = list(self._find_closed(configuration, path))
        if closed := self._closed_by_configuration[configuration]:
            example = printable(min(closed).decode(errors="replace"))
            count = pluralize(len(closed), "object")
            what = f"the keys in the archive's {path} do not decrypt {count} of the snapshot, such as {example}"
            remedy = "restore a backup whose archive has the keys that were in use when it was taken"
            yield block(Check.ENCRYPTION_KEY, host, what, remedy, can_override=True)

    def _find_closed(self, configuration: bytes, path: str) -> Iterator[bytes]:
        from orchestrator.adapters.objects.at_rest import parse_keys  # a plain restore needs no ciphers

        keys = parse_keys(configuration, f"the archive's {path}")
        for key, pair in self._pairs.items():
            if keys.try_decrypt(read_value(pair), key).startswith(ENCRYPTED_PREFIX):
                yield key

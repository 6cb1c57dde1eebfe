"""Decrypt objects that an API server has encrypted at rest. Keys and plaintext stay in memory.

Source: k8s.io/apiserver, pkg/storage/value/encrypt/{aes,secretbox}, pkg/server/options/encryptionconfig/config.go.
"""

import re
from base64 import b64decode
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.padding import PKCS7
from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from orchestrator.adapters.config.text_file import decode_text
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.checks.key_trial import KeyFault
from orchestrator.errors import UsageError
from orchestrator.kubernetes.fields import (
    CBOR_PREFIX,
    ENCRYPTED_PREFIX,
    PROTOBUF_PREFIX,
    ObjectError,
    encryption_key_name,
)

_BLOCK_BYTES, _GCM_NONCE_BYTES = 16, 12
_QUOTED_CONTENT = re.compile(r"(?:(?<=alias)|(?<=anchor)|(?<=handle)) '.*|(?<=the tag) .*(?= is not)")
"""The parts of a YAML error that can quote more than one character of the file."""


class DecryptionError(ObjectError):
    """An object is encrypted at rest, and none of the available keys decrypts it."""


@dataclass(frozen=True, slots=True)
class EncryptionKey:
    """``resources`` has the patterns of the configuration's entry that lists the key."""

    provider: str
    name: str
    secret: bytes = field(repr=False)
    resources: tuple[str, ...] = ()

    @property
    def prefix(self) -> bytes:
        """The prefix of every etcd value that was encrypted with this key."""
        return ENCRYPTED_PREFIX + f"{self.provider}:v1:{self.name}:".encode()

    def open(self, value: bytes, etcd_key: bytes) -> bytes:
        """Return the plaintext of a value with this key's prefix, or empty bytes if the cipher rejects it."""
        return _DECRYPTORS[self.provider](self.secret, value[len(self.prefix) :], etcd_key)


@dataclass(frozen=True, slots=True)
class EncryptionKeys:
    """The available decryption keys.

    Attributes:
        source: Where the keys come from. Without keys, it is the reason or the remedy. Error messages quote it.
    """

    keys: tuple[EncryptionKey, ...] = ()
    source: str = "pass the masters' configuration with --encryption-config"

    def decrypt(self, value: bytes, etcd_key: bytes) -> bytes:
        """Return the plaintext of an etcd value. An unencrypted value is returned unchanged. Raises ObjectError.

        ``etcd_key`` is the key under which etcd stores the value. AES-GCM authenticates it along with the value.
        """
        encryption = encryption_key_name(value)
        if not encryption:
            return value
        provider, name = encryption
        if provider == "kms":
            raise DecryptionError(
                f"the object is encrypted at rest by the KMS provider {name}, and only it has the key: restore the "
                "snapshot into a spare cluster whose API server reaches that provider, and read the object there"
            )
        candidates = [key for key in self.keys if value.startswith(key.prefix)]
        for key in candidates:  # another resource or another master may use the same name for a different key
            plaintext = key.open(value, etcd_key)
            if _is_object(plaintext):
                return plaintext
        reason = self.source
        if self.keys:
            found = "a key of that name, but it does not decrypt the object" if candidates else "no such key"
            reason = f"{self.source} has {found}"
            reason += "; pass the configuration from the time of the snapshot with --encryption-config"
        raise DecryptionError(f"the object is encrypted at rest with {provider} {name}: {reason}")

    def try_decrypt(self, value: bytes, etcd_key: bytes) -> bytes:
        """Return the plaintext, or else the value as it is stored."""
        try:
            return self.decrypt(value, etcd_key)
        except ObjectError:
            return value


NO_KEYS = EncryptionKeys()


def parse_keys(text: bytes, source: str) -> EncryptionKeys:
    """Parse the keys of an EncryptionConfiguration. ``source`` names the file in messages.

    Raises UsageError, whose message never quotes the file's content.
    """
    document = read_yaml(decode_text(text), as_ansible=True)  # like the API server, accept a duplicate key
    if document.data is None and document.faults:
        fault = document.faults[0]
        raise UsageError(_QUOTED_CONTENT.sub("", fault.format(source)))
    configuration: Any = document.data
    try:
        keys = tuple(
            EncryptionKey(
                name, str(key["name"]), b64decode(key["secret"]), tuple(map(str, rule.get("resources") or ()))
            )
            for rule in configuration["resources"]
            for provider in rule["providers"]
            for name in _DECRYPTORS
            for key in (provider.get(name) or {}).get("keys") or ()
        )
    except AttributeError, LookupError, TypeError, ValueError:
        raise UsageError(
            f"{source} is not an EncryptionConfiguration: use the API server's --encryption-provider-config file"
        ) from None
    return EncryptionKeys(keys, source if keys else f"{source} has no aescbc, aesgcm or secretbox key")


def find_fault(keys: Iterable[EncryptionKey], value: bytes, etcd_key: bytes) -> KeyFault | None:
    """Return why an API server with these keys cannot read an encrypted value, or None if it can.

    It tries the keys of the value's name in their order, and takes the first result that the cipher does not reject
    (`prefixTransformers` in pkg/storage/value/transformer.go).
    """
    results = [key.open(value, etcd_key) for key in keys if value.startswith(key.prefix)]
    if not results:
        return KeyFault.MISSING
    if not any(map(_is_object, results)):
        return KeyFault.REPLACED
    accepted = next(result for result in results if result)
    return None if _is_object(accepted) else KeyFault.GARBLED


def _is_object(plaintext: bytes) -> bool:
    """Return whether the bytes start like a Kubernetes object.

    CBC has no authentication, so a wrong key can produce random bytes with valid padding.
    """
    return plaintext.startswith((PROTOBUF_PREFIX, CBOR_PREFIX, b'{"'))


def _decrypt_cbc(secret: bytes, data: bytes, _etcd_key: bytes) -> bytes:
    try:
        cipher = Cipher(algorithms.AES(secret), modes.CBC(data[:_BLOCK_BYTES])).decryptor()
        padding = PKCS7(_BLOCK_BYTES * 8).unpadder()
        return padding.update(cipher.update(data[_BLOCK_BYTES:]) + cipher.finalize()) + padding.finalize()
    except ValueError:
        return b""


def _decrypt_gcm(secret: bytes, data: bytes, etcd_key: bytes) -> bytes:
    try:
        return AESGCM(secret).decrypt(data[:_GCM_NONCE_BYTES], data[_GCM_NONCE_BYTES:], etcd_key)
    except InvalidTag, ValueError:
        return b""


def _decrypt_secretbox(secret: bytes, data: bytes, _etcd_key: bytes) -> bytes:
    try:
        return SecretBox(secret).decrypt(data)
    except CryptoError:
        return b""


_DECRYPTORS: dict[str, Callable[[bytes, bytes, bytes], bytes]] = {
    "aescbc": _decrypt_cbc,
    "aesgcm": _decrypt_gcm,
    "secretbox": _decrypt_secretbox,
}
"""The decryption function of each provider. It takes the secret, the ciphertext and the value's key in etcd.

Each function returns empty bytes if the secret is wrong, and imports its library only when it is called.
"""

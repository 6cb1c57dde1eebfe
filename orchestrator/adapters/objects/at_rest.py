"""Decrypt and encrypt objects as an API server does at rest. Keys and plaintext stay in memory.

Source: k8s.io/apiserver, pkg/storage/value/encrypt/{aes,secretbox}, pkg/server/options/encryptionconfig/config.go.
"""

import hmac
import re
from base64 import b64decode
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.padding import PKCS7
from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from orchestrator.adapters.config.text_file import decode_text
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.checks.key_trial import KeyFault
from orchestrator.core.hosts.encryption import EncryptionRule
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.distros.encryption_file import read_entries
from orchestrator.errors import UsageError
from orchestrator.kubernetes.fields import (
    CBOR_PREFIX,
    ENCRYPTED_PREFIX,
    PROTOBUF_PREFIX,
    ObjectError,
    encryption_key_name,
)
from orchestrator.kubernetes.outline_store import EncryptionKeyError

_BLOCK_BYTES = 16
_GCM_NONCE_BYTES = 12
_NONCE_PURPOSE = b"orchestrator: nonce of an edited object"
_QUOTED_CONTENT = re.compile(r"(?:(?<=alias)|(?<=anchor)|(?<=handle)) '.*|(?<=the tag) .*(?= is not)")
"""The parts of a YAML error that can quote more than one character of the file."""


class DecryptionError(ObjectError):
    """An object is encrypted with a local key, and none of the available keys decrypts it."""


@dataclass(frozen=True, slots=True)
class EncryptionKey:
    """``resources`` has the patterns of the configuration's entry that lists the key."""

    provider: str
    name: str
    secret: bytes = field(repr=False)
    resources: tuple[str, ...] = ()
    fingerprint: str = ""

    @property
    def prefix(self) -> bytes:
        """The prefix of every etcd value that was encrypted with this key."""
        return ENCRYPTED_PREFIX + f"{self.provider}:v1:{self.name}:".encode()

    def open(self, value: bytes, etcd_key: bytes) -> bytes:
        """Return the plaintext of a value with this key's prefix, or empty bytes if the cipher rejects it."""
        return _PROVIDERS[self.provider].decrypt(self.secret, value[len(self.prefix) :], etcd_key)

    def seal(self, plaintext: bytes, etcd_key: bytes) -> bytes:
        """Return the value to store. `resume` must make the same bytes, so the nonce is derived, as in AES-SIV.

        A nonce repeats only with the same path and plaintext. The ciphertexts then show that, and nothing else.
        """
        nonce_key = HKDF(SHA256(), length=32, salt=None, info=_NONCE_PURPOSE).derive(self.secret)
        message = b"".join(len(part).to_bytes(8) + part for part in (etcd_key, plaintext))
        provider = _PROVIDERS[self.provider]
        nonce = hmac.digest(nonce_key, message, "sha256")[: provider.nonce_bytes]
        return self.prefix + nonce + provider.encrypt(self.secret, nonce, plaintext, etcd_key)


@dataclass(frozen=True, slots=True)
class EncryptionKeys:
    """The available decryption keys.

    Attributes:
        source: Where the keys come from. Without keys, it is the reason or the remedy. Error messages quote it.
        are_withheld: Whether the masters have keys, but sudo would have logged them.
        rules: The configuration's rules, if the keys come from one file.
    """

    keys: tuple[EncryptionKey, ...] = ()
    source: str = "pass the masters' configuration with --encryption-config"
    rules: tuple[EncryptionRule, ...] = ()
    are_withheld: bool = False

    def decrypt(self, value: bytes, etcd_key: bytes) -> bytes:
        """Return the plaintext of an etcd value. An unencrypted value is returned unchanged. Raises ObjectError.

        ``etcd_key`` is the key under which etcd stores the value. AES-GCM authenticates it along with the value.
        """
        encryption = encryption_key_name(value)
        if not encryption:
            return value
        provider, name = encryption
        if provider == "kms":
            raise ObjectError(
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

    def encrypt(self, plaintext: bytes, etcd_key: bytes, old_value: bytes, allowed: Sequence[KeyFingerprint]) -> bytes:
        """Use the key of ``old_value`` if that is allowed, or else the first allowed key. Raises EncryptionKeyError.

        During a rotation, the other keys may be about to be removed.
        """
        by_identity = {(f"{key.provider} {key.name}", key.fingerprint): key for key in self.keys}
        usable = list(filter(None, (by_identity.get((each.key, each.fingerprint)) for each in allowed)))
        if not usable:
            raise EncryptionKeyError("no key that every API server has could be read")
        key = next((key for key in usable if old_value.startswith(key.prefix)), usable[0])
        return key.seal(plaintext, etcd_key)


NO_KEYS = EncryptionKeys()


def parse_keys(text: bytes, source: str) -> EncryptionKeys:
    """Parse the keys of an EncryptionConfiguration. ``source`` names the file in messages.

    Raises UsageError, whose message never quotes the file's content.
    """
    decoded = decode_text(text)
    entries = read_entries(decoded)
    if entries is None:
        raise UsageError(_describe_fault(decoded, source))
    keys = []
    for entry in entries:
        for key in entry.keys:
            if key.provider in _PROVIDERS:
                secret = _decode_secret(key.secret, source)
                keys.append(EncryptionKey(key.provider, key.name, secret, entry.resources, key.fingerprint))
    rules = tuple(entry.rule for entry in entries)
    return EncryptionKeys(tuple(keys), source if keys else f"{source} has no aescbc, aesgcm or secretbox key", rules)


def _decode_secret(secret: str, source: str) -> bytes:
    try:
        return b64decode(secret)
    except ValueError:
        raise UsageError(f"{source} has a secret that is not in base64") from None


def _describe_fault(text: str, source: str) -> str:
    """Word a syntax error as for any other file that people write."""
    document = read_yaml(text, as_ansible=True)  # like the API server, accept a duplicate key
    if document.data is None and document.faults:
        return _QUOTED_CONTENT.sub("", document.faults[0].format(source))
    return f"{source} is not an EncryptionConfiguration: use the API server's --encryption-provider-config file"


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


def _encrypt_cbc(secret: bytes, nonce: bytes, plaintext: bytes, _etcd_key: bytes) -> bytes:
    cipher = Cipher(algorithms.AES(secret), modes.CBC(nonce)).encryptor()
    padding = PKCS7(_BLOCK_BYTES * 8).padder()
    return cipher.update(padding.update(plaintext) + padding.finalize()) + cipher.finalize()


def _decrypt_gcm(secret: bytes, data: bytes, etcd_key: bytes) -> bytes:
    try:
        return AESGCM(secret).decrypt(data[:_GCM_NONCE_BYTES], data[_GCM_NONCE_BYTES:], etcd_key)
    except InvalidTag, ValueError:
        return b""


def _encrypt_gcm(secret: bytes, nonce: bytes, plaintext: bytes, etcd_key: bytes) -> bytes:
    return AESGCM(secret).encrypt(nonce, plaintext, etcd_key)


def _decrypt_secretbox(secret: bytes, data: bytes, _etcd_key: bytes) -> bytes:
    try:
        return SecretBox(secret).decrypt(data)
    except CryptoError:
        return b""


def _encrypt_secretbox(secret: bytes, nonce: bytes, plaintext: bytes, _etcd_key: bytes) -> bytes:
    return SecretBox(secret).encrypt(plaintext, nonce).ciphertext


class _Provider(NamedTuple):
    """A cipher. It stores the nonce before the ciphertext.

    Attributes:
        decrypt: Takes the secret, those two, and the value's key in etcd. Returns empty bytes if the secret is wrong.
        encrypt: Takes the secret, the nonce, the plaintext, and the value's key in etcd.
    """

    nonce_bytes: int
    decrypt: Callable[[bytes, bytes, bytes], bytes]
    encrypt: Callable[[bytes, bytes, bytes, bytes], bytes]


_PROVIDERS = {
    "aescbc": _Provider(_BLOCK_BYTES, _decrypt_cbc, _encrypt_cbc),
    "aesgcm": _Provider(_GCM_NONCE_BYTES, _decrypt_gcm, _encrypt_gcm),
    "secretbox": _Provider(SecretBox.NONCE_SIZE, _decrypt_secretbox, _encrypt_secretbox),
}

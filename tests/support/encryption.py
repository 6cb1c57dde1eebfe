"""Encryption configurations, and values as an API server encrypts them at rest."""

import hashlib
import json
from base64 import b64encode

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.padding import PKCS7
from nacl.secret import SecretBox

OLD_KEY = b"o" * 32
NEW_KEY = b"n" * 32
CIPHERS = ("aescbc", "aesgcm", "secretbox")


def rule(*secrets: bytes, provider: str = "aescbc", name: str = "key1", resource: str = "secrets") -> dict[str, object]:
    keys = [{"name": name, "secret": b64encode(secret).decode()} for secret in secrets]
    return {"resources": [resource], "providers": [{provider: {"keys": keys}}, {"identity": {}}]}


def configuration(*rules: dict[str, object]) -> str:
    header = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
    return json.dumps({**header, "resources": rules})


def encrypt(path: bytes, plain: bytes, secret: bytes, provider: str = "aescbc", name: str = "key1") -> bytes:
    """The nonce depends only on ``path``, so that tests repeat."""
    nonce = hashlib.sha256(path).digest()
    if provider == "aesgcm":
        data = nonce[:12] + AESGCM(secret).encrypt(nonce[:12], plain, path)
    elif provider == "secretbox":
        data = bytes(SecretBox(secret).encrypt(plain, nonce[:24]))
    else:
        padder = PKCS7(128).padder()
        cipher = Cipher(algorithms.AES(secret), modes.CBC(nonce[:16])).encryptor()
        data = nonce[:16] + cipher.update(padder.update(plain) + padder.finalize()) + cipher.finalize()
    return f"k8s:enc:{provider}:v1:{name}:".encode() + data


def decrypt(path: bytes, value: bytes, secret: bytes) -> bytes:
    _, _, provider, _, _, data = value.split(b":", 5)
    if provider == b"aesgcm":
        return AESGCM(secret).decrypt(data[:12], data[12:], path)
    if provider == b"secretbox":
        return SecretBox(secret).decrypt(data)
    unpadder = PKCS7(128).unpadder()
    cipher = Cipher(algorithms.AES(secret), modes.CBC(data[:16])).decryptor()
    return unpadder.update(cipher.update(data[16:]) + cipher.finalize()) + unpadder.finalize()

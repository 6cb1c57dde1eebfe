"""An archive's keys are tried on the snapshot's objects, whatever their names say."""

from __future__ import annotations

import json
from base64 import b64encode

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from orchestrator.app.rebuild.encrypted_values import EncryptedValues

KEY = b"/registry/secrets/shop/password"
SECRET = b"a" * 32
NONCE = b"n" * 12
VALUE_FIELD = b"\x2a"


def check(value, secret):
    values = EncryptedValues()
    values.add(KEY, memoryview(VALUE_FIELD + bytes([len(value)]) + value), 1)
    provider = {"aesgcm": {"keys": [{"name": "key1", "secret": b64encode(secret).decode()}]}}
    configuration = json.dumps({"resources": [{"resources": ["secrets"], "providers": [provider]}]})
    return list(values.check_keys("master-1", configuration.encode(), "/etc/keys.yaml"))


def test_other_key_of_the_same_name_blocks():
    value = b"k8s:enc:aesgcm:v1:key1:" + NONCE + AESGCM(SECRET).encrypt(NONCE, b"k8s\0", KEY)
    assert not check(value, SECRET)
    (finding,) = check(value, b"b" * 32)
    assert f"do not decrypt 1 object of the snapshot, such as {KEY.decode()}" in finding.what


def test_kms_is_reported_as_not_checked():
    (finding,) = check(b"k8s:enc:kms:v2:vault:data", SECRET)
    assert not finding.checked

"""Keys for objects that are encrypted at rest. tests/e2e/real decrypts what a real API server wrote."""

from base64 import b64encode

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from hypothesis import given
from hypothesis import strategies as st

from orchestrator.adapters.objects.at_rest import NO_KEYS, EncryptionKey, EncryptionKeys, parse_keys
from orchestrator.core.hosts.encryption import shared_keys
from orchestrator.errors import UsageError
from orchestrator.kubernetes.fields import CBOR_PREFIX, ObjectError, read_cbor
from tests.support.encryption import NEW_KEY, OLD_KEY, configuration, decrypt, rule

SECRET, PLAIN, PATH = b"k" * 32, b'{"kind":"Widget"}', b"/registry/example.com/widgets/a"
STORED = b"k8s:enc:aesgcm:v1:one:" + bytes(12) + AESGCM(SECRET).encrypt(bytes(12), PLAIN, PATH)
FILE = (
    "resources:\n- resources: ['*.*']\n  providers:\n  - identity: {}\n  - aesgcm: {keys: [{name: one, secret: %s}]}\n"
)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
def test_configuration_is_read_in_any_encoding(encoding, line_end):
    keys = parse_keys((FILE % b64encode(SECRET).decode()).replace("\n", line_end).encode(encoding), "keys.yml")
    assert keys.decrypt(STORED, PATH) == PLAIN
    assert "kkk" not in repr(keys)


@pytest.mark.parametrize(
    "text", ["", "[hunter2", "resources: hunter2", FILE % "hunter2", FILE % "", "a: *hunter2", "!hunter2 a"]
)
def test_error_does_not_leak_invalid_configuration(text):
    with pytest.raises(UsageError, match=r"^keys\.yml") as raised:
        parse_keys(text.encode(), "keys.yml")
    assert "hunter2" not in raised.value.message
    assert raised.value.__cause__ is None


def test_syntax_error_has_its_line_and_cause():
    with pytest.raises(UsageError, match=r"keys\.yml:2:1.*not with a tab"):
        parse_keys(b"resources:\n\t- providers: []\n", "keys.yml")


@pytest.mark.parametrize(
    ("keys", "value", "reason"),
    [
        (NO_KEYS, STORED, "aesgcm one: pass the masters' configuration with --encryption-config"),
        (EncryptionKeys((EncryptionKey("aesgcm", "two", SECRET),), "keys.yml"), STORED, "keys.yml has no such key"),
        (
            EncryptionKeys((EncryptionKey("aesgcm", "one", b"x" * 32),), "keys.yml"),
            STORED,
            "keys.yml has a key of that name, but it does not decrypt the object",
        ),
        (NO_KEYS, b"k8s:enc:kms:v2:vault:...", "KMS provider vault"),
    ],
)
def test_decryption_error_names_missing_key(keys, value, reason):
    with pytest.raises(ObjectError, match=reason):
        keys.decrypt(value, PATH)


@given(st.sampled_from(["aescbc", "aesgcm", "secretbox"]), st.sampled_from([SECRET, b"short"]), st.binary(max_size=80))
def test_damaged_ciphertext_is_an_unreadable_object(provider, secret, data):
    key = EncryptionKey(provider, "one", secret)
    with pytest.raises(ObjectError):
        EncryptionKeys((key,)).decrypt(key.prefix + data, PATH)


@pytest.mark.parametrize("data", [b"", b"\x01", b"\xa1\x41", b"\xa1\x80\x01", b"\xa1\x41a\xd6\x01"])
def test_damaged_cbor_is_an_unreadable_object(data):
    with pytest.raises(ObjectError):
        read_cbor(CBOR_PREFIX + data)


def keys_of(*rules):
    return parse_keys(configuration(*rules).encode(), "keys.yml")


@pytest.mark.parametrize(("provider", "nonce_bytes"), [("aescbc", 16), ("aesgcm", 12), ("secretbox", 24)])
def test_a_nonce_repeats_only_with_its_key_path_and_plaintext(provider, nonce_bytes):
    key = EncryptionKey(provider, "one", SECRET)
    other_key = EncryptionKey(provider, "one", NEW_KEY)
    value = key.seal(PLAIN, PATH)
    others = [key.seal(PLAIN + b" ", PATH), key.seal(PLAIN, PATH + b"b"), other_key.seal(PLAIN, PATH)]
    others.append(key.seal(PATH[-1:] + PLAIN, PATH[:-1]))

    assert value == key.seal(PLAIN, PATH)
    assert decrypt(PATH, value, SECRET) == PLAIN
    assert len({each[: len(key.prefix) + nonce_bytes] for each in (value, *others)}) == 5


OLD = rule(OLD_KEY, resource="*.*")
NEW = rule(NEW_KEY, name="key2", resource="*.*")
IDENTITY_FOR_JOBS = {"resources": ["jobs.batch"], "providers": [{"identity": {}}]}


@pytest.mark.parametrize(
    ("servers", "old_name", "secret"),
    [
        pytest.param([[NEW, OLD], [NEW, OLD]], "key1", OLD_KEY, id="the object's own key"),
        pytest.param([[NEW, OLD], [OLD]], "key2", OLD_KEY, id="one server lacks the new key"),
        pytest.param([[rule(OLD_KEY, NEW_KEY, resource="*.*")]], "key1", OLD_KEY, id="two keys of one name"),
        pytest.param([[OLD], [rule(NEW_KEY, resource="*.*")]], "key1", None, id="replaced on one server"),
        pytest.param([[OLD], []], "key1", None, id="one server does not encrypt"),
        pytest.param([[OLD], [rule(OLD_KEY)]], "key1", None, id="one has it only for Secrets"),
        pytest.param([[IDENTITY_FOR_JOBS, OLD]], "key1", None, id="a more specific rule"),
    ],
)
def test_only_a_key_that_every_api_server_has_for_the_resource_encrypts(servers, old_name, secret):
    allowed = shared_keys([keys_of(*rules).rules for rules in servers], "jobs")
    known = keys_of(NEW, *(each for rules in servers for each in rules))
    old_value = f"k8s:enc:aescbc:v1:{old_name}:".encode()

    if secret is None:
        with pytest.raises(ObjectError):
            known.encrypt(PLAIN, PATH, old_value, allowed)
    else:
        assert decrypt(PATH, known.encrypt(PLAIN, PATH, old_value, allowed), secret) == PLAIN


@pytest.mark.parametrize("name", ["2024-01-01T10:00:00Z", "007", "on"])
def test_a_name_stays_text(name):
    keys = parse_keys((FILE % b64encode(SECRET).decode()).replace("one", name).encode(), "keys.yml")

    assert [key.name for key in keys.keys] == [name]

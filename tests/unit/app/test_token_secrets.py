"""A plan warns if the masters would reject every token in the snapshot's Secrets."""

import json
from base64 import b64encode, urlsafe_b64encode
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature

from orchestrator.adapters.objects.at_rest import parse_keys
from orchestrator.app.session.snapshot_checks import check_token_secrets
from orchestrator.core.model.outcome import Output
from orchestrator.kubernetes.contents import Encryption
from orchestrator.kubernetes.outline_store import OutlineStore
from tests.support.builders import PODS, altered, masters
from tests.support.encryption import OLD_KEY, configuration, encrypt, rule

KEYS = {
    "RS256": rsa.generate_private_key(65537, 2048),
    "ES256": ec.generate_private_key(ec.SECP256R1()),
    "ES512": ec.generate_private_key(ec.SECP521R1()),
}
TYPE = "kubernetes.io/service-account-token"


def token(algorithm):
    parts = (json.dumps({"alg": algorithm}), json.dumps({"sub": "ci"}))
    signed = b".".join(urlsafe_b64encode(part.encode()).rstrip(b"=") for part in parts)
    if algorithm == "RS256":
        signature = KEYS[algorithm].sign(signed, padding.PKCS1v15(), hashes.SHA256())
    else:
        digest, size = (hashes.SHA256(), 32) if algorithm == "ES256" else (hashes.SHA512(), 66)
        numbers = decode_dss_signature(KEYS[algorithm].sign(signed, ec.ECDSA(digest)))
        signature = b"".join(number.to_bytes(size) for number in numbers)
    return signed + b"." + urlsafe_b64encode(signature).rstrip(b"=")


async def check(tokens, algorithms, *, kind=TYPE, is_encrypted=False):
    store = OutlineStore(b"/registry/")
    for number, content in enumerate(tokens):
        name = f"ci/token-{number}"
        value = json.dumps({"kind": "Secret", "type": kind, "data": {"token": b64encode(content).decode()}}).encode()
        store.put("Secret", name, encrypt(store.etcd_key("Secret", name), value, OLD_KEY) if is_encrypted else value)
    encryption = [Encryption(resource="secrets", provider="aescbc", key="key1", objects=1)] if is_encrypted else []
    form = (serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    pem = b"".join(KEYS[algorithm].public_key().public_bytes(*form) for algorithm in algorithms)
    keys = parse_keys(configuration(rule(OLD_KEY)).encode(), "a file")
    cluster = Mock(query=AsyncMock(return_value=Output(0, pem)), master_keys=keys)
    pods = tuple(replace(pod, flags=(("service-account-key-file", "/pki/sa.pub"),)) for pod in PODS)
    hosts = [altered(facts, pods=pods) for facts in masters().values()]
    return await check_token_secrets(cluster, Mock(outlines=store, contents=Mock(encryption=encryption)), hosts)


@pytest.mark.parametrize("is_encrypted", [False, True])
@pytest.mark.parametrize("algorithm", KEYS)
async def test_new_key_is_named_and_no_token_is(algorithm, is_encrypted):
    signed = token(algorithm)
    assert not await check([signed], KEYS, is_encrypted=is_encrypted)

    (finding,) = await check([signed], KEYS.keys() - {algorithm}, is_encrypted=is_encrypted)

    assert finding.severity != "block"
    assert "/pki/sa.pub" in finding.what
    assert "ci/token-0" in finding.what
    assert "eyJ" not in repr(finding)


async def test_one_valid_token_shows_that_the_others_were_stale_already():
    assert not await check([token("RS256"), token("ES256")], ["ES256"])


async def test_only_signed_token_secrets_count():
    assert not await check([b"", b"not a JWT"], ["ES256"])
    assert not await check([token("RS256")], ["ES256"], kind=f"{TYPE}-copy")


async def test_unreadable_key_is_not_taken_for_a_new_one():
    (finding,) = await check([token("RS256")], [])
    assert not finding.checked

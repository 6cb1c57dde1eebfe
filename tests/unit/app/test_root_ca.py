"""The checksum of a snapshot's CA is that of the masters' file, or empty."""

from hashlib import sha256

import pytest

from harness.kubernetes_objects import configmap_bytes, pair_of
from orchestrator.app.session.root_ca import RootCaReader

CA = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
CONFIGMAP = configmap_bytes("kube-system", "kube-root-ca.crt", "a-uid", {"ca.crt": CA})


@pytest.mark.parametrize(
    ("namespace", "value", "expected"),
    [
        ("kube-system", CONFIGMAP, sha256(CA.encode()).hexdigest()),
        ("tenant", CONFIGMAP, ""),
        ("kube-system", CONFIGMAP[:-30], ""),
        ("kube-system", b"k8s:enc:aescbc:v1:key1:xxxx", ""),
        ("kube-system", b'{"data": ["ca.crt"]}', ""),
    ],
)
def test_only_a_readable_configmap_of_kube_system_counts(namespace, value, expected):
    key = f"/registry/configmaps/{namespace}/kube-root-ca.crt".encode()
    reader = RootCaReader()
    reader.add(key, pair_of(key, value, 2), 2)
    assert reader.sha256 == expected

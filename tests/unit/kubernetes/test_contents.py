"""Summarising the Kubernetes objects of a snapshot. No input makes the reader raise."""

import json
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.kubernetes_objects import (
    definition_bytes,
    disk_bytes,
    lease_bytes,
    node_bytes,
    object_bytes,
    pair_of,
    pvc_bytes,
    volume_bytes,
    webhooks_bytes,
)
from orchestrator.kubernetes.contents import Contents, ContentsReader, Definition, Encryption, Webhook
from orchestrator.kubernetes.volumes import Pvc, Volume
from tests.support import builders

MOMENT = datetime(2026, 11, 22, 12, 30, 1, 250_000, tzinfo=UTC)


def contents(values: dict[str, bytes], prefix: str = "/registry/", **options: bool) -> Contents:
    reader = ContentsReader(**options)
    for revision, (key, value) in enumerate(values.items(), start=2):
        full_key = f"{prefix}{key}".encode()
        reader.add(full_key, pair_of(full_key, value, revision), revision)
    return reader.result()


def counts(summary: Contents) -> dict[tuple[str, str], int]:
    return {(row.resource, row.namespace): row.objects for row in summary.objects}


CLUSTER = {
    "namespaces/kube-system": object_bytes("v1", "Namespace", "", "kube-system", "b2c8-uid"),
    "minions/worker-1": node_bytes("worker-1", True, MOMENT),
    "masterleases/10.0.0.1": object_bytes("v1", "Endpoints", "", "", ""),
    "leases/kube-node-lease/worker-1": lease_bytes("worker-1", "worker-1", MOMENT),
    "leases/kube-node-lease/worker-2": lease_bytes("worker-2", "worker-2", MOMENT - timedelta(hours=1)),
    "persistentvolumes/pv-1": volume_bytes("pv-1", "ebs.csi.aws.com", "vol-0a", ("shop", "data")),
    "persistentvolumes/pv-2": disk_bytes("pv-2", "disk-7"),
    "persistentvolumeclaims/shop/data": pvc_bytes("shop", "data", "pv-1"),
    "configmaps/shop/one": object_bytes("v1", "ConfigMap", "shop", "one", ""),
    "configmaps/shop/two": object_bytes("v1", "ConfigMap", "shop", "two", ""),
    "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com": definition_bytes(
        "widgets.example.com", "v1alpha1", "v1"
    ),
    "example.com/widgets/shop/blue": b'{"kind":"Widget"}',
    "mutatingwebhookconfigurations/inject": webhooks_bytes(
        "MutatingWebhookConfiguration", "inject", {"a.example.com": "Fail", "b.example.com": "Ignore"}
    ),
    "secrets/shop/plain": object_bytes("v1", "Secret", "shop", "plain", ""),
    "secrets/shop/hidden": b"k8s:enc:aescbc:v1:key1:\x8f\x00",
    "secrets/web/hidden": b"k8s:enc:kms:v2:cloud:\x01",
}


@pytest.mark.parametrize("prefix", ["/registry/", "/kubernetes.io/"])
def test_cluster_objects_are_summarised(prefix: str) -> None:
    summary = contents(CLUSTER, prefix)
    assert summary.prefix == prefix
    assert counts(summary)["configmaps", "shop"] == 2
    assert counts(summary)["widgets.example.com", "shop"] == 1
    assert sum(row.objects for row in summary.objects) == len(CLUSTER)
    assert (summary.nodes, summary.master_leases) == (("worker-1",), ("10.0.0.1",))
    assert summary.kube_system_uid == "b2c8-uid"
    assert summary.newest_renewal_utc == "2026-11-22T12:30:01.250000+00:00"
    assert summary.volumes == (
        Volume(name="pv-1", storage_class="fast", driver="ebs.csi.aws.com", handle="vol-0a", claim="shop/data"),
        Volume(name="pv-2", storage_class="", driver="gcePersistentDisk", handle="disk-7", claim=""),
    )
    assert summary.claims == (Pvc(namespace="shop", name="data", storage_class="fast", volume="pv-1"),)
    assert summary.definitions == (Definition(name="widgets.example.com", stored_versions=("v1alpha1", "v1")),)
    assert summary.webhooks == (
        Webhook(configuration="inject", kind="mutating", name="a.example.com", failure_policy="Fail"),
        Webhook(configuration="inject", kind="mutating", name="b.example.com", failure_policy="Ignore"),
    )
    assert summary.encryption == (
        Encryption(resource="secrets", provider="aescbc", key="key1", objects=1),
        Encryption(resource="secrets", provider="kms", key="cloud", objects=1),
    )
    assert (summary.plain_secrets, summary.unreadable) == (1, 0)
    assert Contents.model_validate_json(summary.model_dump_json()) == summary


def test_foreign_keys_are_counted_by_prefix() -> None:
    """Calico and Cilium may store their keys in the cluster's etcd, and a restore reverts those too."""
    reader = ContentsReader()
    others = (b"/calico/resources/v3/a", b"/calico/ipam/v2/b", b"cilium/state/c", b"compact_rev_key")
    for key in (b"/registry/namespaces/kube-system", *others):
        reader.add(key, pair_of(key, b"", 1), 1)
    assert reader.result().tenants == {"/calico": 2, "cilium": 1}


def test_json_objects_give_same_summary_as_protobuf() -> None:
    """An API server can be configured to store JSON (--storage-media-type)."""
    objects: dict[str, object] = {
        "namespaces/kube-system": {"metadata": {"uid": "b2c8-uid"}},
        "leases/kube-node-lease/w": {"kind": "Lease", "spec": {"renewTime": "2026-11-22T12:30:01.250000Z"}},
        "persistentvolumes/pv-1": {
            "metadata": {"name": "pv-1"},
            "spec": {
                "csi": {"driver": "ebs.csi.aws.com", "volumeHandle": "vol-0a"},
                "claimRef": {"namespace": "shop", "name": "data"},
                "storageClassName": "fast",
            },
        },
        "persistentvolumeclaims/shop/data": {
            "metadata": {"name": "data", "namespace": "shop"},
            "spec": {"storageClassName": "fast", "volumeName": "pv-1"},
        },
        "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com": {
            "metadata": {"name": "widgets.example.com"},
            "status": {"storedVersions": ["v1alpha1", "v1"]},
        },
        "mutatingwebhookconfigurations/inject": {
            "metadata": {"name": "inject"},
            "webhooks": [
                {"name": "a.example.com", "failurePolicy": "Fail"},
                {"name": "b.example.com", "failurePolicy": "Ignore"},
            ],
        },
    }
    summary = contents({key: json.dumps(value).encode() for key, value in objects.items()})
    proto = contents({key: CLUSTER[key] for key in objects if key in CLUSTER} | _lease("w"))
    assert summary.unreadable == 0
    for name in ("volumes", "claims", "definitions", "webhooks", "kube_system_uid", "newest_renewal_utc"):
        assert getattr(summary, name), name
    assert (summary.claims, summary.definitions, summary.webhooks, summary.volumes) == (
        proto.claims,
        proto.definitions,
        proto.webhooks,
        proto.volumes,
    )
    assert summary.newest_renewal_utc == proto.newest_renewal_utc


def _lease(name: str) -> dict[str, bytes]:
    return {f"leases/kube-node-lease/{name}": lease_bytes(name, name, MOMENT)}


CORRUPT_VALUES = (
    *(b"", b"k8s", b"k8s\0\xff", b"\xff\xfe", b"{", b"[]", b"[" * 100_000, b"{}", b'{"kind":"Lease","spec":7}'),
    *(
        b'{"kind":"Lease","spec":{"renewTime":"%s"}}' % time
        for time in (b"0001-01-01T00:00:00+14:00", b"\\ud800", b"soon", b"2026-11-22T12:30:01")
    ),
)


@pytest.mark.parametrize("value", CORRUPT_VALUES, ids=range(len(CORRUPT_VALUES)))
def test_unreadable_values_are_counted(value: bytes) -> None:
    summary = contents(_lease("w") | {"leases/kube-node-lease/odd": value})
    assert (summary.unreadable, counts(summary)["leases", "kube-node-lease"]) == (1, 2)
    assert summary.newest_renewal_utc == "2026-11-22T12:30:01.250000+00:00"


def test_half_surrogate_pair_is_replaced() -> None:
    summary = contents({"persistentvolumes/pv-1": b'{"metadata":{"name":"\\ud800"}}'})
    assert [volume.name for volume in summary.volumes] == ["?"]


def test_encrypted_value_is_not_unreadable() -> None:
    summary = contents({"persistentvolumes/pv-1": b"k8s:enc:secretbox:v1:k:\xff"})
    assert (summary.unreadable, summary.volumes) == (0, ())
    assert [(row.resource, row.provider) for row in summary.encryption] == [("persistentvolumes", "secretbox")]


def test_encrypted_secret_with_long_name_is_detected() -> None:
    summary = contents({f"secrets/shop/{'n' * 253}": b"k8s:enc:aescbc:v1:key1:\xff", "secrets/shop/plain": b"k8s\0"})
    assert summary.encryption_by_resource["secrets"] == ("aescbc key1", "identity")
    assert summary.plain_secrets == 1


TAILS = [key.encode() for key in CLUSTER]


@given(st.lists(st.tuples(st.sampled_from(TAILS), st.binary(max_size=60)), max_size=20))
def test_no_value_raises(pairs: list[tuple[bytes, bytes]]) -> None:
    reader = ContentsReader()
    for tail, value in dict(pairs).items():
        reader.add(b"/registry/" + tail, pair_of(b"/registry/" + tail, value, 2), 2)
    assert sum(row.objects for row in reader.result().objects) == len(dict(pairs))


@given(st.sampled_from(sorted(CLUSTER)), st.integers(0, 400), st.integers(0, 255))
def test_no_damaged_object_raises(key: str, offset: int, byte: int) -> None:
    value = bytearray(CLUSTER[key])
    value[offset % len(value)] = byte
    assert contents({key: bytes(value)}).prefix == "/registry/"


@given(st.lists(st.binary(max_size=80), unique=True, max_size=20))
def test_no_key_raises(keys: list[bytes]) -> None:
    reader = ContentsReader()
    for key in keys:
        reader.add(key, pair_of(key, b"", 2), 2)
    assert sum(row.objects for row in reader.result().objects) == len(keys)


def test_cluster_facts_do_not_depend_on_the_volumes() -> None:
    skipping = contents(CLUSTER, skips_volumes=True)
    facts = builders.snapshot_facts()
    assert skipping.with_cluster_facts(facts) == contents(CLUSTER).with_cluster_facts(facts)
    assert not skipping.volumes

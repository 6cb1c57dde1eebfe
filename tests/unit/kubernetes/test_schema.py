"""Decoding whole objects from the API server's storage format.

`tests/e2e/loopback/test_decoding.py` compares them with a real API server's,
and `python -m tools.schema` with upstream's.
"""

import contextlib
from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.kubernetes_objects import lease_bytes, node_bytes, object_bytes, volume_bytes
from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import PROTOBUF_PREFIX, ObjectError
from orchestrator.kubernetes.schema import Schema

MOMENT = datetime(2026, 11, 22, 12, 30, 1, 250_000, tzinfo=UTC)
SCHEMA = read_schema()


def test_node_is_decoded() -> None:
    value = node_bytes("cp-1", True, MOMENT, "uid-1", "10.0.0.11", ("a", "b"))
    decoded = SCHEMA.decode(value)
    assert decoded.unknown == ()
    assert decoded.value["metadata"] == {"name": "cp-1", "uid": "uid-1", "labels": {"a": "", "b": ""}}
    assert (decoded.value["apiVersion"], decoded.value["kind"], decoded.value["spec"]) == ("v1", "Node", {})
    assert decoded.value["status"]["addresses"] == [
        {"type": "Hostname", "address": "cp-1"},
        {"type": "InternalIP", "address": "10.0.0.11"},
    ]


def test_timestamps_keep_api_precision() -> None:
    spec = SCHEMA.decode(lease_bytes("node-1", "kubelet", MOMENT)).value["spec"]
    assert spec["renewTime"] == "2026-11-22T12:30:01.250000Z"
    assert spec["leaseDurationSeconds"] == 40


def test_quantities_are_text_and_inlined_structs_are_merged() -> None:
    spec = SCHEMA.decode(volume_bytes("pv-1", "ebs.csi.aws.com", "vol-1", ("shop", "data"))).value["spec"]
    assert spec["capacity"] == {"storage": "10Gi"}
    assert spec["csi"] == {"driver": "ebs.csi.aws.com", "volumeHandle": "vol-1"}


@pytest.mark.parametrize("entry", [wire.encode((1, b"password"), (2, b"")), wire.encode((1, b"password"))])
def test_empty_value_in_a_secret_is_an_empty_string(entry: bytes) -> None:
    value = object_bytes("v1", "Secret", "", "", "") + wire.encode((2, wire.encode((2, entry))))
    assert SCHEMA.decode(value).value["data"] == {"password": ""}


@pytest.mark.parametrize(
    ("nanos", "text"), [(123_456_789, "123.456789ms"), (300_000_000, "300ms"), (3_601_500_000_000, "1h0m1.5s")]
)
def test_duration_is_formatted_as_in_go(nanos: int, text: str) -> None:
    schema = Schema({"v1 Timer": "Timer"}, {"Timer": ["2 period o meta/v1.Duration"]})
    value = object_bytes("v1", "Timer", "", "", "") + wire.encode((2, wire.encode((2, wire.encode((1, nanos))))))
    assert schema.decode(value).value["period"] == text


def test_unknown_fields_are_reported() -> None:
    older = Schema({"v1 Node": "Node"}, {"Node": ["1 metadata o Meta"], "Meta": ["1 name o string"]})
    decoded = older.decode(node_bytes("cp-1", True, MOMENT, "uid-1"))
    assert decoded.value == {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "cp-1"}}
    assert [field.path for field in decoded.unknown] == ["2", "3", "metadata.3", "metadata.5"]
    assert decoded.unknown[-1].values == ("dWlkLTE=",)


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        (b"k8s:enc:aescbc:v1:key1:\0\1", "encrypted at rest: aescbc key1"),
        (object_bytes("example.com/v1", "Widget", "", "x", ""), "example.com/v1 Widget is not a known kind"),
        (b'{"metadata": "text"}', "not a Kubernetes object"),
        (b"{", "nor JSON"),
        (b"[]", "not an object"),
        (PROTOBUF_PREFIX + b"\x0a\xff", "damaged"),
    ],
)
def test_undecodable_value_raises_with_reason(value: bytes, reason: str) -> None:
    with pytest.raises(ObjectError, match=reason):
        SCHEMA.decode(value)


@given(st.sampled_from(["Pod", "Node", "Secret", "Service", "Event"]), st.binary(max_size=127))
def test_arbitrary_bytes_raise_only_object_error(kind: str, raw: bytes) -> None:
    value = object_bytes("v1", kind, "", "", "") + b"\x12" + bytes((len(raw),)) + raw  # the last field of a number wins
    with contextlib.suppress(ObjectError):
        SCHEMA.decode(value)

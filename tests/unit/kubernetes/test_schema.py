"""Whole objects out of the API server's bytes.

`tests/e2e/real/test_objects.py` compares them with a real API server's, `python -m tools.schema` with upstream's.
"""

from __future__ import annotations

import contextlib
from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.kubernetes.fields import PROTOBUF_PREFIX, ObjectError
from orchestrator.kubernetes.schema import Schema
from tests.support.kubernetes_objects import lease_bytes, node_bytes, object_bytes, volume_bytes

MOMENT = datetime(2026, 11, 22, 12, 30, 1, 250_000, tzinfo=UTC)
SCHEMA = read_schema()


def test_a_node() -> None:
    value = node_bytes("cp-1", True, MOMENT, "uid-1", "10.0.0.11", ("a", "b"))
    found = SCHEMA.decode(value)
    assert found.unknown == ()
    assert found.value["metadata"] == {"name": "cp-1", "uid": "uid-1", "labels": {"a": "", "b": ""}}
    assert (found.value["apiVersion"], found.value["kind"], found.value["spec"]) == ("v1", "Node", {})
    assert found.value["status"]["addresses"] == [
        {"type": "Hostname", "address": "cp-1"},
        {"type": "InternalIP", "address": "10.0.0.11"},
    ]


def test_times_keep_the_digits_that_the_api_shows() -> None:
    spec = SCHEMA.decode(lease_bytes("node-1", "kubelet", MOMENT)).value["spec"]
    assert spec["renewTime"] == "2026-11-22T12:30:01.250000Z"
    assert spec["leaseDurationSeconds"] == 40


def test_quantities_are_text_and_inlined_structs_are_merged() -> None:
    spec = SCHEMA.decode(volume_bytes("pv-1", "ebs.csi.aws.com", "vol-1", ("shop", "data"))).value["spec"]
    assert spec["capacity"] == {"storage": "10Gi"}
    assert spec["csi"] == {"driver": "ebs.csi.aws.com", "volumeHandle": "vol-1"}


def test_fields_of_a_newer_kubernetes_are_told() -> None:
    older = Schema({"v1 Node": "Node"}, {"Node": ["1 metadata o Meta"], "Meta": ["1 name o string"]})
    found = older.decode(node_bytes("cp-1", True, MOMENT, "uid-1"))
    assert found.value == {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "cp-1"}}
    assert [it.path for it in found.unknown] == ["2", "3", "metadata.3", "metadata.5"]
    assert found.unknown[-1].values == ("dWlkLTE=",)


@pytest.mark.parametrize(
    ("value", "why"),
    [
        (b"k8s:enc:aescbc:v1:key1:\0\1", "encrypted at rest: aescbc key1"),
        (object_bytes("example.com/v1", "Widget", "", "x", ""), "example.com/v1 Widget is not a kind"),
        (b'{"metadata": "text"}', "not an object of Kubernetes"),
        (b"{", "JSON in it that cannot be read"),
        (PROTOBUF_PREFIX + b"\x0a\xff", "damaged"),
    ],
)
def test_what_cannot_be_read_says_why(value: bytes, why: str) -> None:
    with pytest.raises(ObjectError, match=why):
        SCHEMA.decode(value)


@given(st.sampled_from(["Pod", "Node", "Secret", "Service", "Event"]), st.binary(max_size=127))
def test_hostile_bytes_never_raise_anything_else(kind: str, raw: bytes) -> None:
    value = object_bytes("v1", kind, "", "", "") + b"\x12" + bytes((len(raw),)) + raw  # the last field of a number wins
    with contextlib.suppress(ObjectError):
        SCHEMA.decode(value)

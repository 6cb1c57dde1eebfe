"""Leases and nodes, read from the API server's bytes."""

import contextlib
import json
from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.kubernetes_objects import lease_bytes, node_bytes, object_bytes
from orchestrator.kubernetes import nodes
from orchestrator.kubernetes.fields import PROTOBUF_PREFIX, ObjectError
from orchestrator.kubernetes.leases import Lease, read_lease
from orchestrator.kubernetes.nodes import Node, read_node

MOMENT = datetime(2026, 11, 22, 12, 30, 1, 250_000, tzinfo=UTC)

# A lease encoded by hand from the .proto files, with fields that the reader does not use.
LEASE_BY_HAND = bytes.fromhex(
    "6b387300"  # k8s\0
    "0a1f"  # Unknown.typeMeta, 31 bytes
    "0a16636f6f7264696e6174696f6e2e6b38732e696f2f7631"  # apiVersion coordination.k8s.io/v1
    "12054c65617365"  # kind Lease
    "1223"  # Unknown.raw, 35 bytes
    "0a0a0a026e3112002a026964"  # metadata: name n1, generateName "", uid id
    "1215"  # spec, 21 bytes
    "0a026e31"  # holderIdentity n1
    "1028"  # leaseDurationSeconds 40
    "220b08b9c888c90610c0b2cd3b"  # renewTime: 1763845177 s and 125000000 ns
    "2803"  # leaseTransitions 3
    "1a0022002a00"  # contentEncoding, contentType and a field of the future, all empty
)


def test_lease_encoded_by_hand() -> None:
    lease = read_lease(LEASE_BY_HAND)
    assert (lease.name, lease.holder) == ("n1", "n1")
    assert lease.renewed_at_utc == datetime(2025, 11, 22, 20, 59, 37, 125_000, tzinfo=UTC)


@given(st.text(max_size=300), st.datetimes(timezones=st.just(UTC)))
def test_lease_round_trip(name: str, moment: datetime) -> None:
    lease = read_lease(lease_bytes(name, f"{name}-kubelet", moment))
    assert lease == Lease(name, f"{name}-kubelet", moment)


@pytest.mark.parametrize(("ready", "status"), [(True, "True"), (False, "False")])
def test_node_round_trip(ready: bool, status: str) -> None:
    assert read_node(node_bytes("worker-1", ready, MOMENT)) == nodes.Node("worker-1", status)


@pytest.mark.parametrize("label", ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"])
def test_node_address_and_role_are_read(label: str) -> None:
    value = node_bytes("cp-1", True, MOMENT, address="10.0.0.11", labels=("kubernetes.io/os", label))
    assert read_node(value) == nodes.Node("cp-1", "True", "10.0.0.11", is_control_plane=True)
    assert not read_node(node_bytes("worker-1", True, MOMENT, labels=("kubernetes.io/os",))).is_control_plane


def test_node_without_conditions_is_not_ready() -> None:
    assert read_node(object_bytes("v1", "Node", "", "worker-1", "uid")).ready == ""


def test_lease_without_renewal_has_no_time() -> None:
    lease = object_bytes("coordination.k8s.io/v1", "Lease", "kube-node-lease", "worker-1", "uid")
    assert read_lease(lease).renewed_at_utc is None


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        (b"", "nor JSON"),
        (b'{"kind":"Node"}', "expected Lease, got Node"),
        (b"[]", "not an object"),
        (b"k8s:enc:aescbc:v1:key1:\x00", "encrypted at rest: aescbc key1"),
        (node_bytes("worker-1", True, MOMENT), "got v1 Node"),
        (lease_bytes("worker-1", "worker-1", MOMENT)[:-60], "damaged"),
    ],
)
def test_other_value_is_refused_with_reason(value: bytes, reason: str) -> None:
    with pytest.raises(ObjectError, match=reason):
        read_lease(value)


@given(st.binary(max_size=80))
def test_no_bytes_crash_the_reader(tail: bytes) -> None:
    head = LEASE_BY_HAND[: 4 + 33]
    for value in (PROTOBUF_PREFIX + tail, head + b"\x12" + bytes([len(tail)]) + tail):
        try:
            read_lease(value)
        except ObjectError:
            continue


def test_time_beyond_calendar_is_refused() -> None:
    seconds = b"\x08" + b"\xff" * 8 + b"\x7f"
    spec = b"\x22" + bytes([len(seconds)]) + seconds
    raw = b"\x12" + bytes([len(spec)]) + spec
    with pytest.raises(ObjectError, match="out of range"):
        read_lease(LEASE_BY_HAND[: 4 + 33] + b"\x12" + bytes([len(raw)]) + raw)


def test_objects_stored_as_json() -> None:
    """As with `--storage-media-type=application/json`."""
    lease = (
        b'{"kind":"Lease","metadata":{"name":"w1"},"spec":{"holderIdentity":"w1","renewTime":"2026-11-22T03:10:09.5Z"}}'
    )
    assert read_lease(lease) == Lease("w1", "w1", datetime(2026, 11, 22, 3, 10, 9, 500000, tzinfo=UTC))
    node = (
        b'{"kind":"Node","metadata":{"name":"w1","labels":{"node-role.kubernetes.io/control-plane":""}},"status":'
        b'{"addresses":[{"type":"InternalIP","address":"10.0.0.1"}],"conditions":[{"type":"Ready","status":"True"}]}}'
    )
    assert read_node(node) == Node("w1", "True", "10.0.0.1", is_control_plane=True)


def test_renewal_without_time_zone_is_refused() -> None:
    """Otherwise the laptop's own time zone would decide how old a lease is."""
    with pytest.raises(ObjectError, match="no time zone"):
        read_lease(b'{"kind":"Lease","spec":{"renewTime":"2026-11-22T03:10:09.5"}}')


KEYS = st.sampled_from(("metadata", "spec", "status", "conditions", "addresses", "labels", "renewTime", "type", "x"))


@given(
    st.recursive(
        st.none() | st.integers() | st.text(max_size=9),
        lambda children: st.dictionaries(KEYS, children, max_size=3) | st.lists(children, max_size=3),
        max_leaves=12,
    )
)
def test_no_json_crashes_the_reader(value: object) -> None:
    for kind, read in (("Lease", read_lease), ("Node", read_node)):
        document = value | {"kind": kind} if isinstance(value, dict) else value
        with contextlib.suppress(ObjectError):
            read(json.dumps(document).encode())

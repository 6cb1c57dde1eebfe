"""The check of a whole object finds damage, and is bounded whatever a value of etcd's largest size holds."""

import json

import pytest

from harness.kubernetes_objects import _message, _metadata, _number, _stored, _text
from orchestrator.adapters.objects.kubernetes_schema import verify_whole
from orchestrator.kubernetes.fields import ObjectError


def as_protobuf(spec):
    return _stored("v1", "Pod", _metadata("a", "shop", "uid") + _message(2, spec))


def as_json(spec):
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": spec}).encode()


def test_long_invalid_quantity_is_matched_without_backtracking():
    """A pattern that backtracks needs hours for this value."""
    with pytest.raises(ObjectError, match="invalid quantity"):
        verify_whole("Pod", "shop/a", as_json({"overhead": {"cpu": "1" * 1_000_000 + "x"}}))


@pytest.mark.parametrize("quantity", ["1", "1.", "1.5Gi", ".5", "+2e3", "100m"])
def test_every_form_of_a_quantity_passes(quantity):
    verify_whole("Pod", "shop/a", as_json({"overhead": {"cpu": quantity}}))


@pytest.mark.parametrize(
    "value",
    [
        as_protobuf(_message(2, b"") * 750_000),
        as_protobuf(_message(999, b"") * 400_000),
        as_protobuf(_message(2, _message(7, b"") * 1000) * 700),
        as_json({"containers": [{}] * 300_000}),
    ],
    ids=["containers", "unknown fields", "repeated parts", "JSON"],
)
def test_object_with_countless_fields_is_refused(value):
    with pytest.raises(ObjectError, match="it has more than 50,000 fields"):
        verify_whole("Pod", "shop/a", value)


def test_pod_with_thousands_of_variables_passes():
    variable = _message(7, _text(1, "NAME") + _text(2, "value"))
    verify_whole("Pod", "shop/a", as_protobuf(_message(2, variable * 5000)))


def container(*fields):
    return _message(2, _text(1, "app") + b"".join(fields))


def limit(quantity):
    return _message(8, _message(1, _text(1, "memory") + _message(2, _text(1, quantity))))


@pytest.mark.parametrize(
    ("spec", "fault"),
    [
        (container(limit("1Gh")), r"^spec\.containers\.resources\.limits has an invalid quantity"),
        (container(limit("1Gh"), limit("1Gi")), "invalid quantity"),
        (container(_text(0, "")), "cannot be decoded"),
        (container(_number(2, 1)), "cannot be decoded"),
        (container(b"\x15four"), "cannot be decoded"),
        (container(b"\x12\x7f"), "cannot be decoded"),
    ],
    ids=["quantity", "replaced quantity", "number 0", "varint for a string", "fixed32 for a string", "cut short"],
)
def test_damage_is_found_among_parts_that_were_verified_before(spec, fault):
    verify_whole("Pod", "shop/a", as_protobuf(container(limit("1Gi"))))
    for _ in range(2):
        with pytest.raises(ObjectError, match=fault):
            verify_whole("Pod", "shop/a", as_protobuf(container(limit("1Gi")) + spec))


@pytest.mark.parametrize(
    "field", [_message(8, _number(1, 1 << 60)), _message(17, _message(7, _text(1, "{")))], ids=["time", "managedFields"]
)
def test_metadata_that_has_no_json_form_is_damaged(field):
    with pytest.raises(ObjectError, match="cannot be decoded"):
        verify_whole("Pod", "shop/a", _stored("v1", "Pod", _message(1, _text(1, "a") + field)))

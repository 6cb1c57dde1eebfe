import json

import pytest

from harness.kubernetes_objects import volume_bytes
from harness.wal import base_snapshot
from orchestrator.adapters.objects.kubernetes_schema import SCHEMA_PATH, read_schema
from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import index_outlines
from orchestrator.kubernetes.outlines import KINDS, VIEWS, patch_object, read_outline

STRUCTS = json.loads(SCHEMA_PATH.read_text())["kinds"]
WITHOUT_STRUCT = ("Time", "FieldSet", "TextEntry", "BytesEntry", "QuantityEntry")


def assert_same_fields(descriptor, struct):
    for field in descriptor.fields:
        upstream = read_schema().fields(struct)[field.number]
        assert field.name == (upstream.name or "inlined"), struct
        if field.message_type and field.message_type.name not in WITHOUT_STRUCT:
            assert_same_fields(field.message_type, upstream.kind.removeprefix("[]"))


@pytest.mark.parametrize(
    "outline", [*KINDS.values(), *VIEWS, "CSIDriver", "ClusterRoleBinding", "Lease", "EndpointSlice"]
)
def test_outlines_have_the_field_numbers_of_kubernetes(outline):
    kind = VIEWS.get(outline, outline)
    (struct,) = (struct for name, struct in STRUCTS.items() if name.endswith(f"v1 {kind}"))

    assert_same_fields(read_outline(outline, b"{}").DESCRIPTOR, struct)


def test_quantities_are_read_from_protobuf_as_from_json():
    limit = wire.encode((1, b"memory"), (2, wire.encode((1, b"20Mi"))))
    spec = wire.encode((40, wire.encode((1, limit))))
    kind = wire.encode((1, b"v1"), (2, b"Pod"))
    value = b"k8s\0" + wire.encode((1, kind), (2, wire.encode((2, spec))))
    document = read_schema().decode(value).value

    for stored in (value, json.dumps(document).encode()):
        assert read_outline("PodResources", stored).spec.resources.limits[0].value.string == "20Mi"


def test_a_patch_keeps_every_other_field():
    envelope = dict(wire.fields(memoryview(volume_bytes("pv", "driver", "disk-1", ("shop", "data"))[4:])))
    body = dict(wire.fields(envelope[2]))
    body[2] = bytes(body[2]) + wire.encode((999, b"of a later release"))
    value = b"k8s\0" + wire.encode((1, envelope[1]), (2, wire.encode(*body.items())))
    expected = read_schema().decode(value)
    expected.value["spec"]["persistentVolumeReclaimPolicy"] = "Retain"

    patched = patch_object("PersistentVolume", value, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})

    assert read_schema().decode(patched) == expected
    assert expected.unknown


@pytest.mark.parametrize("value", [b"k8s\0\x12\x7f", b"[]", b'{"spec": 1}', b'{"spec": {"containers": {"a": 1}}}'])
def test_a_damaged_object_is_refused(value):
    with pytest.raises(ObjectError):
        read_outline("Pod", value)


def test_only_kubernetes_own_keys_count_as_built_in_objects():
    keys = (b"/k/jobs/shop/a", b"/k/secrets/jobs/b", b"/k/batch.example/jobs/shop/c", b"/other/jobs/shop/d")
    snapshot = base_snapshot([(key, b"{}") for key in keys])

    assert [name for name, _ in index_outlines(snapshot.keys, b"/k/").items("Job")] == ["shop/a"]

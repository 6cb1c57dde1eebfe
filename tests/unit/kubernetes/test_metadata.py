"""The shortcuts of `changes` read what the full decoder reads."""

import contextlib
from random import Random

import pytest

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.etcd.wire import encode
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.metadata import read_metadata
from orchestrator.kubernetes.status_updates import without_same_spec

SCHEMA = read_schema()


def pod(label=b"web", node=b"worker-1"):
    time = encode((1, 1_800_000_000))
    owner = encode((1, b"ReplicaSet"), (3, b"web-1"), (4, b"owner"), (5, b"apps/v1"), (6, 1))
    fields = encode((1, b'{"f:status":{}}'))
    metadata = [(1, b"web"), (5, b"uid"), (8, time), (9, time), (13, owner)]
    metadata += [(number, encode((1, b"app"), (2, label))) for number in (11, 12)]
    for name in (b"kubelet", b"other"):
        metadata.append((17, encode((1, name), (2, b"Update"), (4, time), (7, fields), (8, b"status"))))
    body = encode((1, encode(*metadata)), (2, encode((10, node))), (3, encode((1, b"Running"))))
    return b"k8s\0" + encode((1, encode((1, b"v1"), (2, b"Pod"))), (2, body))


def test_metadata_is_read_as_by_the_schema():
    assert read_metadata(pod()) == SCHEMA.decode(pod()).value["metadata"]


@pytest.mark.parametrize(("node", "read_nodes"), [(b"worker-1", [None, None]), (b"worker-2", ["worker-1", "worker-2"])])
def test_only_an_unchanged_spec_is_left_out(node, read_nodes):
    values = (pod(), pod(b"db", node))

    shortened = [SCHEMA.decode(value).value for value in without_same_spec(*values, SCHEMA)]

    assert [value["spec"].get("nodeName") for value in shortened] == read_nodes
    for value, short in zip(values, shortened, strict=True):
        assert {**short, "spec": {}} == {**SCHEMA.decode(value).value, "spec": {}}


def outcome(value, **options):
    try:
        return SCHEMA.decode(value, **options).value
    except ObjectError as error:
        return str(error)


def test_a_damaged_object_gets_the_same_message_and_no_other_error():
    random = Random(0)
    for _ in range(300):
        damaged = bytearray(pod())
        damaged[random.randrange(4, len(damaged))] = random.randrange(256)
        value = bytes(damaged)

        assert outcome(value, shares_parts=True) == outcome(value)
        without_same_spec(pod(), value, SCHEMA)
        with contextlib.suppress(ObjectError):
            read_metadata(value)


def test_objects_that_share_their_labels_keep_their_own_names():
    other = pod().replace(b"\x03uid", b"\x03UID")

    assert [read_metadata(value)["uid"] for value in (pod(), other)] == ["uid", "UID"]

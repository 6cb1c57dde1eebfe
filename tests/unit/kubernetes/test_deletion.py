"""The mark that begins a deletion is found and removed in every encoding."""

import json

import cbor2
import pytest

from harness.wal import sample_object
from orchestrator.kubernetes.deletion import is_being_deleted, without_deletion_mark
from orchestrator.kubernetes.fields import CBOR_PREFIX

MARKED = {"metadata": {"name": "a", "deletionTimestamp": "2030-01-31T14:00:00Z", "deletionGracePeriodSeconds": 0}}


def test_protobuf():
    plain, marked = (sample_object("configmaps/shop/a", b"data", is_marked=is_marked) for is_marked in (False, True))
    assert (is_being_deleted(plain), is_being_deleted(marked)) == (False, True)
    assert without_deletion_mark(marked) == plain


@pytest.mark.parametrize("value", [json.dumps(MARKED).encode(), CBOR_PREFIX + cbor2.dumps(MARKED)])
def test_custom_resource(value):
    assert is_being_deleted(value)
    assert json.loads(without_deletion_mark(value)) == {"metadata": {"name": "a"}}


@pytest.mark.parametrize("value", [b"", b"k8s:enc:aescbc:v1:key:xyz", b"k8s\0\x12\x7f", b'{"metadata":1}', b"[]"])
def test_unreadable_object_has_no_mark(value):
    assert not is_being_deleted(value)

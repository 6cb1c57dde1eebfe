"""The API server accepts 10,000 levels in a custom resource. One such object must not hide the other changes."""

import pytest

from harness.wal import base_buckets, open_buckets
from orchestrator.adapters.objects.at_rest import NO_KEYS
from orchestrator.app.objects.diff import compare_fields, compare_objects
from orchestrator.kubernetes.store import ObjectStore
from tests.unit.core.changes.recorded_cluster import Cluster


def nested(depth, leaf):
    fields = '{"f:a":' * depth + "{}" + "}" * depth
    spec = '{"a":' * depth + str(leaf) + "}" * depth
    managed = f'[{{"manager":"kubectl-edit","fieldsV1":{{"f:spec":{fields}}}}}]'
    metadata = f'{{"name":"deep","uid":"deep","managedFields":{managed}}}'
    return f'{{"apiVersion":"example.com/v1","kind":"Tree","metadata":{metadata},"spec":{spec}}}'.encode()


@pytest.mark.parametrize("depth", [10, 300, 450, 900, 1500, 9000])
def test_deep_object_is_listed_beside_the_others(depth):
    cluster = Cluster()
    for leaf in (1, 2):
        cluster.write("example.com/trees/pay/deep", nested(depth, leaf))
        cluster.pause(60)
    cluster.put("configmaps/pay/web", data={"a": "1"})

    lines = cluster.lines()
    assert len(lines) == 3
    assert "deep" in str(lines[1])
    assert "web" in str(lines[2])


@pytest.mark.parametrize(("depth", "is_compared"), [(10, True), (1500, False), (9000, False)])
def test_deep_object_does_not_end_the_comparison_of_two_snapshots(depth, is_compared):
    def store(leaf):
        values = [(b"/registry/example.com/trees/pay/deep", nested(depth, leaf))]
        return ObjectStore(open_buckets(base_buckets(values)).keys)

    old, new = store(1), store(2)

    ((changed, _),) = compare_fields(old, new, compare_objects(old, new, NO_KEYS), NO_KEYS, show_secrets=False)
    assert bool(changed.fields) is is_compared
    assert bool(changed.fault) is not is_compared

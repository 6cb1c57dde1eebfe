"""The pods that were replaced after the plan, from the responses that the masters have recorded."""

import json
from base64 import b64encode

import pytest

from orchestrator.core.hosts.replaced_pods import MAX_PODS, replaced_pods
from orchestrator.core.model.parking import ParkedPod, Parking, ReplacementPod

PARKING = Parking(
    pods=(ParkedPod(name="shop/db-0", uid="old", node="w1", rivals=(ReplacementPod(host="w2", uid="planned"),)),),
    revision=100,
    had_quorum=True,
    recreated=("shop/wiki",),
    unplaced=("unplaced",),
)
OWNED = {"ownerReferences": [{"kind": "StatefulSet", "controller": True}]}


def pair(name, uid, created=101, metadata=OWNED, phase="Running", **spec):
    pod = {"metadata": {"uid": uid, **metadata}, "spec": {"nodeName": "w1", **spec}, "status": {"phase": phase}}
    key = b64encode(f"/registry/pods/shop/{name}".encode()).decode()
    return {"key": key, "value": b64encode(json.dumps(pod).encode()).decode(), "create_revision": created}


def record(*pairs, revision=200):
    return f"HTTP/1.0 200 OK\r\n\r\n{json.dumps({'header': {'revision': revision}, 'kvs': pairs})}".encode()


def test_only_new_pods_that_must_not_run_twice_count():
    claimed = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    newest = record(
        pair("db-1", "identity"),
        pair("files", "volume", metadata={}, volumes=claimed),
        pair("wiki-bbbbbb-bbbbb", "recreated", metadata={}),
        pair("db-2", "unplaced", created=90),
        pair("web-bbbbbb-bbbbb", "stateless", metadata={}),
        pair("db-0", "planned"),
        pair("db-3", "only its status is new", created=90),
        pair("db-4", "ended", phase="Succeeded"),
        pair("db-5", "pending", nodeName=""),
    )

    found = replaced_pods(PARKING, [b"", record(revision=150), newest])

    assert found == {"w1": ["identity", "volume", "recreated", "unplaced"]}


@pytest.mark.parametrize(
    "records",
    [
        [b"", b"HTTP/1.0 503 Unavailable\r\n\r\n{}"],
        [record({**pair("db-1", "a"), "value": b64encode(b"k8s:enc:aescbc:v1:key:x").decode()})],
        [record(*[pair("db-3", "a", created=90)] * MAX_PODS)],
    ],
    ids=["no answer", "encrypted", "too many"],
)
def test_doubt_is_not_none(records):
    assert replaced_pods(PARKING, records) is None


def test_a_cluster_without_a_quorum_has_replaced_nothing():
    assert replaced_pods(PARKING.model_copy(update={"had_quorum": False}), []) == {}

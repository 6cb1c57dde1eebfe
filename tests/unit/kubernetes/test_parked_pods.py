import json

from orchestrator.etcd import wire
from orchestrator.kubernetes.parked_pods import parked_pod


def test_protobuf_keeps_the_status_that_kubelet_does_not_own():
    kept = wire.encode((18, b"a claim for a device"), (999, b"of a later release"))
    status = wire.encode((6, b"stale address"), (8, b"stale container"), (8, b"stale sidecar")) + kept
    parked = parked_pod(b"k8s\0" + wire.encode((2, wire.encode((3, status)))), "w1")
    assert kept in parked
    assert b"stale" not in parked


def test_json_keeps_it_too():
    kept = {"qosClass": "Burstable", "extendedResourceClaimStatus": {"resourceClaimName": "gpu"}, "later": 1}
    pod = {"status": {"phase": "Running", "podIP": "10.88.1.7", "conditions": [{"type": "Ready"}], **kept}}
    assert json.loads(parked_pod(json.dumps(pod).encode(), ""))["status"] == {"phase": "Pending", **kept}

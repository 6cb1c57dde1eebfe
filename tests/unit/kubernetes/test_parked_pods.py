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


def test_the_condition_of_a_readiness_gate_is_kept():
    condition = wire.encode((1, b"example.com/registered"), (2, b"True"), (5, b"Registered"))
    spec = wire.encode((28, wire.encode((1, b"example.com/registered"))))
    status = wire.encode((2, wire.encode((1, b"Ready"), (2, b"True"))), (2, condition))
    pod = b"k8s\0" + wire.encode((2, wire.encode((2, spec), (3, status))))

    assert condition in parked_pod(pod, "w1")
    assert b"Ready" not in parked_pod(pod, "w1")


def test_json_keeps_that_condition_too():
    condition = {"type": "gate", "status": "False", "lastTransitionTime": "2026-01-01T00:00:00Z"}
    spec = {"readinessGates": [{"conditionType": "gate"}]}
    pod = {"spec": spec, "status": {"conditions": [{"type": "Ready"}, {**condition, "lastProbeTime": None}]}}
    assert json.loads(parked_pod(json.dumps(pod).encode(), ""))["status"]["conditions"] == [condition]

"""Which objects of a selection are skipped."""

import pytest

from orchestrator.core.objects.recovery import RecoveryAction
from orchestrator.core.objects.skip_rules import objects_to_skip
from orchestrator.kubernetes.registry import ObjectKey


def made(kind, version="v1", name="web", owner=None, **parts):
    metadata = {"name": name, "namespace": "shop", "uid": f"{kind}-uid"}
    if owner:
        reference = {"apiVersion": owner[0], "kind": owner[1], "uid": f"{owner[1]}-uid", "controller": True}
        metadata["ownerReferences"] = [reference]
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **parts}


def fate(resource, value, *others, live=None):
    key = ObjectKey(resource, "shop", value["metadata"]["name"])
    return objects_to_skip({key: value} | {ObjectKey(name, "shop", "web"): it for name, it in others}, live).get(key)


@pytest.mark.parametrize(
    ("resource", "owner", "is_recreated"),
    [
        ("pods", ("apps/v1", "ReplicaSet"), True),
        ("replicasets", ("apps/v1", "Deployment"), True),
        ("persistentvolumeclaims", ("v1", "Pod"), True),
        ("persistentvolumeclaims", ("apps/v1", "StatefulSet"), False),
        ("configmaps", ("apps/v1", "Deployment"), False),
        ("secrets", ("bitnami.com/v1alpha1", "SealedSecret"), False),
        ("statefulsets", ("db.example.com/v1", "Database"), False),
        ("pods", ("example.com/v1", "Job"), False),
        ("machines.cluster.x-k8s.io", ("cluster.x-k8s.io/v1beta1", "MachineSet"), False),
    ],
)
def test_only_a_known_controller_recreates(resource, owner, is_recreated):
    assert (fate(resource, made("Thing", owner=owner)) is RecoveryAction.RECREATED_BY_CONTROLLER) is is_recreated


def test_a_controller_that_is_gone_recreates_nothing():
    pod = made("Pod", owner=("apps/v1", "ReplicaSet"))
    assert fate("pods", pod, live=()) is None
    assert fate("pods", pod, live={("shop", "ReplicaSet-uid")}) is RecoveryAction.RECREATED_BY_CONTROLLER
    assert (
        fate("pods", pod, ("replicasets", made("ReplicaSet", "apps/v1")), live=())
        is RecoveryAction.RECREATED_BY_CONTROLLER
    )


def test_a_paused_deployment_recreates_nothing():
    paused = ("deployments", made("Deployment", "apps/v1", spec={"paused": True}))
    assert fate("replicasets", made("ReplicaSet", owner=("apps/v1", "Deployment")), paused) is None


def test_only_a_generated_token_is_recreated():
    secret = made("Secret", type="kubernetes.io/service-account-token")
    secret["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "web"}
    assert fate("secrets", secret) is None
    secret["metadata"]["name"] = "web-token-x7k2p"
    assert fate("secrets", secret) is RecoveryAction.RECREATED_BY_CONTROLLER


def test_the_default_account_comes_back_with_what_it_was_given():
    account = made("ServiceAccount", name="default", secrets=[{"name": "default-token-x7k2p"}])
    assert fate("serviceaccounts", account) is RecoveryAction.RECREATED_BY_CONTROLLER
    assert fate("serviceaccounts", account | {"imagePullSecrets": [{"name": "registry"}]}) is None


def test_endpoints_are_recreated_only_for_a_service_with_a_selector():
    selecting = ("services", made("Service", spec={"selector": {"app": "web"}}))
    assert fate("endpoints", made("Endpoints"), selecting) is RecoveryAction.RECREATED_BY_CONTROLLER
    assert fate("endpoints", made("Endpoints"), ("services", made("Service", spec={}))) is None


def condition(name, status):
    return {"conditions": [{"type": name, "status": status}]}


@pytest.mark.parametrize(
    ("version", "kind", "status", "has_ended"),
    [
        ("batch/v1", "Job", condition("Complete", "True"), True),
        ("batch/v1", "Job", {"active": 1}, False),
        ("v1", "Pod", {"phase": "Succeeded"}, True),
        ("v1", "Pod", {"phase": "Running"}, False),
        ("argoproj.io/v1alpha1", "Workflow", {"phase": "Succeeded"}, True),
        ("argoproj.io/v1alpha1", "Workflow", {"phase": "Error"}, True),
        ("argoproj.io/v1alpha1", "Workflow", {"phase": "Running", "finishedAt": None}, False),
        ("tekton.dev/v1", "PipelineRun", condition("Succeeded", "False"), True),
        ("tekton.dev/v1", "PipelineRun", condition("Succeeded", "Unknown"), False),
        ("example.com/v1", "Import", {"completionTime": "2026-11-22T03:10:07Z"}, True),
        ("snapshot.storage.k8s.io/v1", "VolumeSnapshot", {"readyToUse": True}, True),
        ("cluster.x-k8s.io/v1beta1", "Cluster", {"phase": "Failed"}, False),
        ("operators.coreos.com/v1alpha1", "ClusterServiceVersion", {"phase": "Succeeded"}, False),
        ("argoproj.io/v1alpha1", "Rollout", condition("Completed", "True"), False),
        ("example.com/v1", "App", {"phase": "Completed", **condition("Available", "True")}, False),
        ("example.com/v1", "Job", "done", False),
        ("example.com/v1", "Pod", {"phase": {"a": 1}, "conditions": "none"}, False),
    ],
)
def test_finished_work_is_skipped(version, kind, status, has_ended):
    assert (fate("things", made(kind, version, status=status)) is RecoveryAction.FINISHED) is has_ended


@pytest.mark.parametrize("resource", ["restores.velero.io", "backups.velero.io", "nodes", "volumeattachments"])
def test_what_velero_never_restores_is_skipped(resource):
    assert fate(resource, made("Thing")) is RecoveryAction.EXCLUDED

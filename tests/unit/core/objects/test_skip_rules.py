"""Which objects of a selection are skipped."""

import pytest

from orchestrator.core.objects.recovery import RecoveryAction
from orchestrator.core.objects.skip_rules import objects_to_skip
from orchestrator.kubernetes.registry import ObjectKey


def manifest(kind, version="v1", name="web", owner=None, **parts):
    metadata = {"name": name, "namespace": "shop", "uid": f"{kind}-uid"}
    if owner:
        reference = {"apiVersion": owner[0], "kind": owner[1], "uid": f"{owner[1]}-uid", "controller": True}
        metadata["ownerReferences"] = [reference]
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **parts}


def skip_action(resource, value, *others, live=None):
    key = ObjectKey(resource, "shop", value["metadata"]["name"])
    return objects_to_skip({key: value} | {ObjectKey(name, "shop", "web"): other for name, other in others}, live).get(
        key
    )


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
    assert (
        skip_action(resource, manifest("Thing", owner=owner)) is RecoveryAction.RECREATED_BY_CONTROLLER
    ) is is_recreated


def test_deleted_controller_recreates_nothing():
    pod = manifest("Pod", owner=("apps/v1", "ReplicaSet"))
    assert skip_action("pods", pod, live=()) is None
    assert skip_action("pods", pod, live={("shop", "ReplicaSet-uid")}) is RecoveryAction.RECREATED_BY_CONTROLLER
    assert (
        skip_action("pods", pod, ("replicasets", manifest("ReplicaSet", "apps/v1")), live=())
        is RecoveryAction.RECREATED_BY_CONTROLLER
    )


def test_paused_deployment_recreates_nothing():
    paused = ("deployments", manifest("Deployment", "apps/v1", spec={"paused": True}))
    assert skip_action("replicasets", manifest("ReplicaSet", owner=("apps/v1", "Deployment")), paused) is None


def test_only_a_generated_token_is_recreated():
    secret = manifest("Secret", type="kubernetes.io/service-account-token")
    secret["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "web"}
    assert skip_action("secrets", secret) is None
    secret["metadata"]["name"] = "web-token-x7k2p"
    assert skip_action("secrets", secret) is RecoveryAction.RECREATED_BY_CONTROLLER


def test_default_service_account_is_recovered_only_if_customized():
    account = manifest("ServiceAccount", name="default", secrets=[{"name": "default-token-x7k2p"}])
    assert skip_action("serviceaccounts", account) is RecoveryAction.RECREATED_BY_CONTROLLER
    assert skip_action("serviceaccounts", account | {"imagePullSecrets": [{"name": "registry"}]}) is None


def test_endpoints_are_recreated_only_for_a_service_with_a_selector():
    selecting = ("services", manifest("Service", spec={"selector": {"app": "web"}}))
    assert skip_action("endpoints", manifest("Endpoints"), selecting) is RecoveryAction.RECREATED_BY_CONTROLLER
    assert skip_action("endpoints", manifest("Endpoints"), ("services", manifest("Service", spec={}))) is None


def condition(name, status):
    return {"conditions": [{"type": name, "status": status}]}


@pytest.mark.parametrize(
    ("version", "kind", "status", "is_finished"),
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
def test_finished_work_is_skipped(version, kind, status, is_finished):
    assert (skip_action("things", manifest(kind, version, status=status)) is RecoveryAction.FINISHED) is is_finished


@pytest.mark.parametrize("resource", ["restores.velero.io", "backups.velero.io", "nodes", "volumeattachments"])
def test_resources_that_velero_never_restores_are_skipped(resource):
    assert skip_action(resource, manifest("Thing")) is RecoveryAction.EXCLUDED

"""Resolving resource names, and cleaning objects for `kubectl apply`."""

from typing import Any

import pytest

from orchestrator.core.objects.resource_names import resolve_custom_resource, resolve_resource
from orchestrator.core.objects.sanitize import (
    MASKED_VALUE,
    changed_fields,
    manifest_for_apply,
    manifest_for_create,
    mask_secret,
)
from orchestrator.errors import UsageError

KNOWN = ("pods", "services", "ingress", "networkpolicies", "storageclasses", "widgets.example.com", "controllers")


@pytest.mark.parametrize(
    ("typed", "resource"),
    [
        ("pods", "pods"),
        ("Pod", "pods"),
        ("po", "pods"),
        ("svc", "services"),
        ("ingresses", "ingress"),
        ("networkpolicy", "networkpolicies"),
        ("storageclass", "storageclasses"),
        ("widget", "widgets.example.com"),
        ("widgets.example.com", "widgets.example.com"),
        ("rc", "controllers"),
    ],
)
def test_resource_is_resolved_by_any_of_its_names(typed: str, resource: str) -> None:
    assert resolve_resource(typed, KNOWN) == resource


def test_unknown_resource_suggests_the_closest_name() -> None:
    with pytest.raises(UsageError, match='"servcies"; did you mean "services"'):
        resolve_resource("servcies", KNOWN)


def manifest(kind: str, **parts: Any) -> dict[str, Any]:
    metadata = {"name": "web", "namespace": "shop", "uid": "u", "resourceVersion": "7", "managedFields": []}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **parts}


def test_manifest_for_apply_drops_server_set_fields() -> None:
    value = manifest(
        "Service", spec={"clusterIP": "10.96.0.7", "clusterIPs": ["10.96.0.7"], "ports": [1]}, status={"x": 1}
    )
    assert manifest_for_apply(value) == {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"ports": [1]},
    }
    assert manifest_for_apply(manifest("Service", spec={"clusterIP": "None"}))["spec"] == {"clusterIP": "None"}


def test_pvc_keeps_its_volume() -> None:
    assert manifest_for_apply(manifest("PersistentVolumeClaim", spec={"volumeName": "pv-1"}))["spec"] == {
        "volumeName": "pv-1"
    }


def test_job_loses_its_generated_selector() -> None:
    labels = {"app": "x", "batch.kubernetes.io/controller-uid": "u", "job-name": "web"}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {"x": 1}}}
    template = {"metadata": {"labels": {"app": "x"}}, "spec": {"x": 1}}
    assert manifest_for_apply(manifest("Job", spec=spec))["spec"] == {"template": template}


def test_service_account_keeps_only_user_added_secrets() -> None:
    account = manifest("ServiceAccount", secrets=[{"name": "web-token-x7k2p"}, {"name": "git"}])
    assert manifest_for_apply(account)["secrets"] == [{"name": "git"}]


def test_manifest_for_create_keeps_finalizers_and_lists_dropped_fields() -> None:
    pod = manifest("Pod", spec={"nodeName": "w1", "containers": []}, status={"phase": "Running"})
    pod["metadata"]["finalizers"] = ["example.com/cleanup"]
    assert manifest_for_create(pod)["metadata"]["finalizers"] == ["example.com/cleanup"]
    assert changed_fields(pod, manifest_for_create(pod)) == ("spec.nodeName",)


def test_custom_resource_is_resolved_by_its_crd_names() -> None:
    def definition(group: str) -> dict[str, Any]:
        names = {"kind": "Octopus", "singular": "octopus", "shortNames": ["oct"]}
        return {"metadata": {"name": f"octopi.{group}"}, "spec": {"group": group, "names": names}}

    definitions = [definition("a.io"), definition("b.io")]
    assert [resolve_custom_resource(name, definitions) for name in ("oct.a.io", "Octopus.b.io", "o")] == [
        "octopi.a.io",
        "octopi.b.io",
        "",
    ]
    with pytest.raises(UsageError, match="specify one of them"):
        resolve_custom_resource("oct", definitions)


def test_pod_loses_its_node_and_token_volume() -> None:
    token = {"name": "kube-api-access-x7k2p", "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}
    data = {"name": "data", "mountPath": "/data"}
    spec = {
        "nodeName": "w1",
        "containers": [{"name": "a", "volumeMounts": [data, token]}, {"name": "b", "volumeMounts": [token]}],
        "volumes": [{"name": "data"}, {"name": token["name"]}],
    }
    assert manifest_for_apply(manifest("Pod", spec=spec))["spec"] == {
        "containers": [{"name": "a", "volumeMounts": [data]}, {"name": "b"}],
        "volumes": [{"name": "data"}],
    }


def test_secrets_are_masked_everywhere_in_the_object() -> None:
    secret = manifest("Secret", data={"password": "c2VjcmV0"})
    secret["metadata"]["annotations"] = {
        "kubectl.kubernetes.io/last-applied-configuration": "c2VjcmV0",
        "kapp.k14s.io/original": "c2VjcmV0",
    }
    masked = mask_secret(secret)
    assert "c2VjcmV0" not in str(masked)
    assert masked["data"] == {"password": MASKED_VALUE}
    assert masked["metadata"]["annotations"].keys() == secret["metadata"]["annotations"].keys()


def test_name_in_several_groups_needs_a_group_unless_built_in() -> None:
    known = ("clusters.a.io", "clusters.b.io", "jobs", "jobs.a.io")
    assert [resolve_resource(name, known) for name in ("cluster.b.io", "job", "jobs.batch")] == [
        known[1],
        "jobs",
        "jobs",
    ]
    with pytest.raises(UsageError, match=r"clusters\.a\.io or clusters\.b\.io"):
        resolve_resource("clusters", known)


@pytest.mark.parametrize("kind", ["Job", "Namespace", "Pod", "Service", "Lease"])
@pytest.mark.parametrize("spec", [{"nodeName": "a", "clusterIP": "b"}, {}, ["a"]])
def test_custom_kind_with_built_in_name_keeps_its_spec(kind: str, spec: object) -> None:
    value = manifest(kind, apiVersion="example.com/v1", spec=spec, status="done")
    assert manifest_for_apply(value)["spec"] == spec


def test_job_template_keeps_its_annotations() -> None:
    spec = {"template": {"metadata": {"annotations": {"sidecar.istio.io/inject": "false"}, "labels": {}}}}
    assert manifest_for_apply(manifest("Job", spec=spec))["spec"] == spec

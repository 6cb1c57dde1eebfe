"""Which resource is meant, and what `kubectl apply` may get of them."""

from __future__ import annotations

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
def test_a_resource_by_any_of_its_names(typed: str, resource: str) -> None:
    assert resolve_resource(typed, KNOWN) == resource


def test_an_unknown_resource_names_the_nearest() -> None:
    with pytest.raises(UsageError, match='no servcies; did you mean "services"'):
        resolve_resource("servcies", KNOWN)


def made(kind: str, **parts: Any) -> dict[str, Any]:
    metadata = {"name": "web", "namespace": "shop", "uid": "u", "resourceVersion": "7", "managedFields": []}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **parts}


def test_an_object_for_apply_has_what_its_author_wrote() -> None:
    value = made("Service", spec={"clusterIP": "10.96.0.7", "clusterIPs": ["10.96.0.7"], "ports": [1]}, status={"x": 1})
    assert manifest_for_apply(value) == {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"ports": [1]},
    }
    assert manifest_for_apply(made("Service", spec={"clusterIP": "None"}))["spec"] == {"clusterIP": "None"}


def test_a_claim_keeps_its_volume() -> None:
    assert manifest_for_apply(made("PersistentVolumeClaim", spec={"volumeName": "pv-1"}))["spec"] == {
        "volumeName": "pv-1"
    }


def test_a_job_gets_a_new_selector() -> None:
    labels = {"app": "x", "batch.kubernetes.io/controller-uid": "u", "job-name": "web"}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {"x": 1}}}
    template = {"metadata": {"labels": {"app": "x"}}, "spec": {"x": 1}}
    assert manifest_for_apply(made("Job", spec=spec))["spec"] == {"template": template}


def test_an_account_keeps_the_secrets_that_people_gave_it() -> None:
    account = made("ServiceAccount", secrets=[{"name": "web-token-x7k2p"}, {"name": "git"}])
    assert manifest_for_apply(account)["secrets"] == [{"name": "git"}]


def test_a_created_object_keeps_its_finalizers_and_lists_what_it_loses() -> None:
    pod = made("Pod", spec={"nodeName": "w1", "containers": []}, status={"phase": "Running"})
    pod["metadata"]["finalizers"] = ["example.com/cleanup"]
    assert manifest_for_create(pod)["metadata"]["finalizers"] == ["example.com/cleanup"]
    assert changed_fields(pod, manifest_for_create(pod)) == ("spec.nodeName",)


def test_a_custom_resource_by_the_names_of_its_definition() -> None:
    def definition(group: str) -> dict[str, Any]:
        names = {"kind": "Octopus", "singular": "octopus", "shortNames": ["oct"]}
        return {"metadata": {"name": f"octopi.{group}"}, "spec": {"group": group, "names": names}}

    both = [definition("a.io"), definition("b.io")]
    assert [resolve_custom_resource(it, both) for it in ("oct.a.io", "Octopus.b.io", "o")] == [
        "octopi.a.io",
        "octopi.b.io",
        "",
    ]
    with pytest.raises(UsageError, match="name one of them"):
        resolve_custom_resource("oct", both)


def test_a_pod_gets_another_node_and_token() -> None:
    token = {"name": "kube-api-access-x7k2p", "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}
    data = {"name": "data", "mountPath": "/data"}
    spec = {
        "nodeName": "w1",
        "containers": [{"name": "a", "volumeMounts": [data, token]}, {"name": "b", "volumeMounts": [token]}],
        "volumes": [{"name": "data"}, {"name": token["name"]}],
    }
    assert manifest_for_apply(made("Pod", spec=spec))["spec"] == {
        "containers": [{"name": "a", "volumeMounts": [data]}, {"name": "b"}],
        "volumes": [{"name": "data"}],
    }


def test_secrets_are_masked_everywhere_in_the_object() -> None:
    secret = made("Secret", data={"password": "c2VjcmV0"})
    secret["metadata"]["annotations"] = {
        "kubectl.kubernetes.io/last-applied-configuration": "c2VjcmV0",
        "kapp.k14s.io/original": "c2VjcmV0",
    }
    found = mask_secret(secret)
    assert "c2VjcmV0" not in str(found)
    assert found["data"] == {"password": MASKED_VALUE}
    assert found["metadata"]["annotations"].keys() == secret["metadata"]["annotations"].keys()


def test_a_name_that_several_groups_have() -> None:
    known = ("clusters.a.io", "clusters.b.io", "jobs", "jobs.a.io")
    assert [resolve_resource(it, known) for it in ("cluster.b.io", "job", "jobs.batch")] == [known[1], "jobs", "jobs"]
    with pytest.raises(UsageError, match=r"clusters\.a\.io or clusters\.b\.io"):
        resolve_resource("clusters", known)


@pytest.mark.parametrize("kind", ["Job", "Namespace", "Pod", "Service", "Lease"])
@pytest.mark.parametrize("spec", [{"nodeName": "a", "clusterIP": "b"}, {}, ["a"]])
def test_a_custom_kind_may_have_any_name(kind: str, spec: object) -> None:
    value = made(kind, apiVersion="example.com/v1", spec=spec, status="done")
    assert manifest_for_apply(value)["spec"] == spec


def test_the_pods_of_a_job_keep_their_annotations() -> None:
    spec = {"template": {"metadata": {"annotations": {"sidecar.istio.io/inject": "false"}, "labels": {}}}}
    assert manifest_for_apply(made("Job", spec=spec))["spec"] == spec

"""Which objects are meant, and what `kubectl apply` may get of them."""

from __future__ import annotations

from typing import Any

import pytest

from orchestrator.core.snapshots.objects import (
    MASKED,
    are_written_for,
    for_apply,
    has_ended,
    is_made_again,
    masked,
    resource_named,
    services_with_selector,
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
    assert resource_named(typed, KNOWN) == resource


def test_an_unknown_resource_names_the_nearest() -> None:
    with pytest.raises(UsageError, match='no servcies; did you mean "services"'):
        resource_named("servcies", KNOWN)


def made(kind: str, **parts: Any) -> dict[str, Any]:
    metadata = {"name": "web", "namespace": "shop", "uid": "u", "resourceVersion": "7", "managedFields": []}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **parts}


def test_an_object_for_apply_has_what_its_author_wrote() -> None:
    value = made("Service", spec={"clusterIP": "10.96.0.7", "clusterIPs": ["10.96.0.7"], "ports": [1]}, status={"x": 1})
    assert for_apply(value) == {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"ports": [1]},
    }
    assert for_apply(made("Service", spec={"clusterIP": "None"}))["spec"] == {"clusterIP": "None"}


def test_a_claim_keeps_its_volume() -> None:
    assert for_apply(made("PersistentVolumeClaim", spec={"volumeName": "pv-1"}))["spec"] == {"volumeName": "pv-1"}


def test_a_job_gets_a_new_selector() -> None:
    labels = {"app": "x", "batch.kubernetes.io/controller-uid": "u", "job-name": "web"}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {"x": 1}}}
    template = {"metadata": {"labels": {"app": "x"}}, "spec": {"x": 1}}
    assert for_apply(made("Job", spec=spec))["spec"] == {"template": template}


def test_the_cluster_makes_again_what_has_a_controller() -> None:
    pod = made("Pod")
    pod["metadata"]["ownerReferences"] = [{"kind": "ReplicaSet", "controller": True}]
    assert is_made_again("pods", pod)
    assert not is_made_again("pods", made("Pod"))
    assert is_made_again("leases", made("Lease"))
    assert not is_made_again("secrets", made("Secret", type="Opaque"))


def test_nobody_makes_passwords_and_disks_again() -> None:
    """A database's operator would: but the new password would not fit the old disk."""
    for resource, kind in (("secrets", "Secret"), ("persistentvolumeclaims", "PersistentVolumeClaim")):
        value = made(kind)
        value["metadata"]["ownerReferences"] = [{"apiVersion": "db.example.com/v1", "kind": "Db", "controller": True}]
        assert not is_made_again(resource, value)
        assert is_made_again("statefulsets", value)
        value["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "Pod", "controller": True}]
        assert is_made_again(resource, value)


def test_only_a_generated_token_is_made_again() -> None:
    secret = made("Secret", type="kubernetes.io/service-account-token", data={"token": "x"})
    secret["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "web"}
    assert not is_made_again("secrets", secret)
    assert "data" not in for_apply(secret), "the cluster writes a new token"
    secret["metadata"]["name"] = "web-token-x7k2p"
    assert is_made_again("secrets", secret)


def test_the_default_account_comes_back_with_what_it_was_given() -> None:
    account = made("ServiceAccount", secrets=[{"name": "default-token-x7k2p"}])
    account["metadata"]["name"] = "default"
    assert is_made_again("serviceaccounts", account)
    assert not is_made_again("serviceaccounts", account | {"imagePullSecrets": [{"name": "registry"}]})


def test_endpoints_of_a_service_with_a_selector_are_made_again() -> None:
    services = services_with_selector([made("Service", spec={"selector": {"app": "web"}})])
    assert are_written_for(made("Endpoints"), services)
    assert not are_written_for(made("Endpoints"), services_with_selector([made("Service", spec={})]))


def test_what_has_run_to_its_end_has_ended() -> None:
    assert has_ended(made("Job", status={"conditions": [{"type": "Complete", "status": "True"}]}))
    assert not has_ended(made("Job", status={"active": 1}))
    assert has_ended(made("Pod", status={"phase": "Succeeded"}))
    assert not has_ended(made("Pod", status={"phase": "Running"}))


def test_a_pod_gets_another_node_and_token() -> None:
    token = {"name": "kube-api-access-x7k2p", "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}
    data = {"name": "data", "mountPath": "/data"}
    spec = {
        "nodeName": "w1",
        "containers": [{"name": "a", "volumeMounts": [data, token]}, {"name": "b", "volumeMounts": [token]}],
        "volumes": [{"name": "data"}, {"name": token["name"]}],
    }
    assert for_apply(made("Pod", spec=spec))["spec"] == {
        "containers": [{"name": "a", "volumeMounts": [data]}, {"name": "b"}],
        "volumes": [{"name": "data"}],
    }


def test_secrets_are_masked_everywhere_in_the_object() -> None:
    secret = made("Secret", data={"password": "c2VjcmV0"})
    secret["metadata"]["annotations"] = {
        "kubectl.kubernetes.io/last-applied-configuration": "c2VjcmV0",
        "kapp.k14s.io/original": "c2VjcmV0",
    }
    found = masked(secret)
    assert "c2VjcmV0" not in str(found)
    assert found["data"] == {"password": MASKED}
    assert found["metadata"]["annotations"].keys() == secret["metadata"]["annotations"].keys()


def test_a_name_that_several_groups_have() -> None:
    known = ("clusters.a.io", "clusters.b.io", "jobs", "jobs.a.io")
    assert [resource_named(it, known) for it in ("cluster.b.io", "job", "jobs.batch")] == [known[1], "jobs", "jobs"]
    with pytest.raises(UsageError, match=r"clusters\.a\.io or clusters\.b\.io"):
        resource_named("clusters", known)


@pytest.mark.parametrize("kind", ["Job", "Namespace", "Pod", "Service", "Lease"])
@pytest.mark.parametrize("spec", [{"nodeName": "a", "clusterIP": "b"}, {}, ["a"]])
def test_a_custom_kind_may_have_any_name(kind: str, spec: object) -> None:
    value = made(kind, apiVersion="example.com/v1", spec=spec, status="done")
    assert for_apply(value)["spec"] == spec
    assert not (has_ended(value) or is_made_again(f"{kind.lower()}s.example.com", value))
    assert not services_with_selector([value])


@pytest.mark.parametrize(("version", "kind", "again"), [("apps/v1", "StatefulSet", False), ("v1", "Pod", True)])
def test_a_stateful_set_would_make_an_empty_disk(version: str, kind: str, again: bool) -> None:
    claim = made("PersistentVolumeClaim")
    claim["metadata"]["ownerReferences"] = [{"apiVersion": version, "kind": kind, "controller": True}]
    assert is_made_again("persistentvolumeclaims", claim) is again


def test_the_pods_of_a_job_keep_their_annotations() -> None:
    spec = {"template": {"metadata": {"annotations": {"sidecar.istio.io/inject": "false"}, "labels": {}}}}
    assert for_apply(made("Job", spec=spec))["spec"] == spec

"""Recovery of individual objects into a live cluster."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orchestrator.core.hosts.api_calls import APPLY_PATCH, MERGE_PATCH, ApiResponse
from orchestrator.core.objects.blockers import check_same_cluster
from orchestrator.core.objects.compare import decide_action
from orchestrator.core.objects.owners import attach_created_owners, order_dependents_first, with_owner_references
from orchestrator.core.objects.recovery import (
    CRDS,
    PVCS,
    RecoveryAction,
    RecoveryItem,
    prerequisite_keys,
    sort_for_writing,
)
from orchestrator.core.objects.requests import is_retryable, rejection_message, write_request
from orchestrator.core.objects.sanitize import LAST_APPLIED_ANNOTATION, manifest_for_apply
from orchestrator.core.objects.service_addresses import (
    services_by_address,
    with_old_addresses,
    without_rejected_address,
)
from orchestrator.core.objects.volumes import plan_volume_binding
from orchestrator.errors import RefusedError, UnreachableError
from orchestrator.kubernetes.registry import ObjectKey

DEPLOYMENT = ObjectKey("deployments", "shop", "web")
NOT_FOUND = ApiResponse(404)
WORD = st.text("abc", min_size=1, max_size=3)
JSON = st.recursive(
    st.none() | st.integers() | WORD,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(WORD, inner, max_size=3),
)
KINDS = st.sampled_from(["Deployment", "Service", "ConfigMap", "PersistentVolumeClaim", "Namespace", "Widget"])


def manifest(kind: str, **parts: Any) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": "web", "namespace": "shop"}, **parts}


def live(value: dict[str, Any], **metadata: Any) -> ApiResponse:
    """Return the object as a live cluster serves it, with the fields that the cluster adds."""
    added = {"uid": "new", "resourceVersion": "9", "creationTimestamp": "2026-11-22T03:10:07Z", **metadata}
    return ApiResponse(200, {**value, "metadata": {**value["metadata"], **added}, "status": {"phase": "x"}})


@given(kind=KINDS, spec=st.dictionaries(WORD, JSON, max_size=4), data=JSON)
def test_recovered_object_compares_as_same(kind: str, spec: dict[str, Any], data: Any) -> None:
    value = manifest(kind, spec=spec, data=data)
    item = decide_action(DEPLOYMENT, value, NOT_FOUND, replace_existing=False)
    assert item.action is RecoveryAction.CREATE
    assert manifest_for_apply(item.value) == item.value
    for replace_existing in (False, True):
        assert (
            decide_action(DEPLOYMENT, value, live(dict(item.value)), replace_existing=replace_existing).action
            is RecoveryAction.SAME
        )


def test_changed_object_is_replaced_only_on_request() -> None:
    value, changed = manifest("Deployment", spec={"replicas": 2}), manifest("Deployment", spec={"replicas": 5})
    fields = [{"manager": "kubelet", "time": "2026-11-23T00:00:00Z", "subresource": "status"}]
    fields += [{"manager": "kubectl-scale", "time": "2026-11-22T09:00:00Z", "subresource": "scale"}]
    response = live(changed, managedFields=fields, finalizers=["a/b"], ownerReferences=[{"uid": "o"}])
    reason = "spec.replicas; written at 2026-11-22T09:00:00Z by kubectl-scale"
    assert decide_action(DEPLOYMENT, value, response, replace_existing=False) == RecoveryItem(
        DEPLOYMENT, RecoveryAction.DIFFERS, reason
    )

    item = decide_action(DEPLOYMENT, value, response, replace_existing=True)
    assert (item.action, item.reason, item.value["spec"]) == (RecoveryAction.REPLACE, reason, {"replicas": 2})
    kept = {"uid": "new", "resourceVersion": "9", "finalizers": ["a/b"], "ownerReferences": [{"uid": "o"}]}
    assert item.value["metadata"] == {"name": "web", "namespace": "shop", **kept}, "a concurrent write must conflict"


def test_terminating_or_forbidden_object_is_a_conflict() -> None:
    value = manifest("ConfigMap")
    item = decide_action(
        DEPLOYMENT, value, live(value, deletionTimestamp="2026-11-22T03:10:07Z"), replace_existing=True
    )
    assert (item.action, item.reason) == (RecoveryAction.CONFLICT, "it is being deleted")
    assert decide_action(DEPLOYMENT, value, ApiResponse(403, {"message": "no"}), replace_existing=True).reason == "no"


def test_last_applied_annotation_is_recovered() -> None:
    value = manifest("ConfigMap")
    value["metadata"]["annotations"] = {LAST_APPLIED_ANNOTATION: "{}"}
    created = decide_action(DEPLOYMENT, value, NOT_FOUND, replace_existing=False).value
    assert created["metadata"]["annotations"] == {LAST_APPLIED_ANNOTATION: "{}"}


RESOURCES = (
    "namespaces",
    CRDS,
    "serviceaccounts",
    "secrets",
    PVCS,
    "widgets.example.com",
    "deployments",
    "pods",
)
LAST = "validatingwebhookconfigurations"


@given(st.permutations(RESOURCES))
def test_dependencies_are_written_first(resources: list[str]) -> None:
    items = sort_for_writing(RecoveryItem(ObjectKey(name, "", "a"), RecoveryAction.CREATE) for name in resources)
    assert [item.key.resource for item in items] == [*RESOURCES]


def test_prerequisites_are_namespaces_and_crds() -> None:
    keys = [DEPLOYMENT, ObjectKey("widgets.example.com", "", "a")]
    assert prerequisite_keys(keys) == {ObjectKey("namespaces", "", "shop"), ObjectKey(CRDS, "", "widgets.example.com")}


# --- volumes ------------------------------------------------------------------------------------------------

CLAIM = RecoveryItem(
    ObjectKey(PVCS, "shop", "data"),
    RecoveryAction.CREATE,
    "",
    manifest("PersistentVolumeClaim", spec={"volumeName": "pv-1"}),
)


def volume(pvc: dict[str, Any] | None, policy: str = "Retain") -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": "pv-1", "resourceVersion": "7"},
        "spec": {"claimRef": pvc, "persistentVolumeReclaimPolicy": policy},
    }


OLD_CLAIM_REF = {"namespace": "shop", "name": "data", "uid": "old"}


def test_released_volume_is_rebound_to_the_recovered_pvc() -> None:
    first, pvc = plan_volume_binding(CLAIM, ApiResponse(200, volume(OLD_CLAIM_REF)), None, allow_empty=False)
    assert (first.action, first.key.name, pvc) == (RecoveryAction.RECONNECT, "pv-1", CLAIM)
    request = write_request(first)
    assert (request.method, request.media) == ("PATCH", MERGE_PATCH)
    assert request.body["spec"] == {"claimRef": {"uid": None, "resourceVersion": None}}
    assert request.body["metadata"] == {"resourceVersion": "7"}, "only if nobody has changed it since"


def test_volume_that_is_also_selected_is_still_reconnected() -> None:
    first, pvc = plan_volume_binding(CLAIM, ApiResponse(200, volume(OLD_CLAIM_REF)), None, allow_empty=False)
    assert sort_for_writing((first, pvc, RecoveryItem(first.key, RecoveryAction.SAME))) == (first, pvc)


def test_released_volume_does_not_get_a_policy_that_deletes_it() -> None:
    released = ApiResponse(200, volume(OLD_CLAIM_REF) | {"status": {"phase": "Released"}})
    item = decide_action(DEPLOYMENT, volume(OLD_CLAIM_REF, "Delete"), released, replace_existing=True)
    assert (item.action, "would delete its data" in item.reason) == (RecoveryAction.CONFLICT, True)


@pytest.mark.parametrize("status", [403, 429, 500])
def test_unreadable_volume_is_a_conflict(status: int) -> None:
    (pvc,) = plan_volume_binding(CLAIM, ApiResponse(status), volume(OLD_CLAIM_REF), allow_empty=True)
    assert pvc.action is RecoveryAction.CONFLICT


def test_volume_of_another_pvc_is_not_rebound() -> None:
    (pvc,) = plan_volume_binding(
        CLAIM, ApiResponse(200, volume({**OLD_CLAIM_REF, "name": "other"})), None, allow_empty=True
    )
    assert (pvc.value, pvc.reason, pvc.is_waiting) == (CLAIM.value, "its PV pv-1 belongs to shop/other", True)


def test_deleted_volume_with_retain_policy_is_recreated() -> None:
    first, _ = plan_volume_binding(CLAIM, NOT_FOUND, volume(OLD_CLAIM_REF), allow_empty=False)
    assert (first.action, first.value["spec"]["claimRef"]) == (
        RecoveryAction.CREATE,
        {"namespace": "shop", "name": "data"},
    )


@pytest.mark.parametrize("stored", [None, volume(OLD_CLAIM_REF, "Delete")])
def test_pvc_gets_an_empty_volume_only_on_request(stored: dict[str, Any] | None) -> None:
    (pvc,) = plan_volume_binding(CLAIM, NOT_FOUND, stored, allow_empty=False)
    assert pvc.value["spec"] == {"volumeName": "pv-1"}
    (pvc,) = plan_volume_binding(CLAIM, NOT_FOUND, stored, allow_empty=True)
    assert pvc.value["spec"] == {}


# --- owners, service addresses and cluster identity ---------------------------------------------------------


def owned(*uids: str) -> dict[str, Any]:
    value = manifest("Secret")
    value["metadata"]["ownerReferences"] = [{"kind": "Sealed", "name": uid, "uid": uid} for uid in uids]
    return value


def uids_of(item: RecoveryItem) -> list[str]:
    return [reference["uid"] for reference in item.value["metadata"].get("ownerReferences", ())]


def test_owner_references_use_only_live_uids() -> None:
    value = owned("existing", "recreated", "pending", "gone")
    alive = {("shop", "existing"): "existing", ("shop", "recreated"): "other"}
    item = with_owner_references(
        decide_action(DEPLOYMENT, value, NOT_FOUND, replace_existing=False), value, NOT_FOUND, alive, {"pending"}
    )
    assert (uids_of(item), item.reason) == (
        ["existing", "other"],
        "without its owner Sealed gone, which was deleted or cannot be read",
    )
    assert uids_of(attach_created_owners(item, {"pending": "new"})) == ["existing", "other", "new"]


def test_orphan_of_interrupted_recovery_gets_its_owner() -> None:
    response, alive = live(manifest("Secret")), {("shop", "a"): "new-a"}
    item = with_owner_references(RecoveryItem(DEPLOYMENT, RecoveryAction.SAME), owned("a"), response, alive, ())
    assert (item.action, uids_of(item), write_request(item).method) == (RecoveryAction.RECONNECT, ["new-a"], "PATCH")
    adopted = live(owned("somebody"))
    assert (
        with_owner_references(RecoveryItem(DEPLOYMENT, RecoveryAction.SAME), owned("a"), adopted, alive, ()).action
        is RecoveryAction.SAME
    )


@pytest.mark.parametrize("action", [RecoveryAction.SAME, RecoveryAction.DIFFERS])
def test_live_reference_to_recovered_owner_gets_the_new_uid(action: RecoveryAction) -> None:
    item = with_owner_references(RecoveryItem(DEPLOYMENT, action), owned("a"), live(owned("a", "other")), {}, {"a"})
    assert (item.action, uids_of(item), uids_of(attach_created_owners(item, {"a": "new"}))) == (
        RecoveryAction.RECONNECT,
        ["other"],
        ["other", "new"],
    )


def test_replaced_object_gets_its_owner() -> None:
    response = live(manifest("Secret", data={"a": "b"}))
    item = with_owner_references(
        decide_action(DEPLOYMENT, owned("a"), response, replace_existing=True),
        owned("a"),
        response,
        {("shop", "a"): "a"},
        (),
    )
    assert (item.action, uids_of(item)) == (RecoveryAction.REPLACE, ["a"])


def test_dependents_come_before_their_owners_even_in_a_cycle() -> None:
    chain = {"a": (), "b": ({"uid": "a"},), "c": ({"uid": "b"},), "x": ({"uid": "x"},)}
    items = (
        RecoveryItem(ObjectKey("w.io", "", uid), RecoveryAction.CREATE, snapshot_uid=uid, pending_owners=owners)
        for uid, owners in chain.items()
    )
    assert [item.snapshot_uid for item in sort_for_writing(order_dependents_first(items))] == ["c", "b", "x", "a"]


def test_service_loses_only_addresses_and_ports_in_use() -> None:
    key = ObjectKey("services", "shop", "web")
    spec = {
        "clusterIP": "10.96.0.10",
        "clusterIPs": ["10.96.0.10"],
        "ports": [{"nodePort": 30080}, {"nodePort": 30081}],
    }
    value, competitor = manifest("Service", spec=spec), manifest("Service", spec={"ports": [{"nodePort": 30081}]})
    item = with_old_addresses(
        decide_action(key, value, NOT_FOUND, replace_existing=False), value, services_by_address([competitor])
    )
    assert item.value["spec"] == {**spec, "ports": [{"nodePort": 30080}, {}]}
    assert item.reason == "node port 30081 is taken by shop/web: a new one is allocated"

    refused = ApiResponse(422, {"details": {"causes": [{"field": "spec.clusterIPs"}]}})
    other = without_rejected_address(item, refused)
    assert other is not None
    assert other.value["spec"] == {"ports": [{"nodePort": 30080}, {}]}
    assert without_rejected_address(other, refused) is None


def test_cluster_identity_is_compared_if_known() -> None:
    response = ApiResponse(200, {"metadata": {"uid": "a"}})
    assert check_same_cluster("a", response, ()) == ""
    assert check_same_cluster("b", response, ("other-cluster",)).startswith("another cluster")
    assert check_same_cluster("a", ApiResponse(403), ()).startswith("not checked")
    assert check_same_cluster("", response, ()).startswith("not checked")
    with pytest.raises(RefusedError, match="--override other-cluster"):
        check_same_cluster("b", response, ())
    with pytest.raises(UnreachableError):
        check_same_cluster("a", ApiResponse(503), ())


# --- requests ------------------------------------------------------------------------------------------------


def test_writes_go_to_the_objects_own_path() -> None:
    value = {**manifest("Role"), "apiVersion": "rbac.authorization.k8s.io/v1"}
    item = RecoveryItem(ObjectKey("roles", "shop", "shop:reader"), RecoveryAction.CREATE, "", value)
    collection = "/apis/rbac.authorization.k8s.io/v1/namespaces/shop/roles"
    options = "?fieldManager=orchestrator&fieldValidation=Strict"
    assert (write_request(item).method, write_request(item).path) == ("POST", collection + options)
    replaced = write_request(RecoveryItem(item.key, RecoveryAction.REPLACE, "", value))
    assert (replaced.method, replaced.path) == ("PUT", f"{collection}/shop%3Areader{options}")


def test_dry_run_uses_an_existing_namespace() -> None:
    item = RecoveryItem(ObjectKey("configmaps", "shop", "web"), RecoveryAction.CREATE, "", manifest("ConfigMap"))
    request = write_request(item, dry_run_namespace="default")
    assert request.path.startswith("/api/v1/namespaces/default/configmaps?")
    assert request.path.endswith("&dryRun=All")
    assert request.body["metadata"]["namespace"] == "default"
    assert write_request(item, dry_run_namespace="").path.startswith("/api/v1/namespaces/shop/configmaps?")


def test_default_service_account_uses_server_side_apply() -> None:
    account = RecoveryItem(
        ObjectKey("serviceaccounts", "shop", "default"), RecoveryAction.CREATE, "", manifest("ServiceAccount")
    )
    assert (write_request(account).method, write_request(account).media) == ("PATCH", APPLY_PATCH)


@pytest.mark.parametrize(
    ("status", "body", "retryable"),
    [
        (404, {}, True),
        (403, {"message": 'error looking up service account shop/web: serviceaccount "web" not found'}, True),
        (403, {"message": "exceeded quota"}, False),
        (403, {"message": "status unknown for quota: shop, resources: pods"}, True),
        (409, {"reason": "Conflict"}, True),
        (409, {"reason": "AlreadyExists"}, False),
        (422, {"message": "spec.selector: not found"}, False),
    ],
)
def test_object_whose_dependency_is_not_ready_is_retried(status: int, body: dict[str, Any], retryable: bool) -> None:
    item = RecoveryItem(DEPLOYMENT, RecoveryAction.CREATE)
    assert is_retryable(item, ApiResponse(status, body)) is retryable


def test_object_changed_since_the_plan_is_not_retried() -> None:
    assert not is_retryable(RecoveryItem(DEPLOYMENT, RecoveryAction.REPLACE), ApiResponse(409, {"reason": "Conflict"}))


@given(JSON)
def test_arbitrary_response_body_does_not_raise(body: Any) -> None:
    item = decide_action(
        DEPLOYMENT,
        manifest("Pod"),
        ApiResponse(200, {"metadata": body, "spec": body, "kind": "Pod"}),
        replace_existing=True,
    )
    assert item.action in (RecoveryAction.CONFLICT, RecoveryAction.SAME, RecoveryAction.REPLACE)


@pytest.mark.parametrize("error", ["Invalid value", "Unsupported value", "Duplicate value", "Not found"])
def test_rejection_of_a_secret_hides_its_value(error: str) -> None:
    response = ApiResponse(422, {"message": f'Secret "a" is invalid: data[b]: {error}: "hunter2": no'})
    item = RecoveryItem(
        ObjectKey("secrets", "shop", "a"), RecoveryAction.CREATE, "", manifest("Secret", data={"b": "hunter2"})
    )
    assert rejection_message(item, response) == 'Secret "a" is invalid: data[b]'
    assert "hunter2" not in repr((item, write_request(item), response))


@pytest.mark.parametrize(
    "message", ['webhook "w" denied the request: old value hunter1', "bad aHVudGVyIjI=", r'bad "hunter\"2"', 'hunter"2']
)
def test_no_message_shows_a_secret(message: str) -> None:
    value = manifest("Secret", data={"b": "aHVudGVyIjI="})
    item = RecoveryItem(ObjectKey("secrets", "shop", "a"), RecoveryAction.CREATE, "", value)
    shown = rejection_message(item, ApiResponse(400, {"message": message}))
    assert "hunter" not in shown
    assert "aHVu" not in shown

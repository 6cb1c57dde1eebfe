"""What becomes of objects that are recovered into a live cluster."""

from __future__ import annotations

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
    VOLUME_CLAIMS,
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
GONE = ApiResponse(404)
WORD = st.text("abc", min_size=1, max_size=3)
JSON = st.recursive(
    st.none() | st.integers() | WORD,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(WORD, inner, max_size=3),
)
KINDS = st.sampled_from(["Deployment", "Service", "ConfigMap", "PersistentVolumeClaim", "Namespace", "Widget"])


def made(kind: str, **parts: Any) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": "web", "namespace": "shop"}, **parts}


def live(value: dict[str, Any], **metadata: Any) -> ApiResponse:
    """The object as another cluster shows it, with what that has added."""
    added = {"uid": "new", "resourceVersion": "9", "creationTimestamp": "2026-11-22T03:10:07Z", **metadata}
    return ApiResponse(200, {**value, "metadata": {**value["metadata"], **added}, "status": {"phase": "x"}})


@given(kind=KINDS, spec=st.dictionaries(WORD, JSON, max_size=4), data=JSON)
def test_an_object_that_was_recovered_is_the_same(kind: str, spec: dict[str, Any], data: Any) -> None:
    value = made(kind, spec=spec, data=data)
    item = decide_action(DEPLOYMENT, value, GONE, replace_existing=False)
    assert item.action is RecoveryAction.CREATE
    assert manifest_for_apply(item.value) == item.value
    for replaces in (False, True):
        assert (
            decide_action(DEPLOYMENT, value, live(dict(item.value)), replace_existing=replaces).action
            is RecoveryAction.SAME
        )


def test_a_newer_object_is_replaced_only_with_a_word() -> None:
    value, changed = made("Deployment", spec={"replicas": 2}), made("Deployment", spec={"replicas": 5})
    fields = [{"manager": "kubelet", "time": "2026-11-23T00:00:00Z", "subresource": "status"}]
    fields += [{"manager": "kubectl-scale", "time": "2026-11-22T09:00:00Z", "subresource": "scale"}]
    answer = live(changed, managedFields=fields, finalizers=["a/b"], ownerReferences=[{"uid": "o"}])
    said = "spec.replicas; written at 2026-11-22T09:00:00Z by kubectl-scale"
    assert decide_action(DEPLOYMENT, value, answer, replace_existing=False) == RecoveryItem(
        DEPLOYMENT, RecoveryAction.DIFFERS, said
    )

    item = decide_action(DEPLOYMENT, value, answer, replace_existing=True)
    assert (item.action, item.reason, item.value["spec"]) == (RecoveryAction.REPLACE, said, {"replicas": 2})
    kept = {"uid": "new", "resourceVersion": "9", "finalizers": ["a/b"], "ownerReferences": [{"uid": "o"}]}
    assert item.value["metadata"] == {"name": "web", "namespace": "shop", **kept}, "the API server refuses a newer one"


def test_an_object_that_is_being_deleted_is_in_the_way() -> None:
    value = made("ConfigMap")
    found = decide_action(
        DEPLOYMENT, value, live(value, deletionTimestamp="2026-11-22T03:10:07Z"), replace_existing=True
    )
    assert (found.action, found.reason) == (RecoveryAction.CONFLICT, "it is being deleted")
    assert decide_action(DEPLOYMENT, value, ApiResponse(403, {"message": "no"}), replace_existing=True).reason == "no"


def test_what_kubectl_noted_comes_back_with_the_object() -> None:
    value = made("ConfigMap")
    value["metadata"]["annotations"] = {LAST_APPLIED_ANNOTATION: "{}"}
    created = decide_action(DEPLOYMENT, value, GONE, replace_existing=False).value
    assert created["metadata"]["annotations"] == {LAST_APPLIED_ANNOTATION: "{}"}


RESOURCES = (
    "namespaces",
    CRDS,
    "serviceaccounts",
    "secrets",
    VOLUME_CLAIMS,
    "widgets.example.com",
    "deployments",
    "pods",
)
LAST = "validatingwebhookconfigurations"


@given(st.permutations(RESOURCES))
def test_what_others_need_comes_first(resources: list[str]) -> None:
    items = sort_for_writing(RecoveryItem(ObjectKey(name, "", "a"), RecoveryAction.CREATE) for name in resources)
    assert [it.key.resource for it in items] == [*RESOURCES]


def test_parents_are_namespaces_and_definitions() -> None:
    keys = [DEPLOYMENT, ObjectKey("widgets.example.com", "", "a")]
    assert prerequisite_keys(keys) == {ObjectKey("namespaces", "", "shop"), ObjectKey(CRDS, "", "widgets.example.com")}


# --- volumes ------------------------------------------------------------------------------------------------

CLAIM = RecoveryItem(
    ObjectKey(VOLUME_CLAIMS, "shop", "data"),
    RecoveryAction.CREATE,
    "",
    made("PersistentVolumeClaim", spec={"volumeName": "pv-1"}),
)


def volume(claim: dict[str, Any] | None, policy: str = "Retain") -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": "pv-1", "resourceVersion": "7"},
        "spec": {"claimRef": claim, "persistentVolumeReclaimPolicy": policy},
    }


MINE = {"namespace": "shop", "name": "data", "uid": "old"}


def test_a_volume_that_waits_for_its_old_claim_gets_the_new_one() -> None:
    first, claim = plan_volume_binding(CLAIM, ApiResponse(200, volume(MINE)), None, allow_empty=False)
    assert (first.action, first.key.name, claim) == (RecoveryAction.RECONNECT, "pv-1", CLAIM)
    request = write_request(first)
    assert (request.method, request.media) == ("PATCH", MERGE_PATCH)
    assert request.body["spec"] == {"claimRef": {"uid": None, "resourceVersion": None}}
    assert request.body["metadata"] == {"resourceVersion": "7"}, "only if nobody has changed it since"


def test_a_volume_that_is_wanted_itself_is_still_reconnected() -> None:
    first, claim = plan_volume_binding(CLAIM, ApiResponse(200, volume(MINE)), None, allow_empty=False)
    assert sort_for_writing((first, claim, RecoveryItem(first.key, RecoveryAction.SAME))) == (first, claim)


@pytest.mark.parametrize("status", [403, 429, 500])
def test_a_volume_that_cannot_be_asked_for_is_not_gone(status: int) -> None:
    (claim,) = plan_volume_binding(CLAIM, ApiResponse(status), volume(MINE), allow_empty=True)
    assert claim.action is RecoveryAction.CONFLICT


def test_a_volume_of_somebody_else_stays_there() -> None:
    (claim,) = plan_volume_binding(CLAIM, ApiResponse(200, volume({**MINE, "name": "other"})), None, allow_empty=True)
    assert (claim.value, claim.reason, claim.is_waiting) == (CLAIM.value, "its volume pv-1 belongs to shop/other", True)


def test_a_volume_that_is_gone_comes_back_if_its_disk_was_to_be_kept() -> None:
    first, _ = plan_volume_binding(CLAIM, GONE, volume(MINE), allow_empty=False)
    assert (first.action, first.value["spec"]["claimRef"]) == (
        RecoveryAction.CREATE,
        {"namespace": "shop", "name": "data"},
    )


@pytest.mark.parametrize("stored", [None, volume(MINE, "Delete")])
def test_a_claim_gets_an_empty_volume_only_with_a_word(stored: dict[str, Any] | None) -> None:
    (claim,) = plan_volume_binding(CLAIM, GONE, stored, allow_empty=False)
    assert claim.value["spec"] == {"volumeName": "pv-1"}
    (claim,) = plan_volume_binding(CLAIM, GONE, stored, allow_empty=True)
    assert claim.value["spec"] == {}


# --- owners, addresses, the cluster -------------------------------------------------------------------------------


def owned(*uids: str) -> dict[str, Any]:
    value = made("Secret")
    value["metadata"]["ownerReferences"] = [{"kind": "Sealed", "name": it, "uid": it} for it in uids]
    return value


def uids_of(item: RecoveryItem) -> list[str]:
    return [it["uid"] for it in item.value["metadata"].get("ownerReferences", ())]


def test_no_reference_is_written_with_a_uid_that_the_cluster_lacks() -> None:
    value = owned("lives", "recreated", "coming", "gone")
    alive = {("shop", "lives"): "lives", ("shop", "recreated"): "other"}
    item = with_owner_references(
        decide_action(DEPLOYMENT, value, GONE, replace_existing=False), value, GONE, alive, {"coming"}
    )
    assert (uids_of(item), item.reason) == (
        ["lives", "other"],
        "without its owner Sealed gone, which is gone or may not be read",
    )
    assert uids_of(attach_created_owners(item, {"coming": "new"})) == ["lives", "other", "new"]


def test_an_orphan_of_an_interrupted_recovery_gets_its_owner() -> None:
    answer, alive = live(made("Secret")), {("shop", "a"): "new-a"}
    item = with_owner_references(RecoveryItem(DEPLOYMENT, RecoveryAction.SAME), owned("a"), answer, alive, ())
    assert (item.action, uids_of(item), write_request(item).method) == (RecoveryAction.RECONNECT, ["new-a"], "PATCH")
    adopted = live(owned("somebody"))
    assert (
        with_owner_references(RecoveryItem(DEPLOYMENT, RecoveryAction.SAME), owned("a"), adopted, alive, ()).action
        is RecoveryAction.SAME
    )


@pytest.mark.parametrize("fate", [RecoveryAction.SAME, RecoveryAction.DIFFERS])
def test_a_live_reference_to_a_recovered_owner_gets_the_new_uid(fate: RecoveryAction) -> None:
    item = with_owner_references(RecoveryItem(DEPLOYMENT, fate), owned("a"), live(owned("a", "other")), {}, {"a"})
    assert (item.action, uids_of(item), uids_of(attach_created_owners(item, {"a": "new"}))) == (
        RecoveryAction.RECONNECT,
        ["other"],
        ["other", "new"],
    )


def test_a_replaced_stand_in_gets_the_owner() -> None:
    answer = live(made("Secret", data={"a": "b"}))
    item = with_owner_references(
        decide_action(DEPLOYMENT, owned("a"), answer, replace_existing=True),
        owned("a"),
        answer,
        {("shop", "a"): "a"},
        (),
    )
    assert (item.action, uids_of(item)) == (RecoveryAction.REPLACE, ["a"])


def test_dependents_come_before_their_owners_even_in_a_cycle() -> None:
    chain = {"a": (), "b": ({"uid": "a"},), "c": ({"uid": "b"},), "x": ({"uid": "x"},)}
    items = (
        RecoveryItem(ObjectKey("w.io", "", uid), RecoveryAction.CREATE, snapshot_uid=uid, pending_owners=it)
        for uid, it in chain.items()
    )
    assert [it.snapshot_uid for it in sort_for_writing(order_dependents_first(items))] == ["c", "b", "x", "a"]


def test_a_service_loses_only_what_is_taken() -> None:
    key = ObjectKey("services", "shop", "web")
    spec = {
        "clusterIP": "10.96.0.10",
        "clusterIPs": ["10.96.0.10"],
        "ports": [{"nodePort": 30080}, {"nodePort": 30081}],
    }
    value, thief = made("Service", spec=spec), made("Service", spec={"ports": [{"nodePort": 30081}]})
    item = with_old_addresses(
        decide_action(key, value, GONE, replace_existing=False), value, GONE, services_by_address([thief])
    )
    assert item.value["spec"] == {**spec, "ports": [{"nodePort": 30080}, {}]}
    assert item.reason == "node port 30081 is taken by shop/web: it gets a new one"

    refused = ApiResponse(422, {"details": {"causes": [{"field": "spec.clusterIPs"}]}})
    other = without_rejected_address(item, refused)
    assert other is not None
    assert other.value["spec"] == {"ports": [{"nodePort": 30080}, {}]}
    assert without_rejected_address(other, refused) is None


def test_a_cluster_is_the_same_another_or_not_checked() -> None:
    answer = ApiResponse(200, {"metadata": {"uid": "a"}})
    assert check_same_cluster("a", answer, ()) == ""
    assert check_same_cluster("b", answer, ("other-cluster",)).startswith("another cluster")
    assert check_same_cluster("a", ApiResponse(403), ()).startswith("not checked")
    assert check_same_cluster("", answer, ()).startswith("not checked")
    with pytest.raises(RefusedError, match="--override other-cluster"):
        check_same_cluster("b", answer, ())
    with pytest.raises(UnreachableError):
        check_same_cluster("a", ApiResponse(503), ())


# --- requests ------------------------------------------------------------------------------------------------


def test_writes_go_to_the_objects_own_path() -> None:
    value = {**made("Role"), "apiVersion": "rbac.authorization.k8s.io/v1"}
    item = RecoveryItem(ObjectKey("roles", "shop", "shop:reader"), RecoveryAction.CREATE, "", value)
    folder = "/apis/rbac.authorization.k8s.io/v1/namespaces/shop/roles"
    options = "?fieldManager=orchestrator&fieldValidation=Strict"
    assert (write_request(item).method, write_request(item).path) == ("POST", folder + options)
    replaced = write_request(RecoveryItem(item.key, RecoveryAction.REPLACE, "", value))
    assert (replaced.method, replaced.path) == ("PUT", f"{folder}/shop%3Areader{options}")


def test_a_rehearsal_is_in_a_namespace_that_exists() -> None:
    item = RecoveryItem(ObjectKey("configmaps", "shop", "web"), RecoveryAction.CREATE, "", made("ConfigMap"))
    request = write_request(item, dry_run_namespace="default")
    assert request.path.startswith("/api/v1/namespaces/default/configmaps?")
    assert request.path.endswith("&dryRun=All")
    assert request.body["metadata"]["namespace"] == "default"
    assert write_request(item, dry_run_namespace="").path.startswith("/api/v1/namespaces/shop/configmaps?")


def test_the_default_account_is_merged_with_the_one_that_a_controller_makes() -> None:
    account = RecoveryItem(
        ObjectKey("serviceaccounts", "shop", "default"), RecoveryAction.CREATE, "", made("ServiceAccount")
    )
    assert (write_request(account).method, write_request(account).media) == ("PATCH", APPLY_PATCH)


@pytest.mark.parametrize(
    ("status", "body", "early"),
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
def test_what_comes_too_early_is_tried_again(status: int, body: dict[str, Any], early: bool) -> None:
    item = RecoveryItem(DEPLOYMENT, RecoveryAction.CREATE)
    assert is_retryable(item, ApiResponse(status, body)) is early


def test_an_object_that_was_written_since_the_plan_is_not_tried_again() -> None:
    assert not is_retryable(RecoveryItem(DEPLOYMENT, RecoveryAction.REPLACE), ApiResponse(409, {"reason": "Conflict"}))


@given(JSON)
def test_any_answer_is_data(body: Any) -> None:
    found = decide_action(
        DEPLOYMENT,
        made("Pod"),
        ApiResponse(200, {"metadata": body, "spec": body, "kind": "Pod"}),
        replace_existing=True,
    )
    assert found.action in (RecoveryAction.CONFLICT, RecoveryAction.SAME, RecoveryAction.REPLACE)


def test_a_refused_secret_shows_no_value() -> None:
    answer = ApiResponse(422, {"message": 'Secret "a" is invalid: data[b]: Invalid value: "hunter2": no'})
    item = RecoveryItem(
        ObjectKey("secrets", "shop", "a"), RecoveryAction.CREATE, "", made("Secret", data={"b": "hunter2"})
    )
    assert rejection_message(item, answer) == 'Secret "a" is invalid: data[b]'
    assert "hunter2" not in repr((item, write_request(item), answer))

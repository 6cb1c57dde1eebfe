"""What becomes of objects that are recovered into a live cluster."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orchestrator.core.hosts.api_calls import APPLY_PATCH, MERGE_PATCH, ApiResponse
from orchestrator.core.objects.addresses import holders, with_addresses, without_refused_address
from orchestrator.core.objects.authored import LAST_APPLIED, for_apply
from orchestrator.core.objects.blockers import check_cluster
from orchestrator.core.objects.compare import decide
from orchestrator.core.objects.owners import adopt, dependents_first, with_owners
from orchestrator.core.objects.recovery import CLAIMS, DEFINITIONS, Item, RecoveryAction, in_order, parents
from orchestrator.core.objects.requests import is_early, refusal, write
from orchestrator.core.objects.volumes import reconnect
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
    item = decide(DEPLOYMENT, value, GONE, replaces=False)
    assert item.fate is RecoveryAction.CREATE
    assert for_apply(item.value) == item.value
    for replaces in (False, True):
        assert decide(DEPLOYMENT, value, live(dict(item.value)), replaces=replaces).fate is RecoveryAction.SAME


def test_a_newer_object_is_replaced_only_with_a_word() -> None:
    value, changed = made("Deployment", spec={"replicas": 2}), made("Deployment", spec={"replicas": 5})
    fields = [{"manager": "kubelet", "time": "2026-11-23T00:00:00Z", "subresource": "status"}]
    fields += [{"manager": "kubectl-scale", "time": "2026-11-22T09:00:00Z", "subresource": "scale"}]
    answer = live(changed, managedFields=fields, finalizers=["a/b"], ownerReferences=[{"uid": "o"}])
    said = "spec.replicas; written at 2026-11-22T09:00:00Z by kubectl-scale"
    assert decide(DEPLOYMENT, value, answer, replaces=False) == Item(DEPLOYMENT, RecoveryAction.DIFFERS, said)

    item = decide(DEPLOYMENT, value, answer, replaces=True)
    assert (item.fate, item.why, item.value["spec"]) == (RecoveryAction.REPLACE, said, {"replicas": 2})
    kept = {"uid": "new", "resourceVersion": "9", "finalizers": ["a/b"], "ownerReferences": [{"uid": "o"}]}
    assert item.value["metadata"] == {"name": "web", "namespace": "shop", **kept}, "the API server refuses a newer one"


def test_an_object_that_is_being_deleted_is_in_the_way() -> None:
    value = made("ConfigMap")
    found = decide(DEPLOYMENT, value, live(value, deletionTimestamp="2026-11-22T03:10:07Z"), replaces=True)
    assert (found.fate, found.why) == (RecoveryAction.IN_THE_WAY, "it is being deleted")
    assert decide(DEPLOYMENT, value, ApiResponse(403, {"message": "no"}), replaces=True).why == "no"


def test_what_kubectl_noted_comes_back_with_the_object() -> None:
    value = made("ConfigMap")
    value["metadata"]["annotations"] = {LAST_APPLIED: "{}"}
    created = decide(DEPLOYMENT, value, GONE, replaces=False).value
    assert created["metadata"]["annotations"] == {LAST_APPLIED: "{}"}


RESOURCES = (
    "namespaces",
    DEFINITIONS,
    "serviceaccounts",
    "secrets",
    CLAIMS,
    "widgets.example.com",
    "deployments",
    "pods",
)
LAST = "validatingwebhookconfigurations"


@given(st.permutations(RESOURCES))
def test_what_others_need_comes_first(resources: list[str]) -> None:
    items = in_order(Item(ObjectKey(name, "", "a"), RecoveryAction.CREATE) for name in resources)
    assert [it.key.resource for it in items] == [*RESOURCES]


def test_parents_are_namespaces_and_definitions() -> None:
    keys = [DEPLOYMENT, ObjectKey("widgets.example.com", "", "a")]
    assert parents(keys) == {ObjectKey("namespaces", "", "shop"), ObjectKey(DEFINITIONS, "", "widgets.example.com")}


# --- volumes ------------------------------------------------------------------------------------------------

CLAIM = Item(
    ObjectKey(CLAIMS, "shop", "data"),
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
    first, claim = reconnect(CLAIM, ApiResponse(200, volume(MINE)), None, empty=False)
    assert (first.fate, first.key.name, claim) == (RecoveryAction.RECONNECT, "pv-1", CLAIM)
    request = write(first)
    assert (request.method, request.media) == ("PATCH", MERGE_PATCH)
    assert request.body["spec"] == {"claimRef": {"uid": None, "resourceVersion": None}}
    assert request.body["metadata"] == {"resourceVersion": "7"}, "only if nobody has changed it since"


def test_a_volume_that_is_wanted_itself_is_still_reconnected() -> None:
    first, claim = reconnect(CLAIM, ApiResponse(200, volume(MINE)), None, empty=False)
    assert in_order((first, claim, Item(first.key, RecoveryAction.SAME))) == (first, claim)


@pytest.mark.parametrize("status", [403, 429, 500])
def test_a_volume_that_cannot_be_asked_for_is_not_gone(status: int) -> None:
    (claim,) = reconnect(CLAIM, ApiResponse(status), volume(MINE), empty=True)
    assert claim.fate is RecoveryAction.IN_THE_WAY


def test_a_volume_of_somebody_else_stays_there() -> None:
    (claim,) = reconnect(CLAIM, ApiResponse(200, volume({**MINE, "name": "other"})), None, empty=True)
    assert (claim.value, claim.why, claim.is_waiting) == (CLAIM.value, "its volume pv-1 belongs to shop/other", True)


def test_a_volume_that_is_gone_comes_back_if_its_disk_was_to_be_kept() -> None:
    first, _ = reconnect(CLAIM, GONE, volume(MINE), empty=False)
    assert (first.fate, first.value["spec"]["claimRef"]) == (
        RecoveryAction.CREATE,
        {"namespace": "shop", "name": "data"},
    )


@pytest.mark.parametrize("stored", [None, volume(MINE, "Delete")])
def test_a_claim_gets_an_empty_volume_only_with_a_word(stored: dict[str, Any] | None) -> None:
    (claim,) = reconnect(CLAIM, GONE, stored, empty=False)
    assert claim.value["spec"] == {"volumeName": "pv-1"}
    (claim,) = reconnect(CLAIM, GONE, stored, empty=True)
    assert claim.value["spec"] == {}


# --- owners, addresses, the cluster -------------------------------------------------------------------------------


def owned(*uids: str) -> dict[str, Any]:
    value = made("Secret")
    value["metadata"]["ownerReferences"] = [{"kind": "Sealed", "name": it, "uid": it} for it in uids]
    return value


def uids_of(item: Item) -> list[str]:
    return [it["uid"] for it in item.value["metadata"].get("ownerReferences", ())]


def test_no_reference_is_written_with_a_uid_that_the_cluster_lacks() -> None:
    value = owned("lives", "recreated", "coming", "gone")
    alive = {("shop", "lives"): "lives", ("shop", "recreated"): "other"}
    item = with_owners(decide(DEPLOYMENT, value, GONE, replaces=False), value, GONE, alive, {"coming"})
    assert (uids_of(item), item.why) == (
        ["lives", "other"],
        "without its owner Sealed gone, which is gone or may not be read",
    )
    assert uids_of(adopt(item, {"coming": "new"})) == ["lives", "other", "new"]


def test_an_orphan_of_an_interrupted_recovery_gets_its_owner() -> None:
    answer, alive = live(made("Secret")), {("shop", "a"): "new-a"}
    item = with_owners(Item(DEPLOYMENT, RecoveryAction.SAME), owned("a"), answer, alive, ())
    assert (item.fate, uids_of(item), write(item).method) == (RecoveryAction.RECONNECT, ["new-a"], "PATCH")
    adopted = live(owned("somebody"))
    assert (
        with_owners(Item(DEPLOYMENT, RecoveryAction.SAME), owned("a"), adopted, alive, ()).fate is RecoveryAction.SAME
    )


@pytest.mark.parametrize("fate", [RecoveryAction.SAME, RecoveryAction.DIFFERS])
def test_a_live_reference_to_a_recovered_owner_gets_the_new_uid(fate: RecoveryAction) -> None:
    item = with_owners(Item(DEPLOYMENT, fate), owned("a"), live(owned("a", "other")), {}, {"a"})
    assert (item.fate, uids_of(item), uids_of(adopt(item, {"a": "new"}))) == (
        RecoveryAction.RECONNECT,
        ["other"],
        ["other", "new"],
    )


def test_a_replaced_stand_in_gets_the_owner() -> None:
    answer = live(made("Secret", data={"a": "b"}))
    item = with_owners(
        decide(DEPLOYMENT, owned("a"), answer, replaces=True), owned("a"), answer, {("shop", "a"): "a"}, ()
    )
    assert (item.fate, uids_of(item)) == (RecoveryAction.REPLACE, ["a"])


def test_dependents_come_before_their_owners_even_in_a_cycle() -> None:
    chain = {"a": (), "b": ({"uid": "a"},), "c": ({"uid": "b"},), "x": ({"uid": "x"},)}
    items = (
        Item(ObjectKey("w.io", "", uid), RecoveryAction.CREATE, uid=uid, later_owners=it) for uid, it in chain.items()
    )
    assert [it.uid for it in in_order(dependents_first(items))] == ["c", "b", "x", "a"]


def test_a_service_loses_only_what_is_taken() -> None:
    key = ObjectKey("services", "shop", "web")
    spec = {
        "clusterIP": "10.96.0.10",
        "clusterIPs": ["10.96.0.10"],
        "ports": [{"nodePort": 30080}, {"nodePort": 30081}],
    }
    value, thief = made("Service", spec=spec), made("Service", spec={"ports": [{"nodePort": 30081}]})
    item = with_addresses(decide(key, value, GONE, replaces=False), value, GONE, holders([thief]))
    assert item.value["spec"] == {**spec, "ports": [{"nodePort": 30080}, {}]}
    assert item.why == "node port 30081 is taken by shop/web: it gets a new one"

    refused = ApiResponse(422, {"details": {"causes": [{"field": "spec.clusterIPs"}]}})
    other = without_refused_address(item, refused)
    assert other is not None
    assert other.value["spec"] == {"ports": [{"nodePort": 30080}, {}]}
    assert without_refused_address(other, refused) is None


def test_a_cluster_is_the_same_another_or_not_checked() -> None:
    answer = ApiResponse(200, {"metadata": {"uid": "a"}})
    assert check_cluster("a", answer, ()) == ""
    assert check_cluster("b", answer, ("other-cluster",)).startswith("another cluster")
    assert check_cluster("a", ApiResponse(403), ()).startswith("not checked")
    assert check_cluster("", answer, ()).startswith("not checked")
    with pytest.raises(RefusedError, match="--override other-cluster"):
        check_cluster("b", answer, ())
    with pytest.raises(UnreachableError):
        check_cluster("a", ApiResponse(503), ())


# --- requests ------------------------------------------------------------------------------------------------


def test_writes_go_to_the_objects_own_path() -> None:
    value = {**made("Role"), "apiVersion": "rbac.authorization.k8s.io/v1"}
    item = Item(ObjectKey("roles", "shop", "shop:reader"), RecoveryAction.CREATE, "", value)
    folder = "/apis/rbac.authorization.k8s.io/v1/namespaces/shop/roles"
    options = "?fieldManager=orchestrator&fieldValidation=Strict"
    assert (write(item).method, write(item).path) == ("POST", folder + options)
    replaced = write(Item(item.key, RecoveryAction.REPLACE, "", value))
    assert (replaced.method, replaced.path) == ("PUT", f"{folder}/shop%3Areader{options}")


def test_a_rehearsal_is_in_a_namespace_that_exists() -> None:
    item = Item(ObjectKey("configmaps", "shop", "web"), RecoveryAction.CREATE, "", made("ConfigMap"))
    request = write(item, rehearse_in="default")
    assert request.path.startswith("/api/v1/namespaces/default/configmaps?")
    assert request.path.endswith("&dryRun=All")
    assert request.body["metadata"]["namespace"] == "default"
    assert write(item, rehearse_in="").path.startswith("/api/v1/namespaces/shop/configmaps?")


def test_the_default_account_is_merged_with_the_one_that_a_controller_makes() -> None:
    account = Item(ObjectKey("serviceaccounts", "shop", "default"), RecoveryAction.CREATE, "", made("ServiceAccount"))
    assert (write(account).method, write(account).media) == ("PATCH", APPLY_PATCH)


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
    item = Item(DEPLOYMENT, RecoveryAction.CREATE)
    assert is_early(item, ApiResponse(status, body)) is early


def test_an_object_that_was_written_since_the_plan_is_not_tried_again() -> None:
    assert not is_early(Item(DEPLOYMENT, RecoveryAction.REPLACE), ApiResponse(409, {"reason": "Conflict"}))


@given(JSON)
def test_any_answer_is_data(body: Any) -> None:
    found = decide(
        DEPLOYMENT, made("Pod"), ApiResponse(200, {"metadata": body, "spec": body, "kind": "Pod"}), replaces=True
    )
    assert found.fate in (RecoveryAction.IN_THE_WAY, RecoveryAction.SAME, RecoveryAction.REPLACE)


def test_a_refused_secret_shows_no_value() -> None:
    answer = ApiResponse(422, {"message": 'Secret "a" is invalid: data[b]: Invalid value: "hunter2": no'})
    item = Item(ObjectKey("secrets", "shop", "a"), RecoveryAction.CREATE, "", made("Secret", data={"b": "hunter2"}))
    assert refusal(item, answer) == 'Secret "a" is invalid: data[b]'
    assert "hunter2" not in repr((item, write(item), answer))

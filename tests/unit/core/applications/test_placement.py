import json
from copy import deepcopy
from random import Random

import pytest

from orchestrator.core.applications.carried import carried_keys, pack_carried, unpack_carried
from orchestrator.core.applications.forecast import forecast_applications, no_forecast
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.later_placement import later_nodes, later_pods, lost_ranges
from orchestrator.core.applications.nodes import UNLISTED_WORKER, UNSEEN_WORKERS
from orchestrator.core.applications.scope import CORRECTIONS
from orchestrator.core.model.applications import EffectKind
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.parking import Parking
from orchestrator.core.plans.parking import with_later_nodes
from orchestrator.core.text import format_utc
from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.moved_pods import has_same_spec
from tests.support import builders
from tests.unit.core.applications.moved_pods import READY, read, restore
from tests.unit.core.applications.objects import (
    DELETING,
    NOW_S,
    all_writes,
    input_of,
    pod,
    pvc,
    running,
    store,
    stored,
    volume,
    workload,
)

ONCE = {"accessModes": ["ReadWriteOnce"]}
SEALED = b"k8s:enc:kms:v2:"


def node(name, cidr="", *, boot="", spec=None, **metadata):
    return stored("Node", name, {"podCIDR": cidr, **(spec or {})}, {**READY, "nodeInfo": {"bootID": boot}}, **metadata)


def database_pod(on, uid, address, token):
    spec = {
        "nodeName": on,
        "serviceAccountName": "db",
        "imagePullSecrets": [{"name": "pull"}],
        "nodeSelector": {"pool": "fast"},
        "containers": [{"name": "app", "image": "app:1", "envFrom": [{"secretRef": {"name": "login"}}]}],
        "volumes": [
            {"name": "data", "persistentVolumeClaim": {"claimName": "data"}},
            {"name": "settings", "configMap": {"name": "settings"}},
            {
                "name": f"kube-api-access-{token}",
                "projected": {"sources": [{"configMap": {"name": "kube-root-ca.crt"}}]},
            },
        ],
    }
    status = {**READY, "podIPs": [{"ip": address}]}
    labels = {"controller-revision-hash": "db-1"}
    return stored("Pod", "shop/db-0", spec, status, owner="StatefulSet db", uid=uid, labels=labels)


class Move:
    """The pod `db-0` has moved from `w1` to `w2`. Tests change the objects, which are by kind and name."""

    def __init__(self):
        endpoint = {"addresses": ["10.0.1.1"], "targetRef": {"kind": "Pod", "name": "db-0", "uid": "old"}}
        common = [
            *(node(name, labels={"pool": "fast"}) for name in ("w1", "w2")),
            workload("StatefulSet", "db"),
            volume("pv", "data"),
            pvc("data"),
            stored("ServiceAccount", "shop/db"),
            ("Secret", "shop/login", {"data": {"password": "YQ=="}}),
            ("Secret", "shop/pull", {"data": {}}),
            ("ConfigMap", "shop/settings", {"data": {"a": "b"}}),
            ("EndpointSlice", "shop/db-x", {"endpoints": [endpoint]}),
        ]
        self.snapshot = _by_name([*common, database_pod("w1", "old", "10.0.1.1", "aaaaa")])
        self.live = _by_name([*deepcopy(common), database_pod("w2", "new", "10.0.2.1", "bbbbb")])
        self.pod = self.live["Pod", "shop/db-0"]
        self.fields = {"pods_by_node": {"w1": [], "w2": [running("db-0", "new", has_identity=True)]}}

    def edit_both(self, kind, name, **spec):
        for objects in (self.snapshot, self.live):
            objects[kind, name]["spec"].update(spec)

    def restore(self, **options):
        snapshot, live = ([(*place, one) for place, one in each.items()] for each in (self.snapshot, self.live))
        return restore(snapshot, live, **self.fields, **options)


def _by_name(objects):
    return {(kind, name): content for kind, name, content in objects}


def kinds(forecast):
    return {effect.kind for effect in forecast.applications.effects}


@pytest.mark.parametrize("is_reached", [False, True])
def test_a_pod_that_has_only_moved_stays_with_its_endpoint(is_reached):
    move = Move()
    move.live["Secret", "shop/login"]["metadata"] = {"annotations": {"seen": "again"}}
    move.live["PersistentVolume", "pv"]["metadata"]["managedFields"] = [{"manager": "csi-attacher"}]
    move.live["PersistentVolumeClaim", "shop/data"]["status"] = {"conditions": [{"type": "Unused", "status": "False"}]}
    for objects in (move.snapshot, move.live):
        del objects["ConfigMap", "shop/settings"]  # an optional one
    move.pod["metadata"]["labels"] |= {"topology.kubernetes.io/zone": "b", "role": "primary"}
    move.pod["metadata"]["managedFields"] = [{"fieldsV1": {"f:metadata": {"f:labels": {"f:role": {}}}}}]
    if not is_reached:
        move.fields = {"listed_nodes": []}

    forecast, copy = move.restore()

    assert read(copy, "Pod", "shop/db-0") == move.pod
    assert read(copy, "EndpointSlice", "shop/db-x")["endpoints"][0]["addresses"] == ["10.0.2.1"]
    assert forecast.parking.pods == ()
    assert forecast.applications.effects == ()
    assert not any("twice" in text for text in forecast.applications.unknown)
    assert forecast.writes == ()  # so that a rollback needs no copy for this


def add_volume(move, **source):
    for objects in (move.snapshot, move.live):
        objects["Pod", "shop/db-0"]["spec"]["volumes"].append({"name": "more", **source})


def change_pv_beside_a_released_one(move):
    for objects in (move.snapshot, move.live):
        objects.update(_by_name([volume("released", "data", uid="earlier")]))
    move.live["PersistentVolume", "pv"]["spec"].update(persistentVolumeReclaimPolicy="Retain")


def annotate_with_kubectl(move):
    managed = {"manager": "kubectl-annotate", "fieldsV1": {"f:metadata": {"f:annotations": {"f:bad": {}}}}}
    move.pod["metadata"].update(annotations={"bad": "yes"}, managedFields=[managed])


OBSTACLES = {
    "kubectl's annotation": annotate_with_kubectl,
    "another owner": lambda move: move.pod["metadata"]["ownerReferences"][0].update(uid="other"),
    "another revision": lambda move: move.pod["metadata"]["labels"].update({"controller-revision-hash": "db-2"}),
    "unready": lambda move: move.pod.update(status={"phase": "Running"}),
    "terminating": lambda move: move.pod["metadata"].update(DELETING),
    "a webhook's change": lambda move: move.pod["spec"]["containers"][0].update(env=[{"name": "A", "value": "b"}]),
    "a Secret": lambda move: move.live["Secret", "shop/login"].update(data={"password": "Yg=="}),
    "a deleted Secret": lambda move: move.live.pop(("Secret", "shop/login")),
    "a pull Secret": lambda move: move.live["Secret", "shop/pull"].update(data={"a": "Yg=="}),
    "a newer pull Secret": lambda move: move.snapshot.pop(("Secret", "shop/pull")),
    "a webhook's label": lambda move: move.pod["metadata"]["labels"].update(bad="yes"),
    "its Node's pod CIDR": lambda move: move.live["Node", "w2"]["spec"].update(podCIDR="10.0.2.0/24"),
    "a ConfigMap": lambda move: move.live["ConfigMap", "shop/settings"].update(data={}),
    "a newer ConfigMap": lambda move: move.snapshot.pop(("ConfigMap", "shop/settings")),
    "the ServiceAccount": lambda move: move.live["ServiceAccount", "shop/db"]["metadata"].update(uid="other"),
    "a deleted PVC": lambda move: move.live.pop(("PersistentVolumeClaim", "shop/data")),
    "an encrypted PVC": lambda move: move.live.update({("PersistentVolumeClaim", "shop/data"): SEALED}),
    "the PVC": lambda move: move.live["PersistentVolumeClaim", "shop/data"].update(spec={"resized": True}),
    "the PV": lambda move: move.live["PersistentVolume", "pv"]["spec"].update(persistentVolumeReclaimPolicy="Retain"),
    "the PV, beside a released one": change_pv_beside_a_released_one,
    "a ResourceClaim": lambda move: move.edit_both("Pod", "shop/db-0", resourceClaims=[{"name": "gpu"}]),
    "an ephemeral volume": lambda move: add_volume(move, ephemeral={"volumeClaimTemplate": {"spec": ONCE}}),
    "an inline volume": lambda move: add_volume(move, csi={"driver": "secrets-store"}),
    "Longhorn": lambda move: move.edit_both("PersistentVolume", "pv", csi={"driver": "driver.longhorn.io"}),
    "Calico": lambda move: move.fields.update(changed_resources=["ipamblocks.crd.projectcalico.org"]),
    "its host lacks it": lambda move: move.fields["pods_by_node"].update(w2=[]),
    "a namesake runs": lambda move: move.fields["pods_by_node"].update(w1=[running("db-0", "third")]),
    "its host is lost": lambda move: move.fields.update(pods_by_node={}, lost_nodes=["w2"]),
    "its label is reverted": lambda move: move.snapshot["Node", "w2"]["metadata"].update(labels={}),
    "a taint returns": lambda move: move.snapshot["Node", "w2"]["spec"].update(taints=[{"effect": "NoExecute"}]),
    "a volume hook": lambda move: move.fields.update(restores_volumes=True),
    "an earlier restore": lambda move: move.fields.update(may_be_restored=True),
    "a saved plan": lambda move: move.fields.update(is_saved=True),
    "a runbook": lambda move: move.fields.update(is_for_runbook=True),
    "a plain rollback": lambda move: move.fields.update(may_edit=False),
    "encryption": lambda move: move.live.update({("Pod", "shop/db-0"): SEALED}),
}


@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_any_doubt_restores_the_snapshots_pod(obstacle):
    move = Move()
    OBSTACLES[obstacle](move)

    _, copy = move.restore()

    assert copy.get("Pod", "shop/db-0").metadata.uid == "old"


@pytest.mark.parametrize(("image", "is_same"), [(b"app:1", True), (b"app:2", False)])
def test_protobuf_specs_are_compared_without_their_node_and_generated_names(image, is_same):
    def encode(on, token, image, scheduler):
        mount = wire.encode((1, b"kube-api-access-" + token))
        spec = wire.encode((1, mount), (2, wire.encode((2, image), (9, mount))), (10, on), (19, scheduler))
        return b"k8s\0" + wire.encode((2, wire.encode((2, spec))))

    older = encode(b"w1", b"aaaaa", b"app:1", b"orchestrator-parked")

    assert has_same_spec(older, encode(b"worker-2", b"bbbbb", image, b"default-scheduler")) is is_same


@pytest.mark.parametrize(
    ("manager", "owned", "is_same"),
    [(b"patroni", {}, True), (b"kubectl-label", {}, False), (b"controller", {"f:ownerReferences": {}}, False)],
)
def test_only_another_program_than_the_controller_may_have_changed_a_protobuf_label(manager, owned, is_same):
    fields = json.dumps({"f:metadata": {"f:labels": {"f:role": {}}, **owned}}).encode()

    def encode(role):
        metadata = wire.encode(
            (11, wire.encode((1, b"role"), (2, role))), (17, wire.encode((1, manager), (7, wire.encode((1, fields)))))
        )
        return b"k8s\0" + wire.encode((2, wire.encode((1, metadata))))

    assert has_same_spec(encode(b"primary"), encode(b"replica")) is is_same


@pytest.mark.parametrize(
    ("addresses", "cidr", "is_warned"),
    [(["10.2.0.5"], "10.2.0.0/24", False), (["10.1.0.5"], "10.1.0.0/24", False), ([], "10.1.0.0/24", True)],
)
def test_a_worker_that_has_joined_again_without_a_reboot_keeps_the_range_of_its_pods(addresses, cidr, is_warned):
    before, after = node("w1", "10.1.0.0/24", boot="first"), node("w1", "10.2.0.0/24", boot="first", uid="new")

    forecast, copy = restore([before], [after], pods_by_node={"w1": [running("a", addresses=addresses)]})

    assert copy.get("Node", "w1").spec.podCIDR == cidr
    assert (EffectKind.NODE_FORGOTTEN in kinds(forecast)) is is_warned


def test_a_known_name_in_another_zone_keeps_that_zone():
    zone = "topology.kubernetes.io/zone"
    before = node("w1", boot="first", labels={zone: "a", "pool": "fast"})

    _, copy = restore([before], [node("w1", boot="second", uid="new", labels={zone: "b", "pool": "bad"})])

    assert read(copy, "Node", "w1")["metadata"]["labels"] == {zone: "b", "pool": "fast"}


@pytest.mark.parametrize("is_saved", [False, True])
def test_the_plan_names_a_new_taint_that_a_newer_node_keeps(is_saved):
    usual, bad = {"key": "gpu", "effect": "NoSchedule"}, {"key": "bad", "effect": "NoExecute"}
    live = [node(name, spec={"taints": [usual, bad]}) for name in ("w1", "new")]

    forecast, _ = restore([node("w1", spec={"taints": [usual]})], live, is_saved=is_saved)

    (what,) = (effect.what for effect in forecast.applications.effects if effect.subject == "Node new")
    assert "will keep its taint bad:NoExecute, unlike" in what


def test_a_node_that_has_registered_again_with_its_own_taint_is_no_warning():
    spec = {"taints": [{"key": "gpu", "effect": "NoSchedule"}]}

    forecast, _ = restore([node("w1", boot="a", spec=spec)], [node("w1", boot="b", uid="new", spec=spec)])

    assert kinds(forecast) == set()


def served_by(name, *pods):
    targets = [{"kind": "Pod", "name": one} for one in pods]
    endpoints = [{"targetRef": target, "nodeName": "w1", "conditions": {"ready": True}} for target in targets]
    metadata = {"labels": {"kubernetes.io/service-name": name}}
    return "EndpointSlice", f"shop/{name}-x", {"metadata": metadata, "endpoints": endpoints}


def test_a_stateful_pod_that_stays_on_a_departed_node_leaves_its_service():
    common = [node("w2"), workload("StatefulSet", "db"), served_by("db", "db-0")]
    old, new = (database_pod(on, on, "10.0.0.1", "aaaaa") for on in ("w1", "w2"))
    new[2]["spec"]["containers"][0]["image"] = "app:2"

    _, copy = restore([node("w1"), old, *common], [new, *common], listed_nodes=[])

    assert copy.get("Pod", "shop/db-0").status.conditions[0].status == "Unknown"
    assert not copy.get("EndpointSlice", "shop/db-x").endpoints[0].conditions.ready


def test_a_node_that_leaves_after_the_plan_lets_the_node_controller_mark_its_pods():
    (value,) = later_nodes(builders.plan(), store([node("w1")]), store([]), ["w1"], ["w1"]).values()

    assert json.loads(value)["status"] == {"conditions": READY["conditions"]}


@pytest.mark.parametrize(
    ("changes", "is_left"),
    [
        ({}, True),
        ({"failurePolicy": "Ignore"}, False),
        ({"rules": [{"operations": ["CREATE"], "apiGroups": ["apps"], "resources": ["*"]}]}, False),
        ({"namespaceSelector": {"matchLabels": {"inject": "yes"}}}, False),
        ({"matchConditions": [{"name": "not-own"}]}, False),
        ({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "shop"}}}, True),
        ({"objectSelector": {"matchExpressions": [{"key": "skip", "operator": "DoesNotExist"}]}}, True),
    ],
)
def test_a_webhooks_last_pod_is_left_on_a_deleted_node_only_if_it_would_refuse_its_successor(changes, is_left):
    rule = {"operations": ["*"], "apiGroups": [""], "resources": ["pods"]}
    hook = {"clientConfig": {"service": {"namespace": "shop", "name": "hook"}}, "rules": [rule], **changes}
    common = [("ValidatingWebhookConfiguration", "a", {"webhooks": [hook]}), served_by("hook", "hook-1-bbbbb")]

    _, copy = restore([node("w1"), pod("hook-1-bbbbb", "ReplicaSet hook-1"), *common], common, listed_nodes=[])

    assert bool(copy.names("Pod")) is is_left


def test_after_an_earlier_restore_a_saved_plan_records_every_node_and_keeps_the_later_ones():
    live = [node(name, creationTimestamp=f"{year}-01-01T00:00:00Z") for name, year in (("a", 2029), ("b", 2031))]
    forecast, _ = restore([], live, may_be_restored=True, snapshot_s=NOW_S, is_saved=True)
    cost = Cost(snapshot_clock_utc=format_utc(NOW_S))
    plan = builders.plan().model_copy(update={"placement": forecast.placement, "cost": cost})

    assert with_later_nodes(Parking(revision=900), forecast.placement, 800).nodes_since == 0
    assert list(later_nodes(plan, store([]), store(live), (), ())) == [b"/registry/minions/b"]


def test_no_history_of_nodes_leaves_one_out_or_gives_two_the_same_cidr():
    for seed in range(40):
        random = Random(seed)
        cidrs = [f"r{number}" for number in range(6)]
        before = dict(zip(random.sample("abcdef", 3), random.sample(cidrs, 3), strict=True))
        after = {name: cidr for name, cidr in before.items() if random.random() < 0.5}
        free = [cidr for cidr in cidrs if cidr not in after.values()]
        joined = dict(zip(random.sample(sorted(set("abcdef") - after.keys()), 2), random.sample(free, 2), strict=True))
        live = [node(name, cidr) for name, cidr in after.items()]
        for name, cidr in joined.items():
            live += [node(name, cidr, uid="newer"), stored("CSINode", name, uid="newer")]
        reached = {name: [] for name in random.sample("abcdef", 2)}

        _, copy = restore([node(name, cidr) for name, cidr in before.items()], live, pods_by_node=reached)

        nodes = {name: read(copy, "Node", name) for name in copy.names("Node")}
        used = [one["spec"]["podCIDR"] for one in nodes.values() if "podCIDR" in one["spec"]]
        assert len(used) == len(set(used)), seed
        assert {name: nodes[name]["spec"]["podCIDR"] for name in after | joined} == after | joined, seed
        assert set(copy.names("CSINode")) == set(joined), seed
        left = before.keys() - after.keys() - joined.keys() - reached.keys()
        assert {name for name, one in nodes.items() if "status" not in one} == left, seed


@pytest.mark.parametrize(("boot", "uid"), [("second", "newer"), ("first", "w1")])
def test_a_node_that_has_registered_again_gets_the_snapshots_labels_and_taints(boot, uid):
    declared = {"labels": {"pool": "fast"}, "spec": {"taints": [{"key": "db", "effect": "NoSchedule"}]}}
    bare = node("w1", "r2", boot=boot, uid="newer", labels={"bare": "yes"})

    _, copy = restore([node("w1", "r1", boot="first", **declared)], [bare], protects=True)

    restored = read(copy, "Node", "w1")
    assert restored["metadata"]["uid"] == uid
    assert restored["metadata"]["labels"] == declared["labels"]
    assert restored["spec"]["taints"] == declared["spec"]["taints"]


def test_after_an_earlier_restore_no_node_has_left_and_only_a_later_one_stays():
    live = [node(name, "r1", creationTimestamp=f"{year}-01-01T00:00:00Z") for name, year in (("a", 2029), ("b", 2031))]

    forecast, copy = restore([node("w1", "r1")], live, may_be_restored=True, snapshot_s=NOW_S)

    assert set(copy.names("Node")) == {"w1", "b"}
    assert "status" in read(copy, "Node", "w1")
    assert "podCIDR" not in read(copy, "Node", "b")["spec"]
    assert "because w1 has it" in forecast.applications.effects[0].what


@pytest.mark.parametrize(
    ("fields", "is_in_copy", "is_warned"),
    [
        ({"is_saved": True}, False, False),
        ({"is_saved": True, "has_member": False}, True, False),
        ({"is_saved": True, "is_for_runbook": True}, True, False),
        ({"may_edit": False}, False, True),
        ({"can_park": False}, True, False),
        ({"live_note": "no quorum"}, True, False),
    ],
)
def test_a_newer_node_is_kept_by_the_copy_or_the_run_or_else_reported(fields, is_in_copy, is_warned):
    forecast, copy = restore([], [node("new")], listed_nodes=[], **fields)

    assert ("new" in copy.names("Node")) is is_in_copy
    assert any("stays outside" in effect.what for effect in forecast.applications.effects) is is_warned


@pytest.mark.parametrize(
    ("fields", "cidr", "is_warned"),
    [
        ({"is_saved": True}, "r1", False),
        ({"is_saved": True, "has_member": False}, "r2", False),
        ({"may_edit": False}, "r1", True),
        ({"can_park": False}, "r2", False),
    ],
)
def test_a_node_that_has_registered_again_is_kept_by_the_copy_or_the_run_or_else_reported(fields, cidr, is_warned):
    forecast, copy = restore([node("w1", "r1", boot="first")], [node("w1", "r2", boot="second", uid="new")], **fields)

    assert copy.get("Node", "w1").spec.podCIDR == cidr
    assert any("registered again" in effect.what for effect in forecast.applications.effects) is is_warned


def test_an_encrypted_node_is_not_carried_over():
    given = input_of([], [("Node", "new", SEALED + b"{}")], scope=CORRECTIONS)
    given.live.decrypt = lambda value, _key: value.removeprefix(SEALED)

    forecast = forecast_applications(given)

    assert all_writes(forecast) == ()
    assert kinds(forecast) == {EffectKind.NODE_FORGOTTEN}


@pytest.mark.parametrize(("successor", "is_removed"), [(None, True), ("", True), ("w2", False)])
def test_the_pods_of_a_departed_node_are_recreated_unless_one_could_run_twice(successor, is_removed):
    common = [node("w2"), workload("StatefulSet", "db"), workload("Deployment", "web")]
    pods = [pod("db-0", "StatefulSet db"), pod("web-1-bbbbb", "ReplicaSet web-1"), pod("bare")]
    live = list(common)
    if successor is not None:
        live.append(stored("Pod", "shop/db-0", {"nodeName": successor}, owner="StatefulSet db", uid="new"))

    forecast, copy = restore([node("w1"), *common, *pods], live, listed_nodes=[])

    assert set(copy.names("Pod")) == ({"shop/bare"} if is_removed else {"shop/bare", "shop/db-0"})
    (left,) = (effect.what for effect in forecast.applications.effects if effect.kind is EffectKind.NODE_LEFT)
    assert "shop/bare" in left
    assert "web" not in left


@pytest.mark.parametrize(("replicas", "remaining"), [(1, 1), (2, 0)])
def test_replicas_with_a_volume_leave_a_departed_node_although_their_successors_are_unlisted(replicas, remaining):
    def pods(on):
        volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
        return [pod(f"web-1-{on}{number}", "ReplicaSet web-1", node=on, volumes=volumes) for number in range(replicas)]

    common = [workload("Deployment", "web"), volume("pv", "data"), pvc("data")]

    _, copy = restore([node("old"), *common, *pods("old")], [node("new"), *common, *pods("new")], listed_nodes=[])

    assert len(copy.names("Pod")) == remaining


def test_a_skipped_worker_whose_node_is_ready_has_not_left():
    objects = [node("w1"), pod("db-0", "StatefulSet db")]

    forecast, copy = restore(objects, objects, lost_nodes=["w1"])

    assert "status" in read(copy, "Node", "w1")
    assert kinds(forecast) == set()


def test_without_live_objects_a_vanished_pod_may_be_on_an_unknown_worker():
    objects = [node("w1"), workload("StatefulSet", "db"), pod("db-0", "StatefulSet db")]

    forecast, _ = restore(objects, None, pods_by_node={"w1": []}, listed_nodes=["w1"])

    assert forecast.applications.unknown[0].endswith(UNLISTED_WORKER)
    assert forecast.applications.may_lack_workers
    assert EffectKind.RUNS_TWICE in kinds(forecast)


def test_a_failed_forecast_warns_of_newer_workers():
    assert UNSEEN_WORKERS in no_forecast(ForecastInput(store([]), NOW_S), "it timed out").applications.unknown


def test_the_carried_objects_come_back_from_their_file_unless_it_is_damaged():
    forecast, _ = Move().restore()
    keys = carried_keys(all_writes(forecast), forecast.live)
    packed = pack_carried(all_writes(forecast), forecast.live)

    assert unpack_carried(packed, keys) == {keys[0]: forecast.live.value("Pod", "shop/db-0")}
    with pytest.raises(ObjectError):
        unpack_carried(packed[:50], keys)


def test_a_later_csi_node_is_written_only_for_the_node_that_owns_it():
    recorded = [node("w1", boot="first", uid="newer"), stored("CSINode", "w1", owner="Node newer")]

    assert later_nodes(builders.plan(), store([node("w1", boot="first")]), store(recorded), (), ()) == {}


def test_a_later_pod_on_an_unlisted_node_terminates_even_if_the_copy_has_no_predecessor():
    recorded = store([pod("db-0", "StatefulSet db", node="unlisted")])

    (value,) = later_pods(builders.plan(), store([]), recorded, NOW_S).values()

    assert "deletionTimestamp" in json.loads(value)["metadata"]


def test_a_later_pod_is_not_written_without_its_namespace():
    recorded = store([stored("Pod", "new/db-0", {"nodeName": "unlisted"}, owner="StatefulSet db")])

    assert later_pods(builders.plan(), store([]), recorded, NOW_S) == {}


def test_a_node_that_registers_again_after_the_plan_is_reported_if_it_loses_its_range():
    restored, recorded = store([node("w1", "r1", boot="a")]), store([node("w1", "r2", boot="a", uid="new")])

    assert lost_ranges(restored, recorded, later_nodes(builders.plan(), restored, recorded, (), ())) == ["w1"]


@pytest.mark.parametrize("has_rule", [False, True])
def test_a_kept_pod_that_moves_again_terminates_only_if_it_may_break_its_anti_affinity(has_rule):
    rules = {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "host"}] * has_rule}
    spec = {"affinity": {"podAntiAffinity": rules}}
    pods = (stored("Pod", "shop/db-0", {**spec, "nodeName": on}, owner="StatefulSet db", uid=on) for on in ("w1", "w2"))
    older, newer = (store([one]) for one in pods)
    plan = builders.plan().model_copy(update={"placement": Move().restore()[0].placement})

    (value,) = later_pods(plan, older, newer, NOW_S).values()

    assert ("deletionTimestamp" in json.loads(value)["metadata"]) is has_rule

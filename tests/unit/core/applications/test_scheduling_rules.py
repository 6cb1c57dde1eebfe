"""Kept and returning pods never make a placement that the scheduler would refuse."""

from collections import Counter
from random import Random

import pytest

from tests.unit.core.applications.moved_pods import READY, restore
from tests.unit.core.applications.objects import stored, workload

NODES = [f"{zone}{number}" for zone in "abc" for number in "12"]
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def term(app, key, **scope):
    return {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": key, **scope}


def affinity(kind, app, key, **scope):
    return {"affinity": {kind: {REQUIRED: [term(app, key, **scope)]}}}


def spread(when="DoNotSchedule"):
    return {"topologySpreadConstraints": [term("web", "zone", maxSkew=1, whenUnsatisfiable=when)]}


def zones(nodes):
    return [name[0] for name in nodes]


RULES = {
    "anti-affinity": (affinity("podAntiAffinity", "web", "host"), lambda web, _: len(set(web)) == len(web)),
    "affinity": (affinity("podAffinity", "web", "zone"), lambda web, _: len(set(zones(web))) == 1),
    "spread": (spread(), lambda web, _: max(Counter(zones(web)).values()) == 1),
    "near others": (affinity("podAffinity", "db", "zone"), lambda web, db: set(zones(web)) <= set(zones(db))),
    "away from others": (affinity("podAntiAffinity", "db", "host"), lambda web, db: set(web).isdisjoint(db)),
}
"""Each rule of the pods of `web`, and whether the scheduler accepts the Nodes of `web` and `db`."""


def node(name, taints=()):
    status = {**READY, "allocatable": {"pods": "110"}}
    return stored("Node", name, {"taints": list(taints)}, status, labels={"host": name, "zone": name[0]})


def replica(app, number, on, *, is_new=False, status=READY, namespace="shop", **spec):
    """The pods of `db` belong to a StatefulSet."""
    name = f"db-{number}" if app == "db" else f"{app}-1-{'new' if is_new else 'old'}0{number}"
    owner = "StatefulSet db" if app == "db" else f"ReplicaSet {app}-1"
    spec = {"nodeName": on, "serviceAccountName": "default", **spec}
    uid = f"{'new' if is_new else 'old'} {name}"
    return stored("Pod", f"{namespace}/{name}", spec, status, owner=owner, uid=uid, labels={"app": app})


def pods_after(before, after, *, taints=()):
    """Return the restored pods. The Node `a2` has ``taints`` only in the snapshot."""
    common = [workload("Deployment", "web"), workload("StatefulSet", "db"), stored("ServiceAccount", "shop/default")]
    common += [stored("ReplicaSet", f"shop/web-{number}", owner="Deployment web") for number in (0, 1)]
    old_nodes = [node(name, taints if name == "a2" else ()) for name in NODES]
    forecast, _ = restore([*common, *old_nodes, *before], [*common, *map(node, NODES), *after], listed_nodes=[])
    return dict(forecast.placed.items("Pod"))


def count_kept(before, after, **options):
    return sum(pod.metadata.uid.startswith("new") for pod in pods_after(before, after, **options).values())


def schedule(random, accepts, web_count):
    while True:
        web = random.choices(NODES, k=web_count)
        db = random.choices(NODES, k=2)
        if accepts(web, db):
            return {"web": web, "db": db}


@pytest.mark.parametrize("rule", RULES)
def test_no_drain_eviction_or_scaling_breaks_a_required_rule(rule):
    spec, accepts = RULES[rule]
    specs = {"web": spec, "db": {}}
    kept_counts = set()
    for seed in range(40):
        random = Random(seed)
        old = schedule(random, accepts, 3)
        new = schedule(random, accepts, random.choice([2, 3, 3]))
        before = []
        after = []
        for app, nodes in old.items():
            before += [replica(app, number, on, **specs[app]) for number, on in enumerate(nodes)]
        for app, nodes in new.items():
            for number, on in enumerate(nodes):
                status = random.choice([READY] * 7 + [{"phase": "Running"}])
                after.append(replica(app, number, on, is_new=True, status=status, **specs[app]))
        if random.random() < 0.3:
            after.append(replica("web", 0, old["web"][0], status={"phase": "Failed"}, **spec))

        pods = pods_after(before, after)

        web = [pod.spec.nodeName for name, pod in pods.items() if "web" in name]
        db = [pod.spec.nodeName for name, pod in pods.items() if "db" in name]
        assert len(web) == 3, seed
        assert accepts(web, db), seed
        kept_counts.add(sum(pod.metadata.uid.startswith("new") for pod in pods.values()))
    assert 5 in kept_counts


@pytest.mark.parametrize(
    ("spec", "kept"),
    [
        ({}, 1),
        (spread("ScheduleAnyway"), 1),
        ({"affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{}]}}}, 1),
        (spread(), 0),
    ],
)
def test_only_a_required_rule_costs_a_restart(spec, kept):
    before = [replica("web", 0, "a1", **spec), replica("web", 1, "b1", **spec)]

    assert count_kept(before, [replica("web", 0, "c1", is_new=True, **spec)]) == kept


def test_a_stateful_set_keeps_all_its_moved_pods_while_another_workloads_pod_returns():
    spec = affinity("podAntiAffinity", "db", "host")
    before = [replica("db", number, on, **spec) for number, on in enumerate(["a1", "b1", "c1"])]
    after = [replica("db", number, on, is_new=True, **spec) for number, on in enumerate(["b1", "c1", "c2"])]

    assert count_kept([*before, replica("web", 0, "a1")], after) == 3


def test_a_pod_that_has_restarted_on_its_node_stays_beside_a_returning_one():
    spec = affinity("podAntiAffinity", "db", "host")
    before = [replica("db", 0, "a1", **spec), replica("db", 1, "b1", **spec)]

    assert count_kept(before, [replica("db", 0, "a1", is_new=True, **spec)]) == 1


def test_a_pod_of_the_deployments_older_replica_set_counts_as_returning():
    older = stored("Pod", "shop/web-0-aaaaa", {"nodeName": "b1"}, READY, owner="ReplicaSet web-0")

    assert (
        count_kept([older, replica("web", 0, "a1", **spread())], [replica("web", 0, "b2", is_new=True, **spread())])
        == 0
    )


@pytest.mark.parametrize(("scope", "kept"), [({}, 1), ({"namespaces": ["shop"]}, 0), ({"namespaceSelector": {}}, 0)])
def test_a_returning_pod_displaces_what_it_selects_in_another_namespace(scope, kept):
    other = replica("batch", 0, "b1", namespace="jobs", **affinity("podAntiAffinity", "web", "host", **scope))

    assert count_kept([other, replica("web", 0, "a1")], [replica("web", 0, "b1", is_new=True)]) == kept


@pytest.mark.parametrize(
    ("key", "effect", "toleration", "kept"),
    [
        ("gpu", "NoSchedule", {"key": "other"}, 0),
        ("gpu", "NoExecute", {"operator": "Exists", "effect": "NoSchedule"}, 0),
        ("gpu", "NoExecute", {"key": "gpu"}, 1),
        ("gpu", "NoSchedule", {"operator": "Exists"}, 1),
        ("gpu", "PreferNoSchedule", {"key": "other"}, 1),
        ("node.kubernetes.io/unschedulable", "NoSchedule", {"key": "other"}, 1),
    ],
)
def test_a_moved_pod_leaves_a_node_that_regains_a_taint(key, effect, toleration, kept):
    before = [replica("web", 0, "a1", tolerations=[toleration])]
    after = [replica("web", 0, "a2", is_new=True, tolerations=[toleration])]

    assert count_kept(before, after, taints=[{"key": key, "effect": effect}]) == kept


@pytest.mark.parametrize(
    ("operator", "value", "kept"),
    [
        ("", "5", 1),
        ("Equal", "5", 1),
        ("Equal", "6", 0),
        ("", "", 0),
        ("Exists", "", 1),
        ("Lt", "10", 1),
        ("Gt", "10", 0),
        ("Gt", "x", 0),
    ],
)
def test_a_toleration_must_match_the_value_of_a_regained_taint(operator, value, kept):
    tolerations = [{"key": "tier", "operator": operator, "value": value}]
    before = [replica("web", 0, "a1", tolerations=tolerations)]
    after = [replica("web", 0, "a2", is_new=True, tolerations=tolerations)]

    assert count_kept(before, after, taints=[{"key": "tier", "value": "5", "effect": "NoSchedule"}]) == kept

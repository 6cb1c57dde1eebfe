"""No object in a snapshot, or in the live data, stops the planning."""

import json
import random
from pkgutil import resolve_name

import pytest

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.writes import new_values
from orchestrator.core.leaders.protection import LeaderPlanner
from orchestrator.kubernetes.fields import PROTOBUF_PREFIX
from orchestrator.kubernetes.outlines import KINDS, VIEWS, patch_object
from tests.unit.core.applications.databases import cloudnative_pg, evidence, kubevirt, longhorn, mariadb, patroni, rook
from tests.unit.core.applications.moved_pods import DB, HOSTS, NEW_DB
from tests.unit.core.applications.objects import (
    all_writes,
    forecast_input,
    pod,
    protected,
    pvc,
    running,
    stored,
    volume,
    workload,
)

ODD_VALUES = (None, "", "x", "\ud800", "9999-12-31T23:59:59Z", -1, 10**30, 1.5, True, [], ["x"], [{}], {}, {"0": {}})


def cluster(database, changes):
    endpoint = {"conditions": {"ready": True}, "targetRef": {"kind": "Pod", "name": "web-0", "uid": "shop/web-0"}}
    service = {"metadata": {"labels": {"kubernetes.io/service-name": "web"}}, "endpoints": [endpoint]}
    return [
        *database(f"db-{changes + 1}", changes + 1),
        *(record(changes) for record in (kubevirt, longhorn, mariadb, rook)),
        ("EndpointSlice", "shop/web", service),
        workload("Deployment", "web", image=f"app:{changes}"),
        pod(f"web-{changes}", "ReplicaSet web-a"),
        stored("ReplicaSet", "shop/web-a", owner="Deployment web"),
        stored(
            "CronJob", "shop/cron", {"schedule": "0 * * * *"}, {"lastScheduleTime": f"2030-01-01T0{changes}:00:00Z"}
        ),
        stored(
            "Job", "shop/job", {"completions": 1}, {"conditions": [{"type": "Complete", "status": "True"}] * changes}
        ),
        pod("job-a", "Job job", restartPolicy="Never"),
        stored("Node", f"w{changes + 1}", {"podCIDR": f"192.0.2.{changes}/32"}),
        volume(f"disk-{changes}", "data"),
        pvc("data"),
    ]


def as_protobuf(kind, document):
    value = PROTOBUF_PREFIX
    for view in (kind, *(view for view, viewed in VIEWS.items() if viewed == kind)):
        if view != "PodReport":  # it can only remove fields
            value = patch_object(view, value, document)
    return value


def places(node):
    for key in range(len(node)) if isinstance(node, list) else node:
        yield node, key
        if isinstance(node[key], dict | list):
            yield from places(node[key])


def damage(choose, kind, document):
    document = json.loads(json.dumps(document))
    if kind in KINDS.values() and choose.random() < 0.5:
        value = bytearray(as_protobuf(kind, document))
        value[choose.randrange(len(value))] = choose.choice((0xFF, choose.randrange(256)))
        return bytes(value)
    parent, key = choose.choice(list(places(document)))
    parent[key] = choose.choice(ODD_VALUES)
    return document


def plan(snapshot, live, protects):
    given = forecast_input(
        snapshot, live, [running("db-2", uid="newer"), running("web-1")], can_park=True, may_edit=True
    )
    found = evidence(given.snapshot, "- primary@2 -", live)
    planner = LeaderPlanner(given.snapshot, found, protected(given, protects).scope)
    forecast = planner.add_to(forecast_applications(protected(given, protects)))
    new_values(all_writes(forecast), given.snapshot, given.live)
    return forecast


@pytest.mark.parametrize("database", [cloudnative_pg, patroni])
def test_damaged_objects_leave_a_forecast_that_can_be_stored(database):
    for seed in range(100):
        choose = random.Random(seed)
        snapshot, live = cluster(database, 0), cluster(database, 1)
        for objects in (snapshot, live):
            for index in choose.sample(range(len(objects)), 4):
                kind, name, document = objects[index]
                objects[index] = kind, name, damage(choose, kind, document)

        forecast = plan(snapshot, choose.choice((live, None)), protects=bool(seed % 2))

        assert json.dumps([forecast.known_by_node, forecast.applications.model_dump(mode="json")])
        assert forecast.applications.leaders


def test_an_annotation_that_is_not_utf8_makes_only_that_object_unknown():
    objects = patroni()
    kind, name, config = objects[0]
    objects[0] = kind, name, as_protobuf(kind, config).replace(b"[]", b"\xff]")

    leaders = plan([*objects, cloudnative_pg()[0]], None, protects=True).applications.leaders

    assert [(leader.system, leader.state) for leader in leaders] == [
        ("CloudNativePG", "changed"),
        ("Patroni", "unknown"),
    ]


def test_an_error_in_one_forecast_leaves_the_others(monkeypatch):
    def fail(*_):
        yield int("x")

    monkeypatch.setattr("orchestrator.core.applications.forecast.job_harms", fail)

    forecast = plan([volume("disk", "gone")], None, protects=False)

    assert any(line.startswith("cannot protect Jobs") for line in forecast.applications.unknown)
    assert [write.kind for write in forecast.writes] == ["retain-volume"]


def fail_on(monkeypatch, function, name):
    path = f"orchestrator.core.applications.{function}"
    original = resolve_name(path)
    monkeypatch.setattr(path, lambda *arguments: int("x") if name in arguments else original(*arguments))


@pytest.mark.parametrize("protects", [False, True])
def test_an_error_costs_only_its_own_pv(monkeypatch, protects):
    fail_on(monkeypatch, "volumes._stored_volume_harms", "a")

    forecast = plan([volume(name, "gone") for name in "abc"], None, protects)

    assert [write.name for write in forecast.writes] == ["b", "c"]
    assert forecast.applications.unknown[-1].startswith("cannot protect PV a,")
    assert forecast.errors[0].__traceback__


@pytest.mark.parametrize("function", ["parking._Chooser.consider", "pod_groups.PodGroups._still_exists"])
def test_after_an_error_a_pods_replacement_is_stopped_and_other_pods_are_parked(monkeypatch, function):
    fail_on(monkeypatch, function, "shop/db-0")
    pods = [NEW_DB, running("queue-0", "newer", has_identity=True)]
    given = forecast_input([*DB, pod("queue-0", "StatefulSet queue")], pods=pods, can_park=True, hosts_by_node=HOSTS)

    parking = forecast_applications(given).parking

    assert [parked.name for parked in parking.pods] == ["shop/queue-0"]
    assert parking.stopping == {"host-1": ("new",)}

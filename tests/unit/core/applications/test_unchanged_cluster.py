"""If nothing has changed since the backup, a plain restore changes no object, whatever defects the cluster has.

Without etcd, two defects look like a change: a PV whose deletion is stuck, and an attached disk that is not mounted.
"""

from dataclasses import replace
from random import Random

import pytest

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.leaders.protection import LeaderPlanner, check_leaders
from tests.unit.core.applications.cloud import Cloud, attachment_name, live_through, status_name
from tests.unit.core.applications.databases import INSTANCES, cloudnative_pg, evidence, patroni
from tests.unit.core.applications.objects import (
    DELETING,
    all_writes,
    evidence_of,
    forecast_input,
    protected,
    pvc,
    running,
    stored,
    volume,
    workload,
)

STUCK_VOLUMES = (
    [volume("stuck", "gone")],
    [volume("stuck", "leaving"), pvc("leaving", **DELETING)],
    [volume("stuck", "orphan"), pvc("orphan", owner="StatefulSet gone")],
    [volume("released", "gone", "Retain"), volume("free")],
)
MEMBERS = ("replica@2", "replica@1", "detached@1", "detached@7", "stopped-primary@1", "stopped-primary@7")


def broken_database(random):
    objects = random.choice((cloudnative_pg, patroni))(timeline=2)
    servers = [random.choice(("primary@2", "primary@2", "stopped-primary@2")), *random.choices(MEMBERS, k=2)]
    pods = [content for kind, _, content in objects if kind == "Pod"]
    for content, server in zip(pods, servers, strict=True):
        if server not in ("primary@2", "replica@2") or random.random() < 0.2:
            content["status"] = {}
    return [*objects, *map(pvc, INSTANCES)], " ".join(servers)


def broken_service(random):
    """A pod that does not run still records an address, which a running pod may have."""
    objects = []
    on_host = []
    endpoints = []
    for number in range(4):
        name = f"web-{number}"
        state = random.choice(("ready", "unready", "crashing", "never started", "unscheduled"))
        is_running = state in ("ready", "unready")
        address = f"192.0.2.{number if is_running else random.randrange(4)}"
        status = {"podIPs": [{"ip": address}], "conditions": [{"type": "Ready", "status": str(state == "ready")}]}
        spec = {} if state == "unscheduled" else {"nodeName": "w1"}
        owner = random.choice(("StatefulSet web", "ReplicaSet web", ""))
        objects.append(stored("Pod", f"shop/{name}", spec, status, owner=owner, **random.choice(({}, DELETING))))
        target = {"kind": "Pod", "name": name, "uid": f"shop/{name}"}
        endpoints.append({"targetRef": target, "addresses": [address], "conditions": {"ready": state == "ready"}})
        if is_running:
            on_host.append(running(name, addresses=(address,)))
        elif state == "crashing":
            on_host.append(replace(running(name), containers=()))
    document = {"metadata": {"labels": {"kubernetes.io/service-name": "web"}}, "endpoints": endpoints}
    return [*objects, ("EndpointSlice", "shop/web", document)], on_host


def unchanged_cluster(random, is_readable):
    cloud = Cloud()
    live_through(cloud, random, 6)
    cloud.nodes = sorted({*cloud.nodes, "w1"})
    cloud.reboot(random.choice(cloud.nodes))
    cloud.back_up()
    database, servers = broken_database(random)
    service, on_host = broken_service(random)
    cloud.snapshot += [*database, *service, *random.choice(STUCK_VOLUMES)]
    live = cloud.snapshot if is_readable else None
    given = replace(cloud.forecast_input(is_readable=False), evidence=evidence_of(live))
    given.pods_by_node["w1"] += [*on_host, *map(running, INSTANCES)]
    found = evidence(given.snapshot, servers, live, is_readable)
    for uid, server in found.servers.items():
        found.servers[uid] = replace(server, system_id="7" if server.timeline == 2 else random.choice("78"))
    return cloud, given, found


@pytest.mark.parametrize("is_readable", [True, False])
def test_the_copy_of_an_unchanged_cluster_changes_no_object(is_readable):
    for seed in range(50):
        cloud, given, found = unchanged_cluster(Random(seed), is_readable)
        given = protected(given)
        planner = LeaderPlanner(given.snapshot, found, given.scope)

        forecast = planner.add_to(forecast_applications(given))

        writes = list(all_writes(forecast))
        (leader,) = forecast.applications.leaders
        if leader.state == "changed":
            # A leftover volume has a higher timeline. Only etcd and a running primary together rule out a failover.
            has_primary = any(server.role == "primary" for server in found.servers.values())
            assert not (is_readable and has_primary), seed
            continue
        if not is_readable:
            doubtful = {"stuck"}
            for use in cloud.attached:
                if not use.is_mounted:
                    doubtful |= {attachment_name(use.disk, use.node), status_name(use.disk)}
            writes = [write for write in writes if doubtful.isdisjoint((write.name, write.argument))]
        assert not writes, seed
        assert not forecast.errors, seed
        assert not list(check_leaders(forecast.applications.leaders)), seed


@pytest.mark.parametrize(
    ("replicas", "doubt"),
    [(0, {}), (1, {"live_note": "no quorum"}), (1, {"may_be_restored": True}), (1, {"changed_resources": ["roles"]})],
)
def test_an_unchanged_pv_is_retained_if_anything_else_may_have_changed(replicas, doubt):
    snapshot = [volume("stuck", "gone"), workload("Deployment", "provisioner")]
    live = [volume("stuck", "gone"), workload("Deployment", "provisioner", replicas)]

    forecast = forecast_applications(forecast_input(snapshot, live, may_edit=True, **doubt))

    assert [write.kind for write in forecast.writes] == ["retain-volume"]

"""Two workers, and workloads whose pods move between them."""

import json

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.writes import new_values
from tests.unit.core.applications.objects import (
    all_writes,
    input_of,
    pod,
    protected,
    running,
    stored,
    workload,
)

READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
HOSTS = {"w1": "host-1", "w2": "host-2"}
NODES = [stored("Node", name) for name in HOSTS]
CLAIMED = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
DB = [*NODES, workload("StatefulSet", "db"), pod("db-0", "StatefulSet db")]
NEW_DB = running("db-0", "new", has_identity=True, grace_s=90)


def with_fields(stored_object, part, **fields):
    kind, name, content = stored_object
    return kind, name, {**content, part: {**content[part], **fields}}


def deployment(name, strategy="RollingUpdate", replicas=1, **pod_spec):
    controller = with_fields(workload("Deployment", name, replicas), "spec", strategy={"type": strategy})
    replica_set = stored("ReplicaSet", f"shop/{name}-bbbbbb", owner=f"Deployment {name}")
    return [*NODES, controller, replica_set, pod(f"{name}-bbbbbb-bbbbb", f"ReplicaSet {name}-bbbbbb", **pod_spec)]


def successor_on(node):
    return [*DB[:-1], with_fields(pod("db-0", "StatefulSet db", node=node), "metadata", uid="new")]


def restore(snapshot, live, *, protects=False, **fields):
    given = input_of(snapshot, live, **{"may_edit": True, "can_park": True, **fields})
    forecast = forecast_applications(protected(given, protects))
    assert not forecast.errors
    writes = all_writes(forecast)
    return forecast, given.snapshot.with_changes(new_values(writes, given.snapshot, given.live))


def read(objects, kind, name):
    return json.loads(objects.value(kind, name))

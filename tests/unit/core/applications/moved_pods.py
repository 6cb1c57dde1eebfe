"""Two workers, and workloads whose pods move between them."""

from tests.unit.core.applications.objects import pod, running, stored, workload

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

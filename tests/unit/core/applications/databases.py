"""The objects of the systems that record their leader in etcd."""

import json

from orchestrator.core.hosts.postgres import PostgresServer, ServerRole
from orchestrator.core.leaders.evidence import LeaderEvidence, instance_pods
from orchestrator.core.leaders.table import find_leaders
from tests.unit.core.applications.objects import running, store, stored, volume

INSTANCES = ("db-1", "db-2", "db-3")
LABELS = {"application": "patroni", "cluster-name": "db"}


def instance(name, owner, **metadata):
    spec = {"nodeName": "w1", "volumes": [{"persistentVolumeClaim": {"claimName": name}}]}
    status = {"conditions": [{"type": "Ready", "status": "True"}]}
    return [stored("Pod", f"shop/{name}", spec, status, owner=owner, **metadata), volume(f"pv-{name}", name)]


def cloudnative_pg(primary="db-1", timeline=1, instances=INSTANCES):
    status = {"currentPrimary": primary, "targetPrimary": primary, "timelineID": timeline, "instanceNames": instances}
    objects = [
        stored("PostgresCluster", "shop/db", {"instances": len(instances)}, status),
        stored("Lease", "shop/db", {"holderIdentity": primary}),
    ]
    for name in instances:
        objects += instance(name, "Cluster.postgresql.cnpg.io db", labels={"app": "db"})
    return objects


def patroni(primary="db-1", timeline=1, instances=INSTANCES, **settings):
    standby = {"sync_standby": instances[-1]} if instances[1:] else {}
    history = json.dumps([[ended, 500, "no recovery target specified"] for ended in range(1, timeline)])
    objects = [
        stored(
            "ConfigMap",
            "shop/db-config",
            labels=LABELS,
            annotations={"initialize": "7", "history": history, "config": json.dumps(settings)},
        ),
        stored("ConfigMap", "shop/db-leader", annotations={"leader": primary, "ttl": "30"}),
        stored("ConfigMap", "shop/db-sync", annotations={"leader": primary, **standby}),
    ]
    for name in instances:
        objects += instance(name, "StatefulSet db", labels=LABELS, annotations={"status": "{}"})
    return objects


def evidence(snapshot, servers="", live=None, is_current=True, pods=None):
    """``servers`` has a word for each instance: ROLE@TIMELINE, or `-` if no host runs it."""
    found = {}
    for number, word in enumerate(servers.split(), 1):
        role, _, timeline = word.partition("@")
        if timeline:
            found[f"shop/db-{number}"] = PostgresServer(ServerRole(role), int(timeline))
    pods = pods or [running(uid.removeprefix("shop/")) for uid in found]
    by_leader = instance_pods(find_leaders(snapshot), {"w1": pods}, snapshot.names("Pod"))
    return LeaderEvidence(live and store(live), is_current, by_leader, found)


def mariadb(index):
    return stored("MariaDB", "shop/db", {"replication": {"enabled": True}}, {"currentPrimaryPodIndex": index})


def longhorn(failures):
    return stored("LonghornReplica", "shop/r", {"healthyAt": "2030", "failedAt": "2031" * failures})


def rook(number):
    return "ConfigMap", "shop/rook-ceph-mon-endpoints", {"data": {"data": f"a=mon-{number}:6789"}}


def kubevirt(number):
    return stored("VirtualMachineInstance", "shop/vm", status={"nodeName": f"w{number}"})

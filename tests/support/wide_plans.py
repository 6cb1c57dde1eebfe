"""The plan of a large cluster, with long names and random UIDs and host keys, which compress as badly as real ones."""

import base64
import random
import uuid
from dataclasses import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import HostPod, PodListing
from orchestrator.core.inventory.declared import Restart, Volumes, VolumesHook
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.applications import Applications, ReadyWorkload
from orchestrator.core.model.parking import ParkedPod, Parking, ReplacementPod
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.pods import complete_parking
from orchestrator.etcd.details import Bump
from orchestrator.kubernetes.volumes import Volume
from tests.support import builders

PODS_PER_WORKER = 30
NEWER_PER_WORKER = 3
PARKED_PODS = 40
BUMP = Bump(amount=10**9, revision=10**9 + builders.REVISION, hash_kv=1)


def wide_plan(
    workers: int, volumes: int = 0, *, parks: bool = True, policy: Volumes | VolumesHook = Volumes.NONE
) -> Plan:
    """Plan a restore of five masters. There are as many Deployments as workers, and a third of them have a sidecar."""
    chance = random.Random(workers)
    inventory = builders.inventory(5, 0, restart=Restart.SERVICES, volumes=policy)
    hosts = (*inventory.hosts, *(_worker(number, chance) for number in range(workers)))
    inventory = inventory.model_copy(update={"hosts": hosts})
    facts_by_host = builders.masters(5) | {host.name: HostFacts(host.name) for host in inventory.workers}
    pod_listing = _pod_listing(inventory, volumes, chance)
    parking = None
    if parks:
        parking = complete_parking(_parking(inventory, pod_listing), inventory, facts_by_host, pod_listing)
    plan = builders.plan(inventory, facts_by_host, bump=BUMP, pods=replace(pod_listing, parking=parking))
    ready = [
        ReadyWorkload(kind="Deployment", namespace=_namespace(number), name=f"service-{number}", replicas=30)
        for number in range(workers)
    ]
    changes = {
        "parking": parking,
        "volumes": tuple(pod_listing.volumes),
        "host_keys": {host.name: _fingerprint(chance) for host in hosts},
        "applications": Applications(ready=tuple(ready), ready_before=tuple(ready)),
    }
    return plan.model_copy(update=changes)


def _worker(number: int, chance: random.Random) -> Host:
    address = f"10.{number // 200}.{chance.randrange(256)}.{number % 200}"
    node = f"ip-{address.replace('.', '-')}.eu-central-1.compute.internal"
    return Host(name=node, role=Role.WORKER, address=address, node=node, host_key=(_fingerprint(chance),))


def _fingerprint(chance: random.Random) -> str:
    return f"SHA256:{base64.b64encode(chance.randbytes(32)).decode().rstrip('=')}"


def _namespace(deployment: int) -> str:
    return f"team-{deployment % 50}"


def _pod_listing(inventory: Inventory, volume_count: int, chance: random.Random) -> PodListing:
    volumes = [
        Volume(name=f"disk-{number}", storage_class="", driver="hostPath", handle=f"/srv/disks/{number}", claim="a/b")
        for number in range(volume_count)
    ]
    deployments = len(inventory.workers)
    by_host = {}
    known_by_node = {}
    for index, worker in enumerate(inventory.workers):
        pods = [_pod(chance.randrange(deployments), chance) for _ in range(PODS_PER_WORKER)]
        if index < volume_count:
            pods[-1] = replace(pods[-1], volumes=(volumes[index].name,))
        by_host[worker.name] = pods
        known_by_node[worker.node] = [pod.uid for pod in pods[NEWER_PER_WORKER:]]
    sidecars = {f"{_namespace(number)}/service-{number}": "istio-proxy" for number in range(0, deployments, 3)}
    return PodListing(by_host, known_by_node, volumes, sidecars)


def _pod(deployment: int, chance: random.Random) -> HostPod:
    uid = str(uuid.UUID(int=chance.getrandbits(128)))
    return HostPod(uid, _namespace(deployment), f"service-{deployment}-7d9c6b5f4-{uid[-5:]}", ("c1",))


def _parking(inventory: Inventory, pod_listing: PodListing) -> Parking:
    parked = []
    for number, worker in enumerate(inventory.workers[:PARKED_PODS]):
        replacement = ReplacementPod(host=worker.name, uid=pod_listing.by_host[worker.name][0].uid)
        parked.append(
            ParkedPod(name=f"shop/db-{number}", uid=replacement.uid[::-1], node=worker.node, rivals=(replacement,))
        )
    return Parking(pods=tuple(parked), grace_s=30)

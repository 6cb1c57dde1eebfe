"""A large cluster's keys, as copies of what real Kubernetes has stored for the lab's applications.

Each team has one copy of the namespace. Names are replaced by others of the same length, so the protobuf stays valid.
"""

import re
from base64 import b64decode
from collections.abc import Mapping
from uuid import uuid4

from harness.kubernetes_objects import attachment_bytes, volume_bytes
from harness.real.applications import MASTER, WORKER, Applications
from harness.real.applications.manifests import NAMESPACE
from harness.real.cluster import RealCluster
from orchestrator.kubernetes.attachments import CsiDisk
from orchestrator.kubernetes.outlines import patch_object

Keys = dict[bytes, bytes]
TEAMS = 1000
NODES = 500
DISKS = 5000
POOL_NODES = 250
"""An autoscaler replaces this many further Nodes, which have the two StatefulSets' pods of every team."""
_WEB_COPIES = 4
_WEB_REPLICAS = 11
"""With the six other pods, a team has fifty."""
_UID = re.compile(rb"[0-9a-f]{8}(?=(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})")


def record_working_day(real: RealCluster) -> tuple[Keys, Keys]:
    """Return the cluster's keys before and after a working day."""
    apps = Applications(real, web_replicas=_WEB_REPLICAS)
    apps.deploy()
    apps.schedule_report()
    before = _read_keys(real)
    apps.work(apps.replace_database, apps.move_queue, apps.roll_out_web, apps.upgrade_wiki)
    apps.work(apps.finish_invoice, apps.wait_for_report, apps.rescue_and_bind_volumes)
    after = _read_keys(real)
    apps.remove()
    return before, after


def _read_keys(real: RealCluster) -> Keys:
    keys = {b64decode(key): b64decode(value) for key, value in real.keys("/registry/").items()}
    # Events expire after an hour, so most of a cluster's pods have none.
    return {key: value for key, value in keys.items() if not key.startswith(b"/registry/events/")}


def node_keys(original: Keys, node: int) -> Keys:
    return _copy(_select(original, f"/{WORKER}$"), {WORKER: _node_name(node)}, node)


def team_keys(original: Keys, team: int) -> Keys:
    names = {NAMESPACE: f"t{team:05}", "-disk": f"-{team:04}", WORKER: _node_name(team), MASTER: _node_name(team + 1)}
    keys = _copy(_select(original, f"/{NAMESPACE}|-disk$"), names, team)
    web = _select(original, f"/{NAMESPACE}/web")
    for number in range(1, _WEB_COPIES):
        keys |= _copy(web, names | {"web": f"w{number:02}"}, number * TEAMS + team)
    return keys


def pool_keys(original: Keys, generation: int, node: int) -> Keys:
    """Return one autoscaled Node with its pods. The generations differ in the Node, and in the pods' UIDs."""
    number = NODES + generation * POOL_NODES + node
    name = f"pool{number:04}"
    keys = _copy(_select(original, f"/{WORKER}$"), {WORKER: name}, number)
    node_key = f"/registry/minions/{name}".encode()
    cidr = f"10.{100 + generation}.{node}.0/24"
    keys[node_key] = patch_object("Node", keys[node_key], {"spec": {"podCIDR": cidr, "podCIDRs": [cidr]}})
    pods = _select(original, f"^/registry/pods/{NAMESPACE}/(db|queue)-0$")
    for team in range(node, TEAMS, POOL_NODES):
        for key, pod in team_keys(pods, team).items():
            keys[key] = patch_object("Pod", pod, {"metadata": {"uid": str(uuid4())}, "spec": {"nodeName": name}})
    return keys


def rescheduled_keys(original: Keys, team: int) -> tuple[Keys, Keys]:
    """Return ten of a team's stateless pods, and their successors on another Node."""
    pods = _select(team_keys(original, team), "^/registry/pods/.*/web-")
    old = dict(list(pods.items())[:10])
    new = {}
    for number, (key, pod) in enumerate(old.items()):
        suffix = b"bbbb%c" % b"bcdfghjklm"[number]
        patch = {"metadata": {"uid": str(uuid4())}, "spec": {"nodeName": _node_name(team + 2)}}
        new[key[:-5] + suffix] = patch_object("Pod", pod.replace(key[-5:], suffix), patch)
    return old, new


def volume_keys(disks: range) -> Keys:
    names = [f"disk-{number}" for number in disks]
    return {
        f"/registry/persistentvolumes/{name}".encode(): volume_bytes(name, "ebs", name, ("t", name)) for name in names
    }


def attachment_keys(disks: range, offset: int = 0) -> Keys:
    keys = {}
    for number in disks:
        disk = CsiDisk("ebs", f"disk-{number}")
        node = _node_name(number + offset)
        name = disk.attachment_name(node)
        keys[f"/registry/volumeattachments/{name}".encode()] = attachment_bytes(name, disk.driver, disk.handle, node)
    return keys


def _node_name(number: int) -> str:
    return f"node-{number % NODES:03}"


def _select(keys: Keys, pattern: str) -> Keys:
    search = re.compile(pattern.encode()).search
    return {key: value for key, value in keys.items() if search(key)}


def _copy(keys: Keys, names: Mapping[str, str], number: int) -> Keys:
    """Replace the names, and begin each UID with the number, also where it refers to an owner or a claim."""

    def rename(data: bytes) -> bytes:
        for old, new in names.items():
            data = data.replace(old.encode(), new.encode())
        return _UID.sub(b"%08x" % number, data)

    return {rename(key): rename(value) for key, value in keys.items()}

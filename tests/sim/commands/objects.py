"""Stand-ins for etcd's keys and for the API server, on top of the simulator's members. No controller runs."""

import json
from base64 import b64decode, b64encode
from hashlib import sha256

from harness.wal import BASE_INDEX, base_buckets, committed, encode_segments, numbered, segment_name, snapshot_bytes
from orchestrator.etcd.details import predict_bump
from orchestrator.etcd.history import KeyVersion, decode_version, revision_key
from orchestrator.etcd.snapshot import read_snapshot
from orchestrator.kubernetes.parked_pods import SCHEDULER
from tests.sim.cluster import CLUSTER_ID
from tests.sim.commands.shop import key_of, ready_status, unix_time
from tests.sim.history import RESTORED, MemberHistory
from tests.sim.host import VOLUME
from tests.sim.probes import http_response
from tests.support.facts_text import facts_text

(WAL_SEGMENT,) = encode_segments(committed(numbered([b""], BASE_INDEX)))
"""Every database has applied its whole WAL, so a salvage needs no real etcd."""
DATABASE_BYTES = 217 << 20
"""The size that the hosts list for every database."""
_RECORDS = {
    "replaced": "request",
    "node-names": "node_names",
    "attachments": "attachments",
    "nodes": "nodes",
    "csi-nodes": "csi_nodes",
    "volumes": "volumes",
    "jobs": "jobs",
    "job-names": "job_names",
    "cron-jobs": "cron_jobs",
}
_LISTED = {
    "pods": "Pod",
    "jobs": "Job",
    "statefulsets": "StatefulSet",
    "clusters": "PostgresCluster",
    "volumeattachments": "VolumeAttachment",
}


class Objects(dict):
    """The versions of etcd's live keys."""

    def read(self, kind, name):
        version = self.get(key_of(kind, name))
        return json.loads(version.value) if version else None

    def read_all(self, kind):
        return [json.loads(version.value) for key, version in self.items() if key.startswith(key_of(kind, ""))]

    @property
    def database(self):
        return self.read("PostgresCluster", "shop/db")

    @property
    def primary(self):
        return self.database["status"]["currentPrimary"]

    @property
    def attached_nodes(self):
        return [attachment["spec"]["nodeName"] for attachment in self.read_all("VolumeAttachment")]


class ObjectStore:
    """A member's write `objects N` selects one of ``states``, so the objects follow its data through every rename.

    ``received`` has the objects of the last file that a master has restored.
    """

    def __init__(self, world):
        self.world = world
        self.states = [Objects()]
        self.received = None
        self._has_controllers = False

    def objects_of(self, history):
        return self.states[int(history.latest_value("objects") or 0)]

    @property
    def live(self):
        return self.objects_of(self.world.quorum()[0].etcd)

    def _add(self, objects):
        self.states.append(objects)
        return f"objects {len(self.states) - 1}"

    def write(self, values):
        members = self.world.quorum()
        history = max((host.etcd for host in members), key=lambda history: history.revision)
        objects = Objects(self.objects_of(history))
        revision = history.revision + 1
        for key, value in values.items():
            old = objects.pop(key, KeyVersion(key, revision))
            if value is not None and _uid(value) != _uid(old.value):  # it was deleted and created
                old = KeyVersion(key, revision)
            if value is not None:
                objects[key] = old._replace(mod_revision=revision, version=old.version + 1, value=value)
        history = history.write(self._add(objects))
        for host in members:
            host.set_etcd(history)

    def snapshot_of(self, history):
        versions = sorted(self.objects_of(history).values(), key=lambda version: version.mod_revision)
        keys = [(revision_key(each.mod_revision, number), each.encode()) for number, each in enumerate(versions)]
        members = [
            (b"%d" % (index + 1), b'{"name":"etcd%d","peerURLs":["https://etcd%d.kublr.local:2380"]}' % (index, index))
            for index in range(len(self.world.masters))
        ]
        body = snapshot_bytes(base_buckets(key=keys, members=members, cluster=[(b"clusterVersion", b"3.5.0")]))
        return body + sha256(body).digest()

    def restore(self, file, amount=0):
        """Return the data that etcd makes of a real snapshot. Its HashKV is the product's own prediction."""
        self._has_controllers = False
        parsed = read_snapshot(memoryview(file))
        versions = [decode_version(parsed.keys.entry(ordinal)) for ordinal in parsed.keys.live_ordinals()]
        self.received = Objects((version.key, version) for version in versions if version.key)
        state = predict_bump(parsed.keys, amount) if amount else parsed.facts
        compacted = state.revision if amount else parsed.facts.compacted_revision
        writes = (f"hash {state.hash_kv}", self._add(self.received))
        return MemberHistory(CLUSTER_ID, RESTORED, writes, compacted, state.revision - len(writes))

    # --- the output of the host scripts -----------------------------------------------------------------

    def _range(self, host, is_wanted):
        versions = sorted(filter(is_wanted, self.objects_of(host.etcd).values()))
        pairs = [each._asdict() | {"key": _encode(each.key), "value": _encode(each.value)} for each in versions]
        return {"header": {"revision": host.etcd.revision}, "kvs": pairs, "count": len(pairs)}

    def list_keys(self, host, call):
        if not host.etcd:
            return ""
        return http_response(self._range(host, lambda version: version.key >= b64decode(call["first"])))

    def list_nodes(self, host, call):
        if not host.etcd:
            return ""
        return http_response(
            self._range(host, lambda each: b64decode(call["first"]) <= each.key < b64decode(call["end"]))
        )

    def read_values(self, host, call):
        if not host.etcd:
            return ""
        found = self._range(host, lambda version: _encode(version.key) in call.args)
        return http_response({"responses": [{"response_range": found}]})

    def record_changes(self, host, call):
        for file, name in _RECORDS.items():
            if host.etcd and call[name]:
                host.disk.write(
                    f"{call.run_dir}/{file}", http_response(self._read_directory(host, json.loads(call[name])))
                )
        if host.etcd and call["written"]:
            ranges = [
                self._read_directory(host, read["request_range"]) for read in json.loads(call["written"])["success"]
            ]
            responses = [{"response_range": found} for found in ranges]
            host.disk.write(f"{call.run_dir}/written", http_response({"responses": responses}))
        return ""

    def _read_directory(self, host, request):
        directory = b64decode(request["key"])
        oldest = request.get("min_create_revision", 0)
        written = request.get("min_mod_revision", 0)

        def is_wanted(each):
            return each.key.startswith(directory) and each.create_revision >= oldest and each.mod_revision >= written

        return self._range(host, is_wanted)

    def elect_controllers(self, host, call):
        self._has_controllers = True
        return "yes"

    def transact(self, host, call):
        assert not self._has_controllers, "the controller-manager has already read the attachments"
        for transaction in host.disk.read(call["path"]).splitlines():
            requests = [request for operation in json.loads(transaction)["success"] for request in operation.values()]
            self.write({b64decode(request["key"]): b64decode(request.get("value", "")) or None for request in requests})
        return ""

    def list_objects(self, host, call):
        kind = _LISTED.get(call["page"].partition("?")[0].rpartition("/")[2])
        items = self.live.read_all(kind) if kind else []
        if kind == "PostgresCluster":  # its operator is always content
            items[0]["status"] |= ready_status(unix_time())
        return f"{unix_time()}\n{json.dumps({'items': items, 'metadata': {}})}"

    def patch_database(self, host, call):
        request, body = call["requests"].splitlines()
        assert request.startswith("PATCH")
        assert request.endswith("/namespaces/shop/clusters/db")
        database = self.live.database
        database["spec"] |= json.loads(body)["spec"]
        self.write({key_of("PostgresCluster", "shop/db"): json.dumps(database).encode()})
        return facts_text({"readyz": "ok", "answers": "{}200\n"})

    def list_or_bind_parked(self, host, call):
        if not self.world.api_ready(host):
            return ""
        lines = [self._bind(*item.split("/")[:4]) for item in call.args]
        if not call.args:
            lines = [pod["metadata"]["uid"] for pod in self.live.read_all("Pod") if is_parked(pod)]
        return "\n".join((*lines, "end"))

    def _bind(self, namespace, name, uid, node):
        pod = self.live.read("Pod", f"{namespace}/{name}")
        pod["spec"]["nodeName"] = node
        pod["status"] = ready_status(unix_time())
        self.write({key_of("Pod", f"{namespace}/{name}"): json.dumps(pod).encode()})
        return f"{uid} 201"


def is_parked(pod):
    return pod["spec"].get("schedulerName") == SCHEDULER and not pod["spec"].get("nodeName")


def list_remains(host, call):
    files = host.disk.files_under(VOLUME)
    facts = {"databases": "".join(f"1000 {DATABASE_BYTES} {path}\n" for path in files if path.endswith("/snap/db"))}
    directories = [path.removesuffix("/0.wal") for path in files if path.endswith("/0.wal")]
    for number, directory in enumerate(directories):
        kind = "KEPT" if ".kr-" in directory else "LIVE"
        facts[f"wal_directory_{number}"] = f"{kind} 1000 {directory}"
        facts[f"wal_files_{number}"] = segment_name()
        facts[f"wal_head_{number}"] = facts[f"wal_tail_{number}"] = _encode(WAL_SEGMENT)
    return facts_text(facts)


def _uid(value):
    return json.loads(value)["metadata"].get("uid") if value.startswith(b"{") else None


def _encode(data):
    return b64encode(data).decode()

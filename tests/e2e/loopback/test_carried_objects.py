"""A real API server must read whatever a restore writes: with each cipher, and whichever bit has flipped."""

import json
import ssl
import time
from base64 import b64encode
from http import HTTPStatus
from http.client import HTTPConnection, HTTPSConnection

import pytest

from harness import snapshots
from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane
from orchestrator.adapters.objects.at_rest import parse_keys
from orchestrator.adapters.objects.kubernetes_schema import verify_whole
from orchestrator.adapters.replay.files import write_parts
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.live_evidence import LiveEvidence
from orchestrator.core.applications.scope import CopyScope
from orchestrator.core.applications.writes import new_values
from orchestrator.core.hosts.encryption import shared_keys
from orchestrator.core.model.copy_edits import ordered_writes
from orchestrator.core.model.replay import CONFIRMED_TRANSACTION
from orchestrator.etcd.amend import amend
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import index_outlines
from orchestrator.kubernetes.outlines import KINDS
from tests.support.encryption import CIPHERS, OLD_KEY, configuration, rule

pytestmark = pytest.mark.full

VOLUME = "PersistentVolume"
SIZE = {"storage": "1Gi"}
MODES = {"accessModes": ["ReadWriteOnce"]}


def create(plane, api_version, kind, name, **fields):
    value = {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}
    plane.kubectl("create", "-f-", stdin=json.dumps(value))


def get(plane, *words):
    return json.loads(plane.kubectl("get", *words, "--output=json"))


def start_job(plane, name):
    pod = {"nodeName": "old", "restartPolicy": "Never", "containers": [{"name": "app", "image": "app:1"}]}
    create(plane, "batch/v1", "Job", name, spec={"template": {"spec": pod}})
    plane.kubectl("wait", "--for=jsonpath={.status.active}=1", f"job/{name}", "--timeout=120s")


def bind_volume(plane, name):
    source = {"csi": {"driver": "disks.example.com", "volumeHandle": name}, "persistentVolumeReclaimPolicy": "Delete"}
    create(plane, "v1", VOLUME, name, spec={**MODES, "capacity": SIZE, **source})
    create(plane, "v1", "PersistentVolumeClaim", name, spec={**MODES, "resources": {"requests": SIZE}})
    plane.kubectl("wait", "--for=jsonpath={.status.phase}=Bound", f"pvc/{name}")


def read_outlines(snapshot, keys):
    def encrypt(plaintext, etcd_key, old_value):
        return keys.encrypt(plaintext, etcd_key, old_value, shared_keys([keys.rules], "pods"))

    store = index_outlines(snapshot.keys, b"/registry/")
    store.decrypt = keys.decrypt
    store.encrypt = encrypt
    store.verify = verify_whole
    return store


@pytest.mark.parametrize("cipher", CIPHERS)
def test_the_controllers_start_on_a_copy_whose_edits_are_encrypted(tmp_path_factory, cipher):
    folder = tmp_path_factory.mktemp("before")
    everything = rule(OLD_KEY, provider=cipher, resource="*.*")
    del everything["providers"][-1]  # without `identity`, a plaintext is unreadable
    path = folder / "encryption.yml"
    path.write_text(configuration(everything))
    with ControlPlane(folder, build_kubernetes(Versions()), f"--encryption-provider-config={path}") as plane:
        create(plane, "v1", "Node", "old")
        start_job(plane, "pay")
        backup = open_snapshot(plane.snapshot(folder / "backup.db"))
        (pod,) = plane.kubectl("get", "pods", "--output=name").split()
        plane.kubectl("patch", pod, "--subresource=status", "--patch", '{"status":{"phase":"Succeeded"}}')
        plane.kubectl("wait", "--for=condition=Complete", "job/pay")
        create(plane, "v1", "Node", "new")
        bind_volume(plane, "newer")
        bind_volume(plane, "damaged")
        current = open_snapshot(plane.snapshot(folder / "today.db"))
    keys = parse_keys(path.read_bytes(), str(path))
    snapshot = read_outlines(backup, keys)
    live = read_outlines(current, keys)
    flipped = live.plain_value(VOLUME, "damaged").replace(b"1Gi", b"1Gh")
    live.put(VOLUME, "damaged", live.encrypt(flipped, live.etcd_key(VOLUME, "damaged"), b""))
    scope = CopyScope(corrections=True, protections=True)
    forecast = forecast_applications(ForecastInput(snapshot, time.time(), LiveEvidence().current(live), scope=scope))
    values = new_values(ordered_writes(forecast.placement, forecast.writes, None), snapshot, live)
    write_parts(folder / "copy.db", amend(backup, values, 0).file_parts(CONFIRMED_TRANSACTION))

    plane = ControlPlane(tmp_path_factory.mktemp("after"), plane.programs, f"--encryption-provider-config={path}")
    snapshots.restore(folder / "copy.db", snapshots.members("default")[0], plane.folder / "etcd", "token")
    with plane:
        start_job(plane, "sign-of-life")

        assert get(plane, "job/pay")["status"]["succeeded"] == 1
        assert get(plane, "pods", "--selector=job-name=pay")["items"] == []
        assert plane.kubectl("get", "nodes", "--output=name").split() == ["node/new", "node/old"]
        (kept,) = get(plane, "persistentvolumes")["items"]
        assert kept["spec"]["claimRef"]["name"] == "newer"
        assert kept["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
    assert any(gap.startswith("PV damaged: the live object is damaged") for gap in forecast.gaps)


def is_accepted(value):
    try:
        verify_whole(VOLUME, "disk", value)
    except ObjectError:
        return False
    return True


def assert_all_pass(store):
    for kind in (*KINDS.values(), "EndpointSlice"):
        for name in store.names(kind):
            verify_whole(kind, name, store.value(kind, name))


def test_no_flipped_bit_passes_that_the_api_server_rejects(tmp_path):
    with ControlPlane(tmp_path, build_kubernetes(Versions()), "--watch-cache=false") as plane:
        bind_volume(plane, "disk")
        plane.create_shop()
        create(plane, "v1", "Node", "old", status={"capacity": {"cpu": "100m", "memory": "1e3"}})
        start_job(plane, "pay")
        stored = index_outlines(open_snapshot(plane.snapshot(tmp_path / "backup.db")).keys, b"/registry/")
        value = stored.value(VOLUME, "disk")
        assert is_accepted(value)
        assert_all_pass(stored)
        plane.stop_controllers()  # they would repair or delete the PV
        tls = ssl.create_default_context(cafile=tmp_path / "pki/ca.crt")
        tls.load_cert_chain(tmp_path / "pki/admin.crt", tmp_path / "pki/admin.key")
        api = HTTPSConnection("127.0.0.1", plane.port, context=tls)
        etcd = HTTPConnection("127.0.0.1", plane.etcd_port)
        key = b64encode(stored.etcd_key(VOLUME, "disk")).decode()

        def is_served(candidate):
            etcd.request("POST", "/v3/kv/put", json.dumps({"key": key, "value": b64encode(candidate).decode()}))
            assert b"header" in etcd.getresponse().read()
            api.request("GET", "/api/v1/persistentvolumes?fieldSelector=metadata.name%3Ddisk")
            response = api.getresponse()
            response.read()
            return response.status == HTTPStatus.OK

        assert not is_served(value.replace(b"1Gi", b"1Gh"))
        missed = []
        for position in range(len(value)):
            for bit in range(8):
                flipped = value[:position] + bytes([value[position] ^ 1 << bit]) + value[position + 1 :]
                if is_accepted(flipped) and not is_served(flipped):
                    missed.append((position, bit, value[max(position - 8, 0) : position + 8]))
        api.close()
        etcd.close()
    assert missed == []

"""All masters are destroyed, and the uploaded copy alone rebuilds them on machines with other names and addresses."""

import json
import os
import shlex
import shutil
import time
from base64 import b64decode
from dataclasses import replace
from pathlib import Path

import yaml

from harness.commands import each, run
from harness.lab.hosts import Host
from harness.laptop import FinishedCommand, Laptop
from harness.real import balancer
from harness.real.applications import WORKER, Applications, manifests
from harness.real.applications.logs import Logs
from harness.real.cluster import RealCluster
from harness.real.hosts import log_progress
from harness.real.kubeadm import point_endpoint
from harness.real.scene import Scene
from tests.e2e.real import edits
from tests.e2e.real.reinstall import (
    assert_all_masters_vote,
    boot_empty,
    destroy,
    reinstall,
    trust_host_key,
    wipe,
    with_masters,
)
from tests.support.age_keys import make_age_key

NEW_MASTERS = (Host("alder", 31), Host("birch", 32), Host("cedar", 33))
OFF_SITE = "/srv/off-site"
SHORT_VALIDITY_S = 120
"""Long enough for the scheduled jobs to run once."""
WEBHOOK = {
    "name": "nodes.policy.example.com",
    "clientConfig": {"service": {"namespace": "default", "name": "policy"}},
    "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["nodes"]}],
    "failurePolicy": "Fail",
    "sideEffects": "None",
    "admissionReviewVersions": ["v1"],
}
"""The lab has no kube-proxy, so no API server ever reaches this Service."""


def test_the_uploaded_copy_rebuilds_the_masters_on_other_machines(scene: Scene, laptop: Laptop, tmp_path: Path) -> None:
    first = scene.real
    identity, recipient = make_age_key(tmp_path / "key.txt")
    copy = tmp_path / "copy"
    source = ("--snapshot", f"{copy}/", "--identity", identity)
    try:
        edit_masters(first)
        start_application(first)
        webhooks = add_webhook(first)
        schedule_and_upload(scene, laptop, recipient, copy)
        for command in (("backup", "status"), ("rehearse", *source, "--on", "master-3")):
            foreseen = laptop.json(*command, "-i", first.inventory)["rebuild"]
            assert foreseen["is_possible"], foreseen
            assert not foreseen["same_addresses_only"]

        scene = rebuild_elsewhere(scene, laptop, source, tmp_path)
        assert_serves_as_before(scene)
        assert_balances(scene.real)
        assert recipient in json.loads(laptop.run("check", "-i", scene.real.inventory, "--json").out)["next"]
        assert scene.real.objects("validatingwebhookconfigurations")["/policy"]["webhooks"] == webhooks
        first.wait(lambda: not mentions_of(first, scene.real), "end of the old masters in all objects", within_s=120)

        roll_back_and_follow_the_advice(scene, laptop)
        assert_serves_as_before(scene)
        scene.real.kubectl("delete", "validatingwebhookconfiguration", "policy")
        replace_last_master(scene, laptop)

        shutil.rmtree(copy)
        back_up_with_short_certificates(scene, laptop, recipient, copy)
        scene = rebuild_one_master(scene, laptop, source)
        assert_serves_as_before(scene)
        assert_balances(scene.real)
        assert_no_restart_without_api(scene, laptop)
        assert_application_never_stopped(scene.real)
    finally:
        first.down()


def rebuild_elsewhere(scene: Scene, laptop: Laptop, source: tuple[str | Path, ...], homes: Path) -> Scene:
    old = scene.real
    scene = replace(scene, real=boot_new_machines(old, NEW_MASTERS))
    rebuild = ("restore", *scene.confirmed, *source, "--with-secrets")
    assert_refused(laptop, rebuild, f"still responds at https://cp.lab:{balancer.PORT}")
    each(old.hosts.masters, lambda host: destroy(old, host))
    assert_refused(laptop, rebuild, "make cp.lab resolve to")
    point_endpoint(scene.real.machines, WORKER, NEW_MASTERS[0].name)
    started_s = time.monotonic()
    scene.abandon_in("commit", Laptop(homes / "first", None), *rebuild)
    resumed = Laptop(homes / "second", None).run("resume", *scene.confirmed)
    log_progress(f"rebuild: {time.monotonic() - started_s:.0f} s")
    assert_only_the_webhook_waits(resumed)
    return scene


def roll_back_and_follow_the_advice(scene: Scene, laptop: Laptop) -> None:
    """The rollback leaves the cluster without masters, so nothing could start a pod that its advice stopped."""
    real = scene.real
    undone = laptop.run("rollback", *scene.confirmed, "--override", "old-quorum")
    assert undone.code == 0, undone
    assert not any(real.ready(host.name) for host in real.hosts.servers)
    assert_refused(laptop, ("restart-workers", *scene.confirmed, "--restart", "pods"), "if the machine is empty")
    advice = shlex.split((undone.err + undone.out).rpartition("next: ")[2].splitlines()[0])
    assert_only_the_webhook_waits(laptop.run(*advice[1:], "--confirm", real.machines.name))


def assert_only_the_webhook_waits(ended: FinishedCommand) -> None:
    assert ended.code == 21, ended
    assert ended.error.endswith(f"you must still fix webhook {WEBHOOK['name']}"), ended


def back_up_with_short_certificates(scene: Scene, laptop: Laptop, recipient: str, copy: Path) -> None:
    """Return once the certificates in the copy have expired, and their masters are gone."""
    real = scene.real
    each(real.hosts.masters, lambda host: edits.shorten_certificates(real, host.name, SHORT_VALIDITY_S))
    expiry_s = time.monotonic() + SHORT_VALIDITY_S
    schedule_and_upload(scene, laptop, recipient, copy)
    each(real.hosts.masters[1:], lambda host: destroy(real, host))
    wipe(real, real.hosts.masters[0])
    time.sleep(max(0.0, expiry_s - time.monotonic()))


def rebuild_one_master(scene: Scene, laptop: Laptop, source: tuple[str | Path, ...]) -> Scene:
    """The machine has an old name and address, so only their expiry makes kubeadm issue its certificates."""
    scene = replace(scene, real=with_masters(scene.real, NEW_MASTERS[:1]))
    ended = laptop.run("restore", *scene.confirmed, *source, "--with-secrets")
    assert ended.code == 0, ended
    assert "kubeadm will issue new certificates for alder" in " ".join((ended.err + ended.out).split())
    assert scene.real.objects("nodes").keys() == {"/alder", f"/{WORKER}"}
    return scene


def assert_no_restart_without_api(scene: Scene, laptop: Laptop) -> None:
    """The worker still reaches haproxy, but no API server behind it."""
    real = scene.real
    (master,) = real.hosts.masters
    real.machines.shell(master.name, "systemctl stop kubelet && pkill -KILL --exact kube-apiserver")
    assert_refused(laptop, ("restart-workers", *scene.confirmed, "--restart", "pods"), "worker-api: ")
    real.machines.exec(master.name, ["systemctl", "start", "kubelet"])
    real.wait_healthy()


def add_webhook(real: RealCluster) -> object:
    """Return the webhooks as the API server has stored them."""
    configuration = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "policy"},
        "webhooks": [WEBHOOK],
    }
    created = real.kubectl("create", "--filename=-", "--output=json", stdin=json.dumps(configuration).encode())
    return json.loads(created)["webhooks"]


def edit_masters(real: RealCluster) -> None:
    names = [host.name for host in real.hosts.masters]
    key = os.urandom(32)
    each(names, lambda name: edits.edit_node(real, name))
    each(names, lambda name: edits.edit_settings(real, name))
    each(names, lambda name: edits.encrypt(real, name, "secrets", key))
    real.wait(lambda: all(edits.is_encrypting(real, name) for name in names), "edited API servers")
    each(names, lambda name: edits.name_kubelet_certificate(real, name))
    real.wait_healthy()  # An API server that has just started forbids everything.
    balancer.install(real)
    real.wait_healthy()
    real.kubectl("create", "secret", "generic", "vault", "--from-literal=word=sesame")
    (stored,) = real.keys("/registry/secrets/default/vault").values()
    assert b64decode(stored).startswith(b"k8s:enc:aescbc:")


def start_application(real: RealCluster) -> None:
    Applications(real).install(WORKER)
    pod = manifests.pod("cache", WORKER)
    pod["spec"]["containers"][0]["command"] = ["/busybox", "sh", "-c", "echo serving && . /lab/app.sh"]
    real.kubectl("apply", "--filename=-", stdin=yaml.safe_dump(pod).encode())
    real.kubectl("wait", "pod/cache", "--for=condition=Ready", "--timeout=5m")


def schedule_and_upload(scene: Scene, laptop: Laptop, recipient: str, copy: Path) -> None:
    """Install a schedule, and collect what its first jobs have uploaded."""
    scene.record_state()
    machines = scene.real.machines
    names = [host.name for host in scene.real.hosts.masters]
    age = shutil.which("age")
    assert age, "`make programs` installs age"
    each(names, lambda name: machines.write(name, "/usr/bin/age", Path(age).read_bytes(), "755"))
    upload = f'install -D "$FILE" "{OFF_SITE}/$NAME"'
    options = ("--every", "6h", "--keep", "2", "--with-secrets", "--encrypt-to", recipient, "--upload", upload)
    laptop.json("backup", "schedule", *scene.confirmed, *options)
    for name in names:
        run(["docker", "cp", f"{machines.container(name)}:{OFF_SITE}/.", str(copy)])


def boot_new_machines(old: RealCluster, masters: tuple[Host, ...]) -> RealCluster:
    """Boot machines that have only the packages."""
    new = with_masters(old, masters)
    each(masters, lambda host: boot_empty(new, host))
    balancer.import_image(new.machines, masters)
    for host in masters:
        trust_host_key(new, host.name)
    return new


def assert_refused(laptop: Laptop, command: tuple[str | Path, ...], reason: str) -> None:
    refused = laptop.run(*command)
    assert refused.code == 3, refused
    assert reason in " ".join(refused.err.split()), refused


def assert_serves_as_before(scene: Scene) -> None:
    """kubectl still has the old cluster's kubeconfig."""
    real = scene.real
    assert_all_masters_vote(real)
    for host in real.hosts.masters:
        assert scene.texts(host.name) == scene.known
        assert b64decode(real.objects("secrets", host.name)["default/vault"]["data"]["word"]) == b"sesame"
        assert real.kubectl("logs", "cache", host=host.name) == "serving\n"
        edits.assert_has_edits(real, host.name)


def assert_balances(real: RealCluster) -> None:
    endpoints = {real.api_endpoint(host.name) for host in real.hosts.masters}
    for host in real.hosts.masters:
        assert balancer.targets(real.machines, host.name) == endpoints
        assert balancer.forwards(real.machines, host.name)


def mentions_of(old: RealCluster, new: RealCluster) -> list[str]:
    kinds = "nodes,csinodes,leases,pods,configmaps,endpoints,endpointslices"
    objects = new.kubectl("get", kinds, "--all-namespaces", "--output=yaml")
    words = [word for host in old.hosts.masters for word in (host.name, old.machines.addresses[host.name])]
    return [word for word in words if word in objects]


def replace_last_master(scene: Scene, laptop: Laptop) -> None:
    real = scene.real
    master = real.hosts.masters[-1]
    keys = real.machines.read(master.name, edits.ENCRYPTION)
    reinstall(real, master)
    trust_host_key(real, master.name)
    assert "--with-secrets" in laptop.json("join", master.name, *scene.confirmed)["install_schedule"]
    assert real.machines.read(master.name, edits.ENCRYPTION) == keys
    assert_serves_as_before(scene)


def assert_application_never_stopped(real: RealCluster) -> None:
    log = real.machines.read(WORKER, f"{manifests.FOLDER}/log").decode()
    (container,) = Logs.parse({WORKER: log}).of("cache")
    assert container.events.keys() == {"started", "working"}
    assert real.objects("pods")["default/cache"]["status"]["containerStatuses"][0]["ready"]

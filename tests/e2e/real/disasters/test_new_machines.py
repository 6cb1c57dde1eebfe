"""All masters are destroyed, and the uploaded copy alone rebuilds them on machines with other names and addresses."""

from __future__ import annotations

import os
import shutil
import time
from base64 import b64decode
from dataclasses import replace
from pathlib import Path

import yaml

from harness.commands import each, run
from harness.lab.hosts import Host
from harness.laptop import Laptop
from harness.real.applications import WORKER, Applications, manifests
from harness.real.applications.logs import Logs
from harness.real.cluster import RealCluster
from harness.real.hosts import log_progress
from harness.real.kubeadm import point_endpoint
from harness.real.scene import Scene
from tests.e2e.real.edits import ENCRYPTION, assert_has_edits, edit_node, edit_settings, encrypt_secrets, is_encrypting
from tests.e2e.real.reinstall import assert_all_masters_vote, boot_empty, destroy, reinstall, trust_host_key
from tests.support.age_keys import make_age_key

NEW_MASTERS = (Host("alder", 31), Host("birch", 32), Host("cedar", 33))
OFF_SITE = "/srv/off-site"


def test_the_uploaded_copy_rebuilds_the_masters_on_other_machines(scene: Scene, laptop: Laptop, tmp_path: Path) -> None:
    old = scene.real
    identity, recipient = make_age_key(tmp_path / "key.txt")
    copy = tmp_path / "copy"
    source = ("--snapshot", f"{copy}/", "--identity", identity)
    try:
        edit_masters(old)
        start_application(old)
        scene.record_state()
        schedule_and_upload(scene, laptop, recipient, copy)
        started_s = time.monotonic()
        laptop.json("restore", *scene.confirmed, *source, "--override", "quorum-healthy")
        ordinary_s = time.monotonic() - started_s

        new = boot_new_machines(old)
        scene = replace(scene, real=new)
        rebuild = ("restore", *scene.confirmed, *source, "--with-secrets")
        assert_refused(laptop, rebuild, "still answers at https://cp.lab:6443")
        each(old.hosts.masters, lambda host: destroy(old, host))
        assert_refused(laptop, rebuild, "make cp.lab resolve to")
        point_endpoint(new.machines, WORKER, NEW_MASTERS[0].name)

        started_s = time.monotonic()
        scene.crash_and_resume("commit", tmp_path, *rebuild)
        log_progress(f"rebuild: {time.monotonic() - started_s:.0f} s, ordinary restore: {ordinary_s:.0f} s")

        assert_serves_as_before(scene)
        new.wait(lambda: not mentions_of(old, new), "end of the old masters in all objects", within_s=120)
        replace_last_master(scene, laptop)
        assert_application_never_stopped(new)
    finally:
        old.down()


def edit_masters(real: RealCluster) -> None:
    names = [host.name for host in real.hosts.masters]
    key = os.urandom(32)
    each(names, lambda name: edit_node(real, name))
    each(names, lambda name: edit_settings(real, name))
    each(names, lambda name: encrypt_secrets(real, name, key))
    real.wait(lambda: all(is_encrypting(real, name) for name in names), "edited API servers")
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
    """Let the schedule's units run once, and collect what they have uploaded. Only one master takes a backup."""
    machines = scene.real.machines
    names = [host.name for host in scene.real.hosts.masters]
    age = shutil.which("age")
    assert age, "`make programs` installs age"
    each(names, lambda name: machines.write(name, "/usr/bin/age", Path(age).read_bytes(), "755"))
    upload = f'install -D "$FILE" "{OFF_SITE}/$NAME"'
    options = ("--every", "6h", "--keep", "2", "--with-secrets", "--encrypt-to", recipient, "--upload", upload)
    laptop.json("backup", "schedule", *scene.confirmed, *options)
    for job, hosts in (("secrets", names), ("backup", names[:1]), ("upload", names)):
        for name in hosts:
            machines.exec(name, ["systemctl", "start", f"orchestrator-{job}-{machines.name}.service"])
    for name in names:
        run(["docker", "cp", f"{machines.container(name)}:{OFF_SITE}/.", str(copy)])


def boot_new_machines(old: RealCluster, masters: tuple[Host, ...] = NEW_MASTERS) -> RealCluster:
    """Boot machines that have only the packages, and name them in the inventory."""
    hosts = replace(old.hosts, masters=masters, servers=masters)
    new = replace(old, machines=replace(old.machines, hosts=hosts))
    each(masters, lambda host: boot_empty(new, host))
    inventory = yaml.safe_load(new.inventory.read_text())
    inventory["masters"]["hosts"] = {host.name: {"address": new.machines.addresses[host.name]} for host in masters}
    new.inventory.write_text(yaml.safe_dump(inventory))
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
        assert_has_edits(real, host.name)


def mentions_of(old: RealCluster, new: RealCluster) -> list[str]:
    kinds = "nodes,csinodes,leases,pods,configmaps,endpoints,endpointslices"
    objects = new.kubectl("get", kinds, "--all-namespaces", "--output=yaml")
    words = [word for host in old.hosts.masters for word in (host.name, old.machines.addresses[host.name])]
    return [word for word in words if word in objects]


def replace_last_master(scene: Scene, laptop: Laptop) -> None:
    real = scene.real
    master = real.hosts.masters[-1]
    keys = real.machines.read(master.name, ENCRYPTION)
    reinstall(real, master)
    trust_host_key(real, master.name)
    real.machines.write(master.name, ENCRYPTION, keys)  # `join` brings only kubeadm's own files
    laptop.json("join", master.name, *scene.confirmed)
    assert_serves_as_before(scene)


def assert_application_never_stopped(real: RealCluster) -> None:
    log = real.machines.read(WORKER, f"{manifests.FOLDER}/log").decode()
    (container,) = Logs.parse({WORKER: log}).of("cache")
    assert container.events.keys() == {"started", "working"}
    assert real.objects("pods")["default/cache"]["status"]["containerStatuses"][0]["ready"]

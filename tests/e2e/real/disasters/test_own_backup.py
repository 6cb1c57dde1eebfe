"""Masters are rebuilt from a bare snapshot: with the operator's own tar, after a second init, and without any keys."""

import json
import re
import shlex
import shutil
from dataclasses import replace
from pathlib import Path

from harness.commands import each, run
from harness.laptop import FinishedCommand, Laptop
from harness.real.applications import WORKER
from harness.real.kubeadm import ADMIN, initialise_again
from harness.real.scene import Scene
from tests.e2e.real.reinstall import assert_all_masters_vote, destroy, wipe, with_masters

MANUAL = Path(__file__).parents[4] / "docs/rebuild.md"
SNAPSHOTS = "backups/snapshots"
"""Deep enough that the search for `pki` does not reach another case's copy."""


def test_a_bare_snapshot_rebuilds_the_masters(scene: Scene, laptop: Laptop, tmp_path: Path) -> None:
    real = scene.real
    try:
        save_backups(scene, tmp_path)
        rebuild_from_pki(scene, laptop, tmp_path / "pki" / SNAPSHOTS)
        each(real.hosts.masters[1:], lambda host: destroy(real, host))
        scene = replace(scene, real=with_masters(real, real.hosts.masters[:1]))
        return_from_second_init(scene, laptop, tmp_path / "all" / SNAPSHOTS)
        rebuild_without_keys(scene, laptop, tmp_path / "none" / SNAPSHOTS)
        keep_the_new_ca(scene, laptop)
    finally:
        real.down()


def save_backups(scene: Scene, folder: Path) -> None:
    machines = scene.real.machines
    for name in ("pki", "all", "none"):
        (folder / name / SNAPSHOTS).mkdir(parents=True)
        shutil.copy(scene.backup, folder / name / SNAPSHOTS / "snapshot.db")
    tar = folder / "pki/backups/certs/k8s-cert_2027-01-02.tar.gz"
    tar.parent.mkdir()
    machines.shell("master-2", "tar -czf /root/pki.tgz -C /etc/kubernetes pki")
    run(["docker", "cp", f"{machines.container('master-2')}:/root/pki.tgz", str(tar)])
    run(["docker", "cp", f"{machines.container('master-2')}:/etc/kubernetes", str(folder / "all" / SNAPSHOTS)])


def rebuild_from_pki(scene: Scene, laptop: Laptop, backup: Path) -> None:
    real = scene.real
    # An earlier test has followed the advice of `check` to keep a copy, in which `init` would find the Nodes.
    real.machines.shell("master-1", "rm -rf /var/lib/etcd.before-reset")
    each(real.hosts.masters, lambda host: wipe(real, host))
    (laptop.home / ".ssh").mkdir(parents=True, exist_ok=True)
    shutil.copy(real.folder / "known_hosts", laptop.home / ".ssh")
    login = (f"ops@{real.machines.addresses['master-1']}", "--key", real.folder / "id_ed25519")
    init = ("init", *login, "--name", real.machines.name, "-o", "prod-1.yml")
    assert "--snapshot" in laptop.run(*init).error
    written = laptop.run(*init, "--snapshot", backup / "snapshot.db")
    assert written.code == 0, written
    checked = laptop.json(*next_command(written))
    laptop.json(*shlex.split(checked["next"])[1:], "--confirm", real.machines.name)
    assert_all_masters_vote(real)
    assert scene.texts() == scene.known
    scene.wait_pods("kept", 2)


def return_from_second_init(scene: Scene, laptop: Laptop, backup: Path) -> None:
    real = scene.real
    initialise_again(real.machines, real.versions, real.hosts.masters[0])
    source = ("--snapshot", f"{backup}/")
    assert warns_of_other_ca(scene, laptop, *source)
    rebuild = ("restore", *scene.confirmed, *source, "--with-secrets")
    refused = laptop.run(*rebuild)
    (command,) = re.findall(r"run there: `(.*?)`", " ".join(refused.err.split()))
    real.machines.shell("master-1", command)
    laptop.json(*rebuild)
    assert_all_masters_vote(real)
    assert scene.texts() == scene.known
    assert not warns_of_other_ca(scene, laptop)


def rebuild_without_keys(scene: Scene, laptop: Laptop, backup: Path) -> None:
    real = scene.real
    wipe(real, real.hosts.masters[0])
    source = ("--snapshot", f"{backup}/")
    checked = json.loads(laptop.run("check", "-i", real.inventory, *source, "--json").out)
    run(["sh", "-c", checked["choices"]["only if ca.key is lost for good"]])
    ended = laptop.run("restore", *scene.confirmed, *source, "--with-secrets", "--override", "other-ca")
    assert ended.code == 0 or "workers: not restarted" in ended.err, ended


def keep_the_new_ca(scene: Scene, laptop: Laptop) -> None:
    real = scene.real
    machines = real.machines
    (real.folder / "admin.conf").write_bytes(machines.read("master-1", ADMIN))
    assert scene.texts() == scene.known
    assert warns_of_other_ca(scene, laptop)

    section = MANUAL.read_text().partition("### Keep the new CA")[2].partition("\n## ")[0]
    publish, issue, *on_worker = re.findall(r"(?m)^ {7}(.+)", section)
    machines.shell("master-1", f"cd /root && {publish} && {issue.replace('NODE', WORKER)}")
    for path in ("/root/bootstrap-kubelet.conf", "/etc/kubernetes/pki/ca.crt"):
        machines.write(WORKER, f"/root/{Path(path).name}", machines.read("master-1", path))
    lease = f"kube-node-lease/{WORKER}"
    before = real.objects("leases")[lease]
    machines.shell(WORKER, " && ".join(("cd /root", *on_worker)))
    real.wait(lambda: real.objects("leases")[lease] != before, "renewal of the worker's Lease", within_s=90)
    assert not warns_of_other_ca(scene, laptop)


def next_command(ended: FinishedCommand) -> list[str]:
    return shlex.split(re.findall(r"(?m)^next:? +orchestrator (.+)", ended.out)[-1])


def warns_of_other_ca(scene: Scene, laptop: Laptop, *source: str) -> bool:
    checked = json.loads(laptop.run("check", "-i", scene.real.inventory, *source, "--json").out)
    return any(finding["name"] == "other-ca" for finding in checked["findings"])

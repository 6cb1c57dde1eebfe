"""All masters are gone, and new machines have their names and addresses."""

import shlex

from harness.commands import each
from harness.laptop import Laptop
from tests.support.age_keys import make_age_key

WIPE = """
systemctl disable --now kublr-seeder kublr
systemctl stop kublr-kubelet
for task in $(ctr -n k8s.io tasks ls -q); do ctr -n k8s.io tasks rm -f "$task"; done
rm -rf /etc/kubernetes /etc/kublr /var/lib/kubelet/pki /var/lib/orchestrator {data}
rm /etc/systemd/system/kublr.service /etc/systemd/system/kublr-kubelet.service
systemctl daemon-reload
systemctl enable --now kublr-seeder
"""
"""Leaves only the packages. The seeder keeps trying to start the agent, which would start an empty cluster."""
WORKLOADS = "ctr -n k8s.io tasks ls | grep RUNNING | sort"


def test_empty_masters_are_rebuilt_after_an_abort_and_by_two_laptops(scene, laptop, tmp_path):
    real = scene.real
    shell = real.machines.shell
    identity, recipient = make_age_key(tmp_path / "key.txt")
    laptop.json("backup", "-i", real.inventory, "--to", tmp_path / "copy", "--with-secrets", "--encrypt-to", recipient)
    each(real.hosts.masters, lambda host: shell(host.name, WIPE.format(data=real.layout.data)))
    workloads = [shell(host.name, WORKLOADS) for host in real.hosts.workers]

    checked = laptop.run("check", "-i", real.inventory, "--snapshot", f"{tmp_path}/copy/", "--identity", identity)
    assert checked.code == 0, checked
    advised = shlex.split(checked.out.rpartition("next: orchestrator ")[2])
    assert "--with-secrets" in advised, checked
    restore = (*advised, "--confirm", real.machines.name)

    # The pause for the volumes ends the run after the commit phase, which has installed the files.
    pausing = scene.with_policies("pause", {"volumes": "pause"})
    paused = laptop.run(*(pausing if word == str(real.inventory) else word for word in restore))
    assert "--volumes-done" in paused.next_step, paused
    assert not any(real.ready(host.name) for host in real.hosts.masters)
    Laptop(tmp_path / "without-the-key", None).json("abort", *scene.confirmed, "--volumes-done")
    for host in real.hosts.masters:
        assert shell(host.name, "grep -rls 'PRIVATE KEY-' /etc/kubernetes /var/lib/orchestrator || true") == ""
    assert [shell(host.name, WORKLOADS) for host in real.hosts.workers] == workloads

    scene.crash_and_resume("commit", tmp_path, *restore)
    scene.assert_as_before()
    for host in real.hosts.masters:
        assert real.machines.succeeds(host.name, ["systemctl", "is-enabled", "kublr"])
    laptop.json("finish", *scene.confirmed)

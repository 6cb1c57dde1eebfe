"""The manual restores that need a real kubelet or kubeadm. `tests/e2e/manual_restores` has the other states."""

import json
import shlex
import shutil
import time
from uuid import uuid4

import pytest

from harness.commands import each, run
from harness.real.hosts import log_progress
from harness.real.kubeadm import point_endpoint
from tests.e2e.manual_restores.operator import MAX_COMMANDS, chosen_command
from tests.e2e.manual_restores.procedures import LEFTOVER, MANIFESTS, PARK, RESTORE

MAX_CHECKS = 25
MASTERS = ("master-1", "master-2", "master-3")
RENAME = "cd /var/lib/etcd && mv member member.old"  # the data directory itself is a mount point here
RESTORE_IN_PLACE = f"{RENAME} && /root/{RESTORE} /root/restored && mv /root/restored/member ."
UNPARK = f"mv /root/parked/* {MANIFESTS} && rmdir /root/parked"
GUIDE = f"{PARK} && {RESTORE_IN_PLACE} && {UNPARK}"


def point_at(directory):
    edit = f"sed -E 's# path: /var/lib/etcd.*# path: {directory}#' {MANIFESTS}/etcd.yaml"
    return f"{edit} >/run/edited && cat /run/edited >{MANIFESTS}/etcd.yaml"


def restore_into(directory):
    return f"/root/{RESTORE} {directory} && {point_at(directory)}"


def until_open(directory):
    return f"while flock -n {directory}/member/snap/db true; do sleep 1; done"


class Outage:
    def __init__(self, real, laptop):
        self.real = real
        self.laptop = laptop
        self.wanted = f"after-{uuid4()}"
        self.commands = []

    def back_up(self):
        backup = self.laptop.home / "backup.db"
        self.real.save_snapshot(backup)
        for host in MASTERS:
            for file in (backup, self.real.folder / "bin/etcdutl"):
                run(["docker", "cp", "-L", str(file), f"{self.real.machines.container(host)}:/root"])

    def on(self, hosts, script):
        each(hosts, lambda host: self.real.machines.shell(host, script))

    def recover(self):
        real = self.real
        login = (f"ops@{real.machines.addresses['master-1']}", "--key", real.folder / "id_ed25519")
        self.laptop.json("init", *login, "--name", real.machines.name, "-o", "found.yml")
        for _ in range(MAX_CHECKS):
            report = json.loads(self.laptop.run("check", "-i", "found.yml", "--json").out)
            log_progress(f"{report['diagnosis']} {report['choices']} next: {report['next']}")
            if report["healthy"]:
                break
            assert report["next"] or report["choices"]
            if command := chosen_command(report, self.wanted, real.machines.name):
                self._run(command)
            time.sleep(20)
        assert report["healthy"]
        assert 2 + 2 * len(self.commands) <= MAX_COMMANDS, self.commands
        real.wait_healthy()
        assert len(real.etcdctl("member", "list")["members"]) == len(MASTERS)
        for host in MASTERS:
            assert f"default/{self.wanted}" in real.objects("configmaps", host)

    def _run(self, command):
        self.commands.append(command)
        if command.startswith("orchestrator"):
            self.laptop.json(*shlex.split(command)[1:])
        else:  # ssh ignores HOME
            ssh = f'ssh() {{ command ssh -o UserKnownHostsFile={self.real.folder}/known_hosts "$@"; }}'
            run(["sh", "-c", f"{ssh}; {command}"], within_s=180)


@pytest.fixture
def outage(real, laptop):
    outage = Outage(real, laptop)
    (laptop.home / ".ssh").mkdir(parents=True)
    shutil.copy(real.folder / "known_hosts", laptop.home / ".ssh")
    outage.back_up()
    real.kubectl("create", "configmap", outage.wanted)
    yield outage
    outage.on(MASTERS, "test -f /var/lib/etcd/member/snap/db && ! flock -n /var/lib/etcd/member/snap/db true")
    outage.on(MASTERS, "cd /root && rm -rf restored parked backup.db /var/lib/etcd/member.* /var/lib/etcd-*")


def test_kubelet_runs_either_the_manifest_or_its_copy(outage):
    outage.on(MASTERS, f"systemctl stop kubelet && {LEFTOVER} && {restore_into('/var/lib/etcd-first')}")
    outage.on(MASTERS, "systemctl start kubelet && sleep 30")
    # Between the two pods, kubelet may wait for an API server that has just lost its etcd.
    is_closed = "flock -n /var/lib/etcd/member/snap/db true && flock -n /var/lib/etcd-first/member/snap/db true"
    outage.on(MASTERS, f"while {is_closed}; do sleep 1; done")
    outage.recover()
    assert all(command.startswith("ssh") for command in outage.commands)

    # Kubelet chooses by chance. If it ran the edited manifest, the advice has moved the data to that directory.
    data_back = "mv -T /var/lib/etcd-first/member /var/lib/etcd/member"
    manifest_back = "sed -i s/etcd-first/etcd/ /root/parked/etcd.yaml"
    way_back = f"{PARK} && {data_back} && {manifest_back} && {UNPARK} && {until_open('/var/lib/etcd')}"
    outage.on(MASTERS, f"if grep -q etcd-first {MANIFESTS}/etcd.yaml; then {way_back}; fi")
    outage.real.wait_healthy()


def test_one_master_is_restored_and_the_others_are_reset(outage):
    outage.back_up()
    outage.on(MASTERS[:1], f"{GUIDE} && {until_open('/var/lib/etcd')}")
    outage.on(MASTERS[1:], "kubeadm reset --force --skip-phases remove-etcd-member && rm -rf /var/lib/etcd/member")
    for host in MASTERS[1:]:
        point_endpoint(outage.real.machines, host, "master-1")  # as a load balancer would
    outage.on(MASTERS[:1], "rm -r /var/lib/etcd/member.old")
    outage.recover()
    for host in MASTERS[1:]:
        point_endpoint(outage.real.machines, host, host)
    assert "member update" in outage.commands[0]

"""Unfinished manual restores under real kubelets. `tests/e2e/manual_restores` has all the states."""

import json
import shlex
import time
from uuid import uuid4

import pytest

from harness.commands import each, run
from harness.real.hosts import log_progress
from tests.e2e.manual_restores.procedures import PROCEDURES

MAX_CHECKS = 25
RENAME = "cd /var/lib/etcd && mv member member.old"  # the data directory itself is a mount point here
SCRIPTS = {
    "the restore command failed": f"{PROCEDURES['kubernetes']['stop']} && {RENAME}",
    "restored under the running etcd": f"systemctl stop kubelet && {RENAME} && mv /root/restored/member .",
}


def follow_repairs(real, laptop):
    for _ in range(MAX_CHECKS):
        report = json.loads(laptop.run("check", "-i", real.inventory, "--json").out)
        log_progress(f"{report['diagnosis']} next: {report['next']}")
        verdict = report["state"]["verdict"]
        if verdict == "none":
            return
        if verdict in ("join", "restore"):
            laptop.json(*shlex.split(report["next"])[1:], "--confirm", real.machines.name)
        elif verdict == "repair" and report["next"].startswith("ssh"):
            run(["sh", "-c", report["next"]], within_s=180)
        time.sleep(5)
    pytest.fail("the advice does not end")


@pytest.mark.parametrize("script", SCRIPTS.values(), ids=SCRIPTS)
def test_printed_commands_keep_the_write_after_the_backup(real, laptop, tmp_path, script):
    masters = [host.name for host in real.hosts.masters]
    backup, restored = tmp_path / "backup.db", str(tmp_path / "restored")
    real.save_snapshot(backup)
    run([str(real.folder / "bin" / "etcdutl"), "snapshot", "restore", str(backup), "--data-dir", restored])
    name = f"after-{uuid4()}"
    real.kubectl("create", "configmap", name)
    each(masters, lambda host: run(["docker", "cp", restored, f"{real.machines.container(host)}:/root"]))
    each(masters, lambda host: real.machines.shell(host, script))

    follow_repairs(real, laptop)

    real.wait_healthy()
    for host in masters:
        assert f"default/{name}" in real.objects("configmaps", host)
        assert not real.machines.succeeds(host, ["flock", "-n", "/var/lib/etcd/member/snap/db", "true"])
        real.machines.shell(
            host, "rm -rf /root/restored /var/lib/etcd/*.old /var/lib/etcd/*.unused-* /etc/kubernetes/*.off"
        )

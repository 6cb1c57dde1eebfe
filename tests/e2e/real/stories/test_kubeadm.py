"""CI's story on kubeadm: no write after the backup is lost, and a dead master is replaced. kubectl is the judge."""

import time

from harness.commands import each
from harness.real.applications import Applications
from harness.real.observers import informers, outlived, probe, unsettled
from tests.e2e.real.edits import assert_has_edits, edit_node, edit_settings
from tests.e2e.real.orders import back_up
from tests.e2e.real.other_cluster import paste
from tests.e2e.real.reinstall import assert_all_masters_vote, reinstall, trust_host_key
from tests.e2e.real.writer import writer

WRITES = 50


def test_no_acknowledged_write_is_lost_when_all_databases_are_destroyed(scene, laptop, tmp_path):
    real = scene.real
    apps = Applications(real)
    apps.deploy()
    backup = back_up(scene, laptop, tmp_path / "backups")
    apps.work(apps.replace_database, apps.move_queue, apps.finish_invoice, apps.upgrade_wiki)
    containers = apps.logs().containers
    with informers(real, real.hosts.servers[-1].name) as (informer,), probe(real, "roll-forward") as probed:
        with writer(real, "default") as acknowledged:
            real.wait(lambda: len(acknowledged) >= WRITES, "acknowledged writes")
            each(real.hosts.masters, lambda host: real.damage_database(host.name))
        # For the join below. Here the edits cost no time, because the restore restarts everything anyway.
        each(real.hosts.masters, lambda host: edit_settings(real, host.name))
        restore = ("restore", *scene.confirmed, "--snapshot", backup, "--at", "end", "--require-healthy")
        with laptop.start(*restore) as process:
            process.until(" start: ")
            start_s = time.time()
            restored = process.end()
        assert restored.code == 0, restored
        assert "replayed to the same HashKV" in restored.err + restored.out
        assert "until the controllers elected their leaders" in " ".join(restored.out.split())
        assert scene.released_leases("*") == {"kube-controller-manager", "kube-scheduler"}
        assert unsettled(informer) == []
    assert probed.summary.outlived(start_s - probed.summary.zero) == (), probed.summary.text()
    assert outlived(real) == []
    for host in real.hosts.servers:
        assert {f"default/{name}" for name in acknowledged} <= real.objects("configmaps", host.name).keys(), host.name
    listing = paste(real, restored.out.rpartition("next: ")[2].strip())
    assert all(f"node/{host.name} " in listing for host in real.hosts.nodes), listing
    scene.assert_as_before()
    # The replayed data knows the pods from after the backup, so none of them had to stop.
    apps.wait_working("db")
    apps.wait_working("queue")
    apps.wait_working("wiki", version=2)
    assert apps.logs().containers[len(containers) :] == []


def test_an_empty_machine_replaces_a_dead_master(scene, laptop):
    real = scene.real
    master = real.hosts.masters[-1]
    secrets = real.objects("secrets").keys()
    edit_node(real, master.name)
    reinstall(real, master)
    trust_host_key(real, master.name)
    joined = laptop.json("join", master.name, *scene.confirmed)
    assert joined["peer_settings"] == f"equal to those of {real.hosts.masters[0].name}"
    assert_all_masters_vote(real)
    assert_has_edits(real, master.name)
    assert scene.texts(master.name) == scene.later
    assert real.objects("secrets").keys() == secrets, "the token is not revoked"
    for host in real.hosts.masters:
        assert real.machines.exec(host.name, ["find", "/var/lib/orchestrator", "-name", "credentials*"]) == ""

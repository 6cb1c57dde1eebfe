"""From two dead machines and no backup back to three masters, under a writer."""

import shlex

from harness.real.kubeadm import point_endpoint
from tests.e2e.real.reinstall import assert_all_masters_vote, reinstall, trust_host_key
from tests.e2e.real.writer import writer

WRITES = 50


def test_one_survivor_grows_back_to_three_masters_and_loses_no_write(scene, laptop, tmp_path):
    real = scene.real
    first, second, survivor = real.hosts.masters
    with writer(real, "kube-public") as acknowledged:
        real.wait(lambda: len(acknowledged) >= WRITES, "acknowledged writes")
        real.machines.kill(first.name)
        # Two members can acknowledge a write that the third lacks. From here on, each write needs the survivor.
        before = len(acknowledged)
        real.wait(lambda: len(acknowledged) >= before + WRITES, "writes without the first master")
        real.machines.kill(second.name)

        checked = laptop.run("check", "-i", real.inventory)
        restore = shlex.split((checked.err + checked.out).rpartition("if lost for good: ")[2].splitlines()[0])[1:]
        assert "--salvage" in restore, checked
        point_endpoint(real.machines, real.hosts.workers[0].name, survivor.name)
        laptop.json(*restore, "--destroyed", first.name, "--destroyed", second.name, "--confirm", real.machines.name)

        reinstall(real, first)
        assert "host key changed" in laptop.run("join", first.name, *scene.confirmed).error
        trust_host_key(real, first.name)
        assert "the dead machine's own address" in laptop.run("join", first.name, *scene.confirmed).error
        point_endpoint(real.machines, first.name, survivor.name)
        scene.crash_and_resume("commit", tmp_path, "join", first.name, *scene.confirmed)

        reinstall(real, second)
        trust_host_key(real, second.name)
        laptop.json("join", second.name, *scene.confirmed)
    for host in (first, second):
        point_endpoint(real.machines, host.name, host.name)
    point_endpoint(real.machines, real.hosts.workers[0].name, first.name)
    assert_all_masters_vote(real)
    for host in real.hosts.servers:
        assert {f"kube-public/{name}" for name in acknowledged} <= real.objects("configmaps", host.name).keys()
    scene.assert_as_before()

"""The newest Kubernetes and etcd, on hosts with cgroup v2, containerd 2, uutils and sudo-rs."""

import pytest

from tests.e2e.real.reinstall import assert_all_masters_vote, reinstall, trust_host_key


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("stat --file-system --format=%T /sys/fs/cgroup", "cgroup2fs"),
        ("cat /proc/$(pgrep --exact etcd)/cgroup", "0::/kubepods.slice/"),
        ("containerd --version", "containerd/v2"),
        ("sudo sort --version", "uutils"),
        ("sudo --version 2>&1", "sudo-rs"),
    ],
)
def test_the_hosts_have_the_new_programs(real, command, expected):
    assert expected in real.machines.shell(real.hosts.masters[0].name, command)


def test_a_restore_is_resumed_and_rolled_back(scene, laptop, tmp_path):
    scene.crash_and_resume("commit", tmp_path, *scene.restore)
    scene.assert_restored()

    rolled_back = laptop.run("rollback", *scene.confirmed)

    assert rolled_back.code == 0, rolled_back
    scene.assert_as_before()


def test_an_empty_machine_joins(scene, laptop):
    master = scene.real.hosts.masters[-1]
    reinstall(scene.real, master)
    trust_host_key(scene.real, master.name)

    joined = laptop.run("join", master.name, *scene.confirmed)

    assert joined.code == 0, joined
    assert_all_masters_vote(scene.real)
    assert scene.texts(master.name) == scene.later

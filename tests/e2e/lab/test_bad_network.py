"""Whole restores while the laptop changes networks, and with a slow sudo or PAM on every host."""

import re

import pytest

from harness.commands import each
from harness.lab.hosts import HOSTS
from tools.bench.link import Link, distant_hosts

POLICIES = {"volumes": "none", "late_master": "quorum", "workers": {"batch": 2, "restart": "services"}}
BLAME = re.compile(r"not respond|unreachable|not reachable|is late|--late|cannot send")
SLOW_SUDO = """
printf '#!/bin/sh\\nsleep 20\\nexec /usr/bin/sudo "$@"\\n' >/usr/local/bin/sudo
chmod +x /usr/local/bin/sudo
"""
SLOW_PAM = """
echo 'session required pam_exec.so quiet type=open_session /bin/sleep 25' >>/etc/pam.d/sshd
sshd -T | grep -x 'usepam yes'
"""
UNDO = "rm -f /usr/local/bin/sudo; sed -i '/sleep 25/d' /etc/pam.d/sshd"


@pytest.mark.parametrize("has_bastion", [False, True], ids=["direct", "bastion"])
def test_network_changes_blame_no_host(scene, inventory, tmp_path, has_bastion):
    link = Link(20)
    addresses = scene.lab.addresses

    def over_the_link(document):
        document["policies"] = POLICIES
        if has_bastion:
            gate = {"address": addresses["worker-2"], "user": "root", "jump": "none", "config": str(config)}
            del document["workers"]["hosts"]["worker-2"]
            document["bastions"] = {"hosts": {"gate": gate}}
            document["defaults"]["jump"] = "gate"
        else:
            document["defaults"]["config"] = str(config)

    with distant_hosts(link, addresses.values(), tmp_path) as config:
        scene.inventory = inventory(over_the_link)
        with scene.laptop.start(*scene.restore) as process:
            for phase in ("safeguard", "stage", "down", "start", "workers"):
                process.until(f" {phase}: ")
                link.change_network()
            ended = process.end()
        assert ended.code == 0, ended
        assert "laptop's connection was lost" in ended.err
        assert not BLAME.search(ended.err), ended
        scene.assert_restored()


@pytest.mark.parametrize("slow_down", [SLOW_SUDO, SLOW_PAM], ids=["sudo", "pam"])
def test_restore_succeeds_if_every_host_is_slow(scene, inventory, slow_down):
    def through_sudo(document):
        document["policies"] = POLICIES
        document["workers"]["settings"]["user"] = "ops"
        document["masters"]["hosts"]["master-2"]["user"] = "ops"

    scene.inventory = inventory(through_sudo)
    try:
        each(HOSTS, lambda host: scene.lab.exec(host.name, ["sh", "-c", slow_down]))
        ended = scene.laptop.run(*scene.restore)
    finally:
        each(HOSTS, lambda host: scene.lab.exec(host.name, ["sh", "-c", UNDO]))
    assert ended.code == 0, ended
    assert not BLAME.search(ended.err), ended
    scene.assert_restored()

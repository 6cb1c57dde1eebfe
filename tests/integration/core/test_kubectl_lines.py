"""Suggested kubectl commands, run by real shells. ssh, sudo and kubectl are stand-ins."""

import random
import subprocess
from copy import replace

import pytest

from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.kubectl import patch_text
from orchestrator.core.leaders.table import SYSTEMS
from orchestrator.core.model.leaders import Leader
from tests.support import builders

SSH = """while [ "${1#*@}" = "$1" ]; do shift; done; shift
cd master && PATH=$PWD/bin:/usr/bin:/bin exec sh -c "$*"
"""
ONLY_SH = '[ "$1" = sh ] && exec "$@"'
"""The manual's sudoers rule."""
PRINT_ARGUMENTS = r"""printf '%s\n' "$@" """
CLUSTER = ["--kubeconfig", "/etc/kubernetes/admin.conf"]
LOGINS = [builders.kubectl("ops"), builders.kubectl("root"), builders.kubectl("admin", sudo=Sudo.NEVER)]


@pytest.fixture
def paste(tmp_path):
    def install(path, text):
        file = tmp_path / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"#!/bin/sh\n{text}\n")
        file.chmod(0o700)

    install("bin/ssh", SSH)
    install("bin/kubectl", "touch other-cluster")
    install("master/bin/sudo", ONLY_SH)

    def paste(line, kubectl=PRINT_ARGUMENTS):
        assert "'\"'\"'" not in line
        install("master/bin/kubectl", kubectl)
        environment = {"PATH": f"{tmp_path}/bin:/usr/bin:/bin"}
        ended = subprocess.run(
            ["sh", "-c", line], cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
        )
        assert not (tmp_path / "other-cluster").exists()
        return ended.stdout.splitlines()

    return paste


@pytest.mark.parametrize("kubectl", LOGINS)
def test_each_word_reaches_the_masters_kubectl(paste, kubectl):
    choices = random.Random(1)
    for _ in range(15):
        words = ["".join(choices.choices("a '\"$`!\\;|*{}#~", k=choices.randint(1, 6))) for _ in range(3)]
        assert paste(kubectl.line(*words)) == [*CLUSTER, *words]


def test_a_patch_is_readable():
    line = builders.kubectl().line("patch", "job/pay", "-p", patch_text({"spec": {"suspend": False}}))
    assert line.endswith(r"""patch job/pay -p 'spec: {suspend: false}'\"" """.strip())


@pytest.mark.parametrize("asks_password", [False, True])
def test_a_saved_file_is_read_again_and_survives_a_failed_repetition(paste, tmp_path, asks_password):
    kubectl = replace(builders.kubectl(), asks_password=asks_password)
    save = kubectl.line_writing("my pod.yaml", "get")

    paste(save, "echo content")
    paste(save, "exit 1")

    assert paste(kubectl.line_reading("my pod.yaml", "create"), "cat") == ["content"]
    assert save.startswith("ssh -t ") == asks_password
    assert (tmp_path / "master/my pod.yaml").exists() == asks_password


@pytest.mark.parametrize("kubectl", LOGINS)
def test_the_advice_of_a_loop_on_the_master_runs_on_the_laptop(paste, kubectl):
    leader = Leader.model_construct(name="shop/db", instances=("--all", "a; reboot", "db-1"))
    promotion = SYSTEMS["CloudNativePG"].promote_command(leader, "db-1", kubectl)

    (advice,) = paste(promotion, 'case $* in *" exec "*) exit 1 ;; *" get "*) echo running ;; esac')

    assert paste(advice.partition("first run: ")[2]) == [*CLUSTER, "-n", "shop", "delete", "--force", "pod/db-1"]

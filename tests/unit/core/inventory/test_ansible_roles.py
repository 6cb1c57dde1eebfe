"""The usual names of Ansible groups are recognised. For any other name, the offered commands work."""

import re
import shlex
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from orchestrator.cli.main import main
from orchestrator.core.inventory.ansible_groups import read_groups
from orchestrator.core.inventory.ansible_roles import GroupChoice, UnknownMastersError, assign_roles


def ini(groups):
    return "".join(f"[{group}]\nhost{number}\n" for number, group in enumerate(groups.split()))


def roles(groups, *masters):
    return assign_roles(read_groups(ini(groups), None), GroupChoice(masters))


@pytest.mark.parametrize(
    ("masters", "workers"),
    [
        ("cp", "workers"),
        ("k8s-control", "k8s-compute"),
        ("masternodes", "workernodes"),
        ("ControlPlaneNodes", "WorkerNodes"),
        ("masters_k8s", "workers_k8s"),
        ("prod_k8s_masters", "prod_k8s_nodes"),
        ("first_master other_masters", "nodes"),
        ("master", "minions"),
    ],
)
def test_usual_spellings_are_recognised(masters, workers):
    found = roles(f"{masters} {workers} ci_workers")
    assert found.masters == masters.split()
    assert found.workers == [workers]


@pytest.mark.parametrize("groups", ["db_masters web", "k8s_a_masters k8s_b_masters", "k8s1_cp k8s2_cp", "k8s_servers"])
def test_masters_are_not_guessed(groups):
    with pytest.raises(UnknownMastersError):
        roles(groups)


def test_vague_groups_get_no_role_beside_exact_names():
    found = roles("etcd control agents")
    assert not found.control_plane
    assert not found.workers


def test_named_group_brings_only_its_own_cluster():
    found = roles("a_etcd a_masters a_nodes b_etcd b_nodes workers", "a_etcd")
    assert found.control_plane == ["a_masters"]
    assert found.workers == ["a_nodes"]


@pytest.mark.parametrize(
    ("groups", "typo"), [("red blue", ""), ("a_cp a_nodes b_cp b_nodes", ""), ("server agent", "--masters x")]
)
def test_offered_command_works(groups, typo, tmp_path, monkeypatch, capsys):
    def run(line):
        monkeypatch.setattr(sys, "argv", shlex.split(line))
        with suppress(SystemExit):
            main()

    monkeypatch.chdir(tmp_path)
    Path("my hosts").write_text(ini(groups))
    run(f"orchestrator init --from 'my hosts' -o new.yml {typo}")
    run(re.findall(r"orchestrator init --from[^`\n]+", capsys.readouterr().err)[0])
    written = Path("new.yml").read_text()
    assert re.search(r"\nmasters:.*host0.*\nworkers:.*host1", written, re.DOTALL)

"""`init --from` reads an Ansible inventory as `ansible-inventory` does."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from orchestrator.adapters.config import ansible_files
from orchestrator.adapters.config.drafts import read_ansible
from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.ansible import draft_from_ansible
from orchestrator.core.inventory.ansible_groups import read_groups
from orchestrator.core.inventory.draft import DraftHost
from orchestrator.distros.recognition import guess_from_ansible

INI = """\
lonely ansible_host=127.0.0.99
; ranges and ports
[etcd]   # the members
m-[a:e:2].invalid
127.0.0.[11:12]:26001 ansible_user=own
[fd00::1]:26002
fd00::2
  [kube_control_plane]
\tapi[08:10]   ansible_ssh_user='a b'  # a comment
api08:2222 ansible_host="{{ api_ip }}"
[kube_node]
w[1:2]-[0:4:4] ansible_ssh_common_args='-o ProxyJump=ops@127.0.0.9'
[z_parent:children]
etcd # a comment
middle
[middle:children]
kube_node
[z_parent:vars]
ansible_user = parent
ansible_port=23 # a comment
[etcd:vars]
ansible_user="child"
[a]
api09
api10
[b]
api09
[c]
api10
[a:vars]
ansible_port=1
ansible_group_priority=2
[b:vars]
ansible_port=2
[c:vars]
ansible_port=3
ansible_group_priority=2
[all:vars]
ansible_user=everyone
ansible_ssh_private_key_file='~/.ssh/a key'
"""
YAML = """\
all:
  vars: &shared {ansible_user: everyone, ansible_port: 22}
  hosts:
    lonely:
  children:
    cluster:
      vars: {<<: *shared, ansible_user: parent}
      children:
        etcd:
          vars: {ansible_user: child}
          hosts:
            m[1:3]:2200:
            m2: {ansible_host: !unsafe 127.0.0.2, ansible_port: null}
        k8s_workers:
          hosts: w1
k8s_workers:
  hosts:
    w2:
      ansible_user: !vault |
        $ANSIBLE_VAULT;1.1;AES256
        6162
"""
CASES = {
    "ini": {"hosts.ini": INI},
    "crlf": {"hosts": INI.replace("\n", "\r\n")},
    "yaml": {"hosts.yml": YAML},
    "variable files": {
        "hosts.ini": "[etcd]\nm1 ansible_user=line\nm2 ansible_port=9\nm3\n[etcd:vars]\nansible_user=file\n",
        "group_vars/all/10.yml": "ansible_user: early\nansible_port: 1\n",
        "group_vars/all/20": "ansible_user: late\n",
        "group_vars/all/30.txt": "ansible_user: ignored\n",
        "group_vars/all.yml": "ansible_user: ignored\n",
        "group_vars/etcd.yaml": "ansible_port: 2\nansible_port: 3\n",
        "host_vars/m2.json": '{"ansible_host": "127.0.0.2", "ansible_port": 4}',
        "host_vars/m3": "# empty\n",
    },
}


@pytest.fixture(autouse=True)
def own_ansible(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Use the Ansible installed in the test environment, without the developer's settings."""
    for name in [name for name in os.environ if name.startswith("ANSIBLE_")]:
        monkeypatch.delenv(name)
    (tmp_path / "ansible.cfg").write_text("")
    monkeypatch.setenv("ANSIBLE_CONFIG", str(tmp_path / "ansible.cfg"))
    monkeypatch.setenv("ANSIBLE_HOME", str(tmp_path / "ansible"))
    monkeypatch.setenv("LC_ALL", "C.UTF-8")
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:{os.environ['PATH']}")


def write_files(directory: Path, files: dict[str, str]) -> Path:
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return directory / next(iter(files))


@pytest.mark.parametrize("files", CASES.values(), ids=CASES)
@pytest.mark.full
def test_parser_agrees_with_ansible(files: dict[str, str], tmp_path: Path) -> None:
    file = write_files(tmp_path, files)
    text = files[file.name]
    listed = json.loads(subprocess.check_output(["ansible-inventory", "--list", "-i", file], stdin=subprocess.DEVNULL))
    from_ansible, from_parser = read_groups("", listed), read_groups(text, read_yaml(text, as_ansible=True).data)
    assert ansible_files.add_variable_files(from_parser, tmp_path) == []
    for name in from_ansible.groups.keys() - {"all", "ungrouped"}:
        assert from_parser.members(name) == from_ansible.members(name)
    assert from_parser.hosts.keys() == from_ansible.hosts.keys()
    assert draft_from_ansible(from_parser, "", "kubeadm") == draft_from_ansible(from_ansible, "", "kubeadm")
    assert guess_from_ansible(from_parser) == guess_from_ansible(from_ansible)


def test_encrypted_file_is_listed_as_ignored(tmp_path: Path) -> None:
    files = {
        "hosts": "[etcd]\nm1\n",
        "group_vars/all": "$ANSIBLE_VAULT;1.1;AES256\n6162\n",
        "host_vars/m1": "ansible_host: a",
    }
    draft, _ = read_ansible(write_files(tmp_path, files), files["hosts"], "")
    assert draft.masters == (DraftHost("m1", "a"),)
    (note,) = draft.left_out
    assert note.startswith(f"{tmp_path}/group_vars/all: encrypted with ansible-vault")
    assert "ansible-inventory --list" in note


def test_ansible_cfg_supplies_defaults(tmp_path: Path) -> None:
    settings = (
        "[defaults]\nremote_user = ops\nprivate_key_file = keys/id\n[ssh_connection]\nssh_args = -C -F /dev/null\n"
    )
    file = write_files(tmp_path, {"hosts": "[etcd]\nm1\nm2 ansible_user=own\n", "ansible.cfg": settings})
    assert [(host.user, host.key, host.config) for host in load_inventory(file).hosts] == [
        (user, f"{tmp_path}/keys/id", "none") for user in ("ops", "own")
    ]


def run_init(directory: Path, *args: str) -> subprocess.CompletedProcess[str]:
    argv = [sys.executable, "-m", "orchestrator", "init", "--from", "hosts", *args]
    return subprocess.run(argv, cwd=directory, capture_output=True, text=True, check=False)


SCRIPT = """#!/bin/sh
echo '{"etcd": {"hosts": ["m1"]}, "_meta": {"hostvars": {"m1": {"ansible_host": "127.0.0.1"}}}}'
"""


@pytest.mark.parametrize(
    ("files", "is_readable"),
    [
        ({"hosts": SCRIPT}, True),
        pytest.param({"hosts/a": "[etcd]\nm1 ansible_host=127.0.0.1\n"}, True, marks=pytest.mark.full),
        pytest.param({"hosts": "[etcd]\nm1\nm2 mistake\n"}, False, marks=pytest.mark.full),
    ],
)
def test_what_only_ansible_can_read_gets_its_command(files: dict[str, str], is_readable: bool, tmp_path: Path) -> None:
    file = write_files(tmp_path, files)
    if file.read_text() == SCRIPT:
        file.chmod(0o755)
    refused = run_init(tmp_path, "-o", "prod.yml")
    assert refused.returncode == 64

    command = refused.stderr.rpartition("next: ")[2]
    subprocess.run(command, shell=True, cwd=tmp_path, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    assert (tmp_path / "prod.yml").exists() == is_readable
    if is_readable:
        assert [host.address for host in load_inventory(tmp_path / "prod.yml").masters] == ["127.0.0.1"]


def test_init_reports_its_choices_and_writes_only_valid_inventory(tmp_path: Path) -> None:
    (tmp_path / "hosts").write_text("[masters]\nmaster1 ansible_host=127.0.0.1\n[db]\nd1\n", "utf-16")
    output = " ".join(run_init(tmp_path).stdout.split())
    for part in (
        "cluster cluster-127.0.0.1;",
        "guessed `distribution: kubeadm`",
        "chose `volumes: none`",
        "chose `restart: if-needed`",
        "ignored d1",
    ):
        assert part in output
    assert load_inventory(tmp_path / "orchestrator.yml").cluster == "cluster-127.0.0.1"
    document = json.loads(run_init(tmp_path, "-o", "prod.yml", "--distribution", "systemd", "--json").stdout)
    assert (document["cluster"], document["distribution"], document["distribution_guessed"]) == (
        "prod",
        "systemd",
        False,
    )
    (tmp_path / "hosts").write_text("[masters]\nm1 ansible_host=127.0.0.256\n", "utf-8-sig")
    refused = run_init(tmp_path, "-o", "bad.yml")
    assert (refused.returncode, (tmp_path / "bad.yml").exists()) == (64, False)
    assert "masters.hosts.m1.address" in refused.stderr

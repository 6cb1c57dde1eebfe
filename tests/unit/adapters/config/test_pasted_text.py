"""Files mean the same with any line ends, and with the spaces that a web page or a chat puts into them."""

from pathlib import Path

import pytest

from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.config.text_file import normalize_whitespace, read_lines
from orchestrator.adapters.config.yaml import read_yaml
from tools.docs.markdown import ROOT

INI = """# it's prod
[etcd] # masters
m1 ansible_host=10.0.0.1 ansible_ssh_common_args='-o Port=2222' # first
[all:vars]
ansible_user = ops
"""


@pytest.mark.parametrize("text", [INI, (ROOT / "inventories/kubeadm.yml").read_text()], ids=["ini", "yaml"])
@pytest.mark.parametrize(("old", "new"), [("\n", "\r"), ("\n", "\xa0\r\n"), (" ", "\xa0"), (" ", "\u202f")])
def test_inventory_means_the_same(tmp_path: Path, text: str, old: str, new: str) -> None:
    path = tmp_path / "hosts"
    path.write_text(text)
    expected = load_inventory(path)
    path.write_text(text.replace(old, new))
    assert load_inventory(path) == expected


@pytest.mark.parametrize("line", ["key: /my\xa0keys/id", "key: 'a,\xa0b'", 'key: "\xa0"'])
def test_space_within_a_value_is_kept(line: str) -> None:
    assert normalize_whitespace(line) == line


def test_invisible_character_that_breaks_yaml_is_reported() -> None:
    (fault,) = read_yaml("a:\n  b: 1\nc:\u200b2\nd: 3\n").faults
    assert "line 3 has the invisible character U+200B" in fault.text


@pytest.mark.parametrize("name", ["ANSIBLE_USER", "Ansible_Port", "ansible-host"])
def test_misspelled_ansible_variable_is_reported(tmp_path: Path, name: str) -> None:
    (tmp_path / "hosts").write_text(f"[etcd]\nm1 {name}=x\n")
    notes: list[str] = []
    load_inventory(tmp_path / "hosts", notes.append)
    assert any(f"{name} of m1: Ansible ignores this spelling" in note for note in notes)


@pytest.mark.parametrize(("content", "lines"), [(b"a\rb", ["a", "b"]), (b"# a\rb\nc", ["# a\rb", "c"])])
def test_cr_ends_a_line_of_an_ssh_file_only_without_lf(tmp_path: Path, content: bytes, lines: list[str]) -> None:
    (tmp_path / "known_hosts").write_bytes(content)
    assert read_lines(tmp_path / "known_hosts") == lines


def test_quotes_in_ansible_cfg_are_not_part_of_the_value(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "ansible.cfg").write_text('[defaults]\nremote_user = "ops"\n')
    (tmp_path / "hosts").write_text("[etcd]\nm1\n")
    monkeypatch.setenv("ANSIBLE_CONFIG", str(tmp_path))
    assert load_inventory(tmp_path / "hosts").host("m1").user == "ops"

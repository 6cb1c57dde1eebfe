"""Unambiguous shorthand loads and matches the schema; otherwise the error shows the corrected line."""

import codecs
from pathlib import Path

import pytest
import yaml
from jsonschema import Draft202012Validator

from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.core.inventory.schema import inventory_schema
from orchestrator.distros import DISTROS
from orchestrator.errors import UsageError

HEAD = "format: 1\ncluster: prod\ndistribution: kubeadm\n"
MASTERS = "masters: {hosts: {m1: {address: 10.0.0.1}}}\n"
BY_ADDRESS = "masters: {hosts: {10.0.0.1: {address: 10.0.0.1}}}\n"
HOOK = "policies: {volumes: {hook: [put], 'on': laptop, rerunnable: %s}}\n"
SCHEMA = Draft202012Validator(inventory_schema(DISTROS))


def parsed(text: str) -> Inventory:
    return parse_inventory(read_yaml(HEAD + text), "x.yml", DISTROS)


@pytest.mark.parametrize(
    ("short", "explicit"),
    [
        ("masters: {hosts: {m1: 10.0.0.1}}", MASTERS),
        ("masters: {hosts: [m1: 10.0.0.1]}", MASTERS),
        ("masters: {hosts: [m1: {address: 10.0.0.1}]}", MASTERS),
        ("masters: [{name: m1, address: 10.0.0.1}]", MASTERS),
        ("masters: {hosts: [10.0.0.1]}", BY_ADDRESS),
        ("masters: {hosts: [address: 10.0.0.1]}", BY_ADDRESS),
        ("masters: {hosts: 10.0.0.1}", BY_ADDRESS),
        *(
            (f"{MASTERS}workers: {empty}", MASTERS)
            for empty in ("", "[]", "{}", "{hosts: }", "{hosts: []}", "{hosts: {}, settings: {user: a}}")
        ),
        (MASTERS + "defaults:\npolicies:\n", MASTERS),
        (MASTERS + "defaults: {known_hosts: a}", MASTERS + "defaults: {known_hosts: [a]}"),
        ("masters: [{address: a, host_key: ssh-rsa AAAA}]", "masters: [{address: a, host_key: [ssh-rsa AAAA]}]"),
        (MASTERS + "policies: {bump_revision: False}", MASTERS + "policies: {bump_revision: 'off'}"),
        (MASTERS + "policies: {bump_revision: off}", MASTERS + "policies: {bump_revision: 'off'}"),
        (MASTERS + HOOK % "True", MASTERS + HOOK % "true"),
    ],
)
def test_short_form_loads_and_matches_the_schema(short: str, explicit: str) -> None:
    assert parsed(short) == parsed(explicit)
    assert SCHEMA.is_valid(yaml.safe_load(HEAD + short))


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        ("masters:\n  hosts:\n    m1:\n", "write `m1: {address: m1}`"),
        (MASTERS + "defaults: {sudo: False}", "write `sudo: never`"),
        (MASTERS + "defaults: {sudo: NEVER}", 'did you mean "never"?'),
        (MASTERS + "policies: {bump_revision: true}", "write `bump_revision: auto`"),
        (MASTERS + "policies: {bump_revision: OFF}", "write `bump_revision: off`"),
        (MASTERS + "policies: {notify: tell}", 'write `notify: ["tell"]`'),
        ("masters:\n- 10.0.0.1\n- 10.0.0.256\n", "x.yml:6:3 masters.hosts.10.0.0.256.address:"),
        ("masters:\n- a\n- a\n", "x.yml:6:3 masters[1]: a is already in masters"),
        ("masters:\n- name: a\n  address: a\n  port: x\n", "x.yml:7:9 masters.hosts.a.port:"),
    ],
)
def test_error_shows_its_line_and_the_correction(text: str, fault: str) -> None:
    with pytest.raises(UsageError) as caught:
        parsed(text)
    (line,) = caught.value.message.splitlines()
    assert fault in line


def test_missing_header_keys_are_reported(tmp_path: Path) -> None:
    (tmp_path / "x.yml").write_text(MASTERS)
    with pytest.raises(UsageError, match=r"(?s)cluster: missing.*distribution: missing.*format: missing"):
        load_inventory(tmp_path / "x.yml")


@pytest.mark.parametrize(
    "text",
    [
        HEAD + MASTERS,
        "  [ETCD] \n\n\tm1 \t ansible_host=10.0.0.1  \n",
        "etcd:\n hosts:\n  m1: {ansible_host: 10.0.0.1}\n",
    ],
    ids=["native", "ini", "yaml"],
)
@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
@pytest.mark.parametrize(
    ("bom", "encoding"),
    [
        (b"", "utf-8"),
        (codecs.BOM_UTF8, "utf-8"),
        (codecs.BOM_UTF16_LE, "utf-16-le"),
        (codecs.BOM_UTF16_BE, "utf-16-be"),
    ],
)
def test_all_encodings_and_line_endings_load(
    text: str, line_end: str, bom: bytes, encoding: str, tmp_path: Path
) -> None:
    (tmp_path / "hosts").write_bytes(bom + f"{text}# Zürich\n".replace("\n", line_end).encode(encoding))
    assert [(host.name, host.address) for host in load_inventory(tmp_path / "hosts").hosts] == [("m1", "10.0.0.1")]

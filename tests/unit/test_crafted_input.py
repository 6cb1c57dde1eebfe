"""Crafted files and names are refused quickly, or work."""

import os
from xml.etree import ElementTree as Xml

import pytest
from pydantic import ValidationError

from orchestrator.adapters.config.fleet_file import load_fleet
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.ansible_groups import AnsibleInventory, _read_sections
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.fleet import ClusterResult, junit_xml
from orchestrator.errors import UsageError


@pytest.mark.parametrize("use", ["*long", "{*long : 1}"])
def test_aliases_cannot_repeat_a_long_text_without_a_limit(use):
    (fault,) = read_yaml(f"a: &long {'x' * 1_000_000}\nb: [{', '.join([use] * 100)}]\n").faults
    assert "characters once its aliases are expanded" in str(fault)


def test_a_plan_is_refused_at_the_first_invalid_item_of_each_list():
    def count_errors(items):
        with pytest.raises(ValidationError) as raised:
            Plan.model_validate({"phases": [{"steps": [{}] * items}] * items, "findings": [{}] * items})
        return raised.value.error_count()

    assert count_errors(100) == count_errors(1)


def test_an_ansible_line_has_a_limit():
    with pytest.raises(UsageError, match="line 2: it exceeds the limit"):
        _read_sections(AnsibleInventory(), f"[etcd]\nmaster-1 a='{'x' * 3_000_000}'\n")


def test_escapes_in_a_name_do_not_reach_junit():
    result = ClusterResult(cluster="a\x1b[31m.yml", inventory="", what="")
    assert Xml.fromstring(junit_xml("status", [result]))[0].get("name") == "a?[31m.yml"


def test_a_fleet_names_the_inventory_whose_path_is_not_utf8(tmp_path, monkeypatch):
    (tmp_path / "fleet.yml").write_text("format: 1\nclusters:\n- inventories: '*.yml'\n")
    # macOS cannot create such a file.
    monkeypatch.setattr(type(tmp_path), "glob", lambda *_: [tmp_path / os.fsdecode(b"caf\xe9.yml")])
    with pytest.raises(UsageError, match=r"caf.*is not valid UTF-8"):
        load_fleet(tmp_path / "fleet.yml")

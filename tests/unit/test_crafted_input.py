"""Crafted files and names are refused quickly, or work."""

import os
from xml.etree import ElementTree as Xml

import pytest
from pydantic import ValidationError

from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.ansible_groups import AnsibleInventory, _read_sections
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.fleet import ClusterResult, junit_xml
from orchestrator.distros import DISTROS
from orchestrator.errors import UsageError

LONG = "x" * 1_000_000


@pytest.mark.parametrize(
    "text",
    [
        f"a: &long {LONG}\nb: [{'*long, ' * 100}]",
        f"a: &long {LONG}\nb: [{'{*long : 1}, ' * 100}]",
        f"a: &long {LONG}\nb: {{{'*long : 1, ' * 100}}}",
        f"a: &long !{LONG} 1\nb: [{'*long, ' * 100}]",
        f"? {LONG}\n: [{'1, ' * 100}]",
    ],
    ids=["value", "key", "duplicate key", "tag", "path"],
)
def test_a_document_cannot_repeat_a_long_text_without_a_limit(text):
    (fault,) = read_yaml(text).faults
    assert "characters once its aliases and paths are expanded" in str(fault)


def test_hosts_cannot_inherit_a_long_text_without_a_limit():
    hosts = ", ".join(f"m{number}: {{address: m{number}}}" for number in range(100))
    document = read_yaml(f"defaults: {{key: {LONG}}}\nmasters: {{hosts: {{{hosts}}}}}")
    with pytest.raises(UsageError, match="characters in its hosts' settings"):
        parse_inventory(document, "cluster.yml", DISTROS)


def test_a_plan_is_refused_at_the_first_invalid_item_of_each_list():
    def count_errors(items):
        with pytest.raises(ValidationError) as raised:
            Plan.model_validate({"phases": [{"steps": [{}] * items}] * items, "findings": [{}] * items})
        return raised.value.error_count()

    assert count_errors(100) == count_errors(1)


def test_an_ansible_line_has_a_limit():
    with pytest.raises(UsageError, match="line 2: it exceeds the limit"):
        _read_sections(AnsibleInventory(), f"[etcd]\nmaster-1 a='{'x' * 3_000_000}'\n")


@pytest.mark.parametrize(("name", "shown"), [(b"a\x1b[31m.yml", "a?[31m.yml"), (b"caf\xe9.yml", "caf?.yml")])
def test_junit_is_valid_whatever_an_inventory_is_named(name, shown):
    result = ClusterResult(cluster=os.fsdecode(name), inventory="", what=os.fsdecode(name))
    assert Xml.fromstring(junit_xml("status", [result]).encode())[0].get("name") == shown

"""A host's line in an Ansible inventory is split as Ansible's `shlex` does it, but in linear time."""

import shlex
import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orchestrator.core.inventory.ansible_groups import read_groups
from orchestrator.core.inventory.shell_words import split_words


@given(st.text(" \t\xa0#'\"\\a=", max_size=12))
def test_words_are_those_of_shlex(line):
    try:
        expected = shlex.split(line, comments=True)
    except ValueError:
        with pytest.raises(ValueError, match="a quote is not closed"):
            split_words(line)
    else:
        assert split_words(line) == expected


@pytest.mark.parametrize("quote", ["'", '"'])
def test_lines_with_a_large_ca_bundle_are_read_quickly(quote):
    bundle = "-----BEGIN CERTIFICATE-----" + ("A" * 64 + r"\n") * 7400
    lines = [f"master-{number} ca={quote}{bundle}{quote} ansible_user=ops" for number in range(7)]
    start_s = time.process_time()
    inventory = read_groups("\n".join(["[etcd]", *lines]), None)
    assert time.process_time() - start_s < 2
    assert inventory.hosts["master-6"] == {"ca": bundle, "ansible_user": "ops"}

"""What a host says may be anything: every parser of it answers, or raises its own error, within bounded time.

Parsers are found by their names, `parse_...` and `read_...`, and called by the types of their parameters: a new one is
covered without a line here. Errors of its own are those that its docstring, or its module's, names after "Raises".
"""

from __future__ import annotations

import dataclasses
import re
import shlex
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from orchestrator.distros import DISTROS
from tests.support import builders
from tests.support.hostile_hosts import (
    ARGUMENT_FACTORIES,
    HONEST,
    HOSTILE_STRINGS,
    MASTER,
    PARSERS,
    POISON,
    replace_every_third_fact,
    run_all_checks,
    views_with_facts,
)

hostile = st.lists(st.sampled_from(HOSTILE_STRINGS) | st.text(max_size=9), max_size=9).map("".join) | st.sampled_from(
    HOSTILE_STRINGS
)
few = settings(max_examples=20)
"""`make fuzz` tries many more."""


def test_parsers_are_found() -> None:
    assert {
        "core.hosts.fact_blocks.parse_facts",
        "core.hosts.parse_host.parse_claim",
        "core.runs.markers.parse_settle",
    } <= {*PARSERS}
    assert not {
        name: kind for name, it in PARSERS.items() for kind in it.kinds.values() if kind not in ARGUMENT_FACTORIES
    }


@pytest.mark.parametrize("name", PARSERS)
@few
@given(text=hostile)
def test_hostile_words_raise_no_foreign_error(name: str, text: str) -> None:
    PARSERS[name].call(text)


@pytest.mark.parametrize("distro", DISTROS)
@few
@given(text=hostile)
def test_hostile_master_ends_no_check(distro: str, text: str) -> None:
    run_all_checks(views_with_facts(distro, replace_every_third_fact(text)))


@pytest.mark.parametrize("name", MASTER)
@few
@given(data=st.data())
def test_one_wrong_word_of_a_master_ends_no_check(name: str, data: st.DataObject) -> None:
    """All else is as a real host said it, so that the word gets far."""
    text = MASTER[name]
    places = [found.span() for found in re.finditer(r"[^\s=,\"']+", text)] or [(0, len(text))]
    start, end = data.draw(st.sampled_from(places))
    word = data.draw(st.sampled_from((*HOSTILE_STRINGS, f"{text[start:end]}{POISON}")))
    run_all_checks(views_with_facts("kublr", MASTER | {name: text[:start] + word + text[end:]}))


def test_route_that_is_no_number_ends_no_check() -> None:
    run_all_checks(
        views_with_facts(
            "kublr",
            MASTER | {"routes": "Iface\neth0 00000000 0100000A 3 0 0 0 00000000\neth0 x 00000000 1 0 0 0 00FFFFFF\n"},
        )
    )


def test_commands_for_the_operator_quote_what_a_host_says() -> None:
    """Every text of a view is hostile: pasted into a shell, a remedy must not run it."""
    views = {name: poisoned(view) for name, view in HONEST.items()}
    found = run_all_checks({name: builders.altered(view, data_entries=("restore.db",)) for name, view in views.items()})
    said = [finding.remedy for finding in found if "curl x" in finding.remedy]
    assert said
    for remedy in said:
        assert any(POISON in word for word in shlex.split(remedy)), remedy


def poisoned(value: Any) -> Any:
    """The same value with the poison behind every path in it."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        parts = {it.name: poisoned(getattr(value, it.name)) for it in dataclasses.fields(value)}
        return dataclasses.replace(value, **parts)
    if isinstance(value, tuple):
        return tuple(poisoned(it) for it in value)
    return f"{value}{POISON}" if isinstance(value, str) and value.startswith("/") else value

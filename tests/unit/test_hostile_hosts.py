"""Every parser of host output returns or raises a documented error in bounded time, whatever the input.

Parsers are discovered by the prefixes `parse_` and `read_` and called according to their parameter types, so a new
parser is covered automatically. Its documented errors are those after "Raises" in its own or its module's docstring.
"""

import dataclasses
import re
import shlex
from random import Random
from typing import Any

import pytest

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


def hostile_texts(seed: str, count: int) -> list[str]:
    """Return texts joined from hostile strings, the same in every run. `make fuzz` tries many more."""
    rng = Random(seed)
    return ["".join(rng.choices(HOSTILE_STRINGS, k=rng.randint(1, 9))) for _ in range(count)]


def test_parsers_are_found() -> None:
    assert {
        "core.model.fact_blocks.parse_facts",
        "core.hosts.parse_host.parse_run_lock",
        "core.runs.markers.parse_settle",
    } <= {*PARSERS}
    assert not {
        name: kind
        for name, parser in PARSERS.items()
        for kind in parser.kinds.values()
        if kind not in ARGUMENT_FACTORIES
    }


@pytest.mark.parametrize("name", PARSERS)
def test_parser_raises_only_documented_errors(name: str) -> None:
    for text in (*HOSTILE_STRINGS, *hostile_texts(name, 5)):
        PARSERS[name].call(text)


@pytest.mark.parametrize("distro", DISTROS)
def test_hostile_facts_do_not_crash_checks(distro: str) -> None:
    for text in hostile_texts(distro, 20):
        run_all_checks(views_with_facts(distro, replace_every_third_fact(text)))


@pytest.mark.parametrize("name", MASTER)
def test_one_hostile_word_does_not_crash_checks(name: str) -> None:
    """All other facts come from a real host, so that the hostile word gets past the early validation."""
    text, rng = MASTER[name], Random(name)
    spans = [match.span() for match in re.finditer(r"[^\s=,\"']+", text)] or [(0, len(text))]
    for start, end in rng.choices(spans, k=6):
        word = rng.choice((*HOSTILE_STRINGS, f"{text[start:end]}{POISON}"))
        run_all_checks(views_with_facts("kublr", MASTER | {name: text[:start] + word + text[end:]}))


def test_non_numeric_route_does_not_crash_checks() -> None:
    run_all_checks(
        views_with_facts(
            "kublr",
            MASTER | {"routes": "Iface\neth0 00000000 0100000A 3 0 0 0 00000000\neth0 x 00000000 1 0 0 0 00FFFFFF\n"},
        )
    )


def test_remedies_quote_host_output() -> None:
    """Every path in the facts contains a shell command. Pasting a remedy into a shell must not run that command."""
    facts_by_host = {name: poisoned(facts) for name, facts in HONEST.items()}
    findings = run_all_checks(
        {name: builders.altered(facts, data_entries=("restore.db",)) for name, facts in facts_by_host.items()}
    )
    remedies = [finding.remedy for finding in findings if "curl x" in finding.remedy]
    assert remedies
    for remedy in remedies:
        assert any(POISON in word for word in shlex.split(remedy)), remedy


def poisoned(value: Any) -> Any:
    """Return a copy of the value with ``POISON`` appended to every path."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        parts = {field.name: poisoned(getattr(value, field.name)) for field in dataclasses.fields(value)}
        return dataclasses.replace(value, **parts)
    if isinstance(value, tuple):
        return tuple(poisoned(item) for item in value)
    return f"{value}{POISON}" if isinstance(value, str) and value.startswith("/") else value

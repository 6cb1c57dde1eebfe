"""What a host says may be anything: every parser of it answers, or raises its own error, within bounded time.

Parsers are found by their names, `parse_...` and `read_...`, and called by the types of their parameters: a new one is
covered without a line here. Errors of its own are those that its docstring, or its module's, names after "Raises".
"""

from __future__ import annotations

import builtins
import contextlib
import dataclasses
import importlib
import inspect
import re
import shlex
import time
import typing
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import orchestrator
from orchestrator.core.checks import Method, check_all
from orchestrator.core.hosts.static_pods import StaticPod
from orchestrator.core.hosts.view import MasterView
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.plan import MasterFacts
from orchestrator.core.model.restored import Restored
from orchestrator.distros import DISTROS
from orchestrator.etcd.contents import Contents, ContentsReader
from orchestrator.etcd.ids import ClusterIds
from orchestrator.etcd.snapshot import SnapshotFacts
from tests.facts_text import facts_text
from tests.unit import builders
from tests.unit.distros.recordings import host, recorded

PACKAGE = Path(orchestrator.__file__).parent
ROOMS = ("core/hosts", "core/proof", "core/runs", "core/snapshots", "core/transfer", "core/cost", "distros")
FILES = ("etcd/members.py", "etcd/ids.py", "etcd/kubernetes.py", "etcd/versions.py", "etcd/wal.py")
OPERATORS = {"parse_location", "parse_destination", "parse_period", "parse_selector"}
"""These parse what an operator types."""

MASTER, HOST, PLAN, HONEST = recorded("master"), host(), builders.plan(), builders.masters(quorum=True)

POISON = "zz;curl x|sh #"
DEEP = "[" * 5000
WORDS = (
    *("", " ", "\n", "\t", "=", ":", "-", "/", "\\", "%n", "[]", "{}", "none", "null"),
    *("0", "-1", "9" * 30, "\u00b2", "1e9", "'", '""', "$(reboot)", POISON, "\x1b[2J", "\x00", "\ufffd"),
    *("act", "ended", "have", "fenced", "settled", "keys", "sees"),  # our own markers
    *("a: 2001-13-45\n", DEEP, f"HTTP/1.1 200 OK\n\n{DEEP}"),
    *("HTTP/1.1 200 OK\r\n\r\n", '{"header":{"revision":1},"hash":-1}', "Id=a\nLoadState=", "- a: {"),
)
PROCESSOR_S = 10.0
"""For 50,000 characters. A parser needs some milliseconds for it; one that is quadratic needs minutes."""

hostile = st.lists(st.sampled_from(WORDS) | st.text(max_size=9), max_size=9).map("".join) | st.sampled_from(WORDS)
few = settings(max_examples=20)
"""`make fuzz` tries many more."""


@dataclass(frozen=True)
class Parser:
    """A function with the types of the parameters that a caller must give, and the facts that its module declares."""

    function: Callable[..., object]
    kinds: Mapping[str, object]
    errors: tuple[type[Exception], ...]
    facts: tuple[str, ...]

    def call(self, text: str) -> None:
        """Call it with what a host says: alone and, if its module reads facts, as the value of each."""
        for said in (text, facts_text(dict.fromkeys(self.facts, text))):
            with contextlib.suppress(*self.errors):
                self.function(**{name: MAKERS[kind](said) for name, kind in self.kinds.items()})


def one_in_three(text: str) -> dict[str, str]:
    """The facts of a real host, of which every third is that text."""
    names = [*MASTER, *declared_facts()]
    return {name: text if (len(text) + at) % 3 == 0 else MASTER.get(name, "") for at, name in enumerate(names)}


MAKERS: dict[object, Callable[[str], object]] = {
    str: str,
    bytes: lambda text: text.encode("utf-8", "replace"),
    Iterable[bytes]: lambda text: [text.encode("utf-8", "replace")],
    Contents: lambda _: ContentsReader().result(),
    Output: lambda text: Output(0, text.encode("utf-8", "replace")),
    Mapping[str, str]: one_in_three,
    dict[str, str]: one_in_three,
    Sequence[str]: lambda text: [text, text[::-1]],
    frozenset[str]: lambda _: frozenset(("10.0.0.1", "fe80::1")),
    float: lambda _: 0.0,
    int: len,
    Host: lambda _: HOST,
    MasterView: lambda _: MasterView("master-1"),
    Iterable[StaticPod]: lambda _: builders.PODS,
    MasterFacts: lambda _: PLAN.facts[0],
    Restored: lambda _: PLAN.restored,
    ClusterIds: lambda _: ClusterIds("1", {}),
    SnapshotFacts: lambda _: builders.snapshot_facts(),
}


def modules() -> dict[str, ModuleType]:
    files = [file for room in ROOMS for file in sorted((PACKAGE / room).glob("*.py"))]
    paths = [file.relative_to(PACKAGE).with_suffix("") for file in (*files, *map(PACKAGE.joinpath, FILES))]
    names = [".".join(path.parts) for path in paths]
    return {name: importlib.import_module(f"orchestrator.{name}") for name in names}


@cache
def declared_facts() -> tuple[str, ...]:
    """The names of all facts, with `0` for what a script fills in."""
    return tuple(sorted({name for module in modules().values() for name in facts_of(module)}))


@cache
def known_errors() -> dict[str, type[Exception]]:
    """All errors by name: a parser may pass on one that its own module does not import."""
    found = (it for module in (builtins, *modules().values()) for it in vars(module).items())
    return {name: it for name, it in found if isinstance(it, type) and issubclass(it, Exception)}


def facts_of(module: ModuleType) -> tuple[str, ...]:
    declared: Mapping[str, str] = getattr(module, "FACTS", {})
    names = {name for texts in declared.values() for name in texts.split()}
    named = {name.replace("*", part, 1) for name in names for part in ("etcd", "api", "0")}
    return tuple(sorted(name.replace("*", "0") for name in named))


def parsers() -> dict[str, Parser]:
    return {
        f"{name}.{function.__name__}": described(function, module)
        for name, module in modules().items()
        for function in vars(module).values()
        if inspect.isfunction(function) and function.__module__ == module.__name__
        if function.__name__.startswith(("parse_", "read_")) and function.__name__ not in OPERATORS
    }


def described(function: Callable[..., object], module: ModuleType) -> Parser:
    hints = typing.get_type_hints(function)
    given_by_name = (inspect.Parameter.POSITIONAL_OR_KEYWORD, inspect.Parameter.KEYWORD_ONLY)
    parameters = inspect.signature(function).parameters.values()
    needed = [it.name for it in parameters if it.default is it.empty and it.kind in given_by_name]
    of_all = [text for it in vars(module).values() if "like all parsers here" in (text := str(it.__doc__))]
    told = set(re.findall(r"[Rr]aises\s+`*(\w+)", " ".join((str(module.__doc__), str(function.__doc__), *of_all))))
    errors = tuple(known for name, known in known_errors().items() if name in told)
    return Parser(function, {name: hints[name] for name in needed}, errors, facts_of(module))


PARSERS = parsers()


def test_parsers_are_found() -> None:
    assert {"core.hosts.facts.parse_facts", "distros.common.parse_claim", "core.runs.markers.parse_settle"} <= {
        *PARSERS
    }
    assert not {name: kind for name, it in PARSERS.items() for kind in it.kinds.values() if kind not in MAKERS}


@pytest.mark.parametrize("name", PARSERS)
@few
@given(text=hostile)
def test_hostile_words_raise_no_foreign_error(name: str, text: str) -> None:
    PARSERS[name].call(text)


@pytest.mark.slow
@pytest.mark.parametrize("name", PARSERS)
def test_long_words_take_no_long_time(name: str) -> None:
    for word in WORDS:
        began_s = time.process_time()
        PARSERS[name].call(word * (50_000 // max(1, len(word))))
        assert time.process_time() - began_s < PROCESSOR_S, word


def seen(distro: str, facts: dict[str, str]) -> dict[str, MasterView]:
    """What a master with these facts and two honest ones show, read by that distribution."""
    reader = DISTROS[distro]
    view = reader.read_host(HOST, facts, 0.0)
    if reader.look_at_volume(HOST, view):
        view = reader.read_volume(view, facts)
    return HONEST | {"master-1": view}


def checked(views: Mapping[str, MasterView]) -> list[Finding]:
    ways = (Method("aided"), Method("manual"))
    cluster, snapshot = PLAN.inventory, PLAN.snapshot
    return [finding for way in ways for finding in check_all(cluster, snapshot, views, frozenset(), way)]


@pytest.mark.parametrize("distro", DISTROS)
@few
@given(text=hostile)
def test_hostile_master_ends_no_check(distro: str, text: str) -> None:
    checked(seen(distro, one_in_three(text)))


@pytest.mark.parametrize("name", MASTER)
@few
@given(data=st.data())
def test_one_wrong_word_of_a_master_ends_no_check(name: str, data: st.DataObject) -> None:
    """All else is as a real host said it, so that the word gets far."""
    text = MASTER[name]
    places = [found.span() for found in re.finditer(r"[^\s=,\"']+", text)] or [(0, len(text))]
    start, end = data.draw(st.sampled_from(places))
    word = data.draw(st.sampled_from((*WORDS, f"{text[start:end]}{POISON}")))
    checked(seen("kublr", MASTER | {name: text[:start] + word + text[end:]}))


def test_route_that_is_no_number_ends_no_check() -> None:
    checked(
        seen(
            "kublr",
            MASTER | {"routes": "Iface\neth0 00000000 0100000A 3 0 0 0 00000000\neth0 x 00000000 1 0 0 0 00FFFFFF\n"},
        )
    )


def test_commands_for_the_operator_quote_what_a_host_says() -> None:
    """Every text of a view is hostile: pasted into a shell, a remedy must not run it."""
    views = {name: poisoned(view) for name, view in HONEST.items()}
    found = checked({name: builders.altered(view, data_entries=("restore.db",)) for name, view in views.items()})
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

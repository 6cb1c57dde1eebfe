"""docs/reference/ is accurate: generated pages are current, and the checks and exit codes match the code."""

from __future__ import annotations

import ast
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from orchestrator import errors
from orchestrator.core.model.finding import OVERRIDABLE
from orchestrator.errors import InterruptedRunError, OrchestratorError
from tools.docs import PAGES, markdown
from tools.docs.markdown import ROOT, read

REFERENCE = ROOT / "docs" / "reference"
CHECKS = {row[0].strip("`"): row[1:] for row in markdown.table(read(REFERENCE / "checks.md"), "check")}
EXIT_CODES = markdown.table(read(REFERENCE / "exit-codes.md"), "exit")


@pytest.mark.parametrize(("path", "page"), PAGES.items(), ids=lambda value: getattr(value, "name", ""))
def test_the_generated_pages_are_current(path: Path, page: Callable[[], str]) -> None:
    assert read(path) == page(), "run: make docs-reference"


# --- Exit codes -----------------------------------------------------------------------------------------


def every_error() -> Iterator[type[OrchestratorError]]:
    yield OrchestratorError
    yield from (kind for kind in OrchestratorError.__subclasses__() if kind.__module__ == errors.__name__)


def codes_in(text: str) -> set[int]:
    return {int(code) for code in re.findall(r"\b\d+\b", text)}


def codes_of(kind: type[OrchestratorError]) -> set[int]:
    if kind is InterruptedRunError:
        return {InterruptedRunError("", signal_number=number).exit_code for number in (1, 2, 15)}
    return {kind.exit_code}


def test_documented_exit_codes_match_errors() -> None:
    documented = {row[1].strip("`"): codes_in(row[0]) for row in EXIT_CODES if row[1]}
    assert documented == {kind.__name__: codes_of(kind) for kind in every_error()}
    assert {code for row in EXIT_CODES if not row[1] for code in codes_in(row[0])} == {0, 2}


def test_error_tree_in_docstring_matches_errors() -> None:
    tree = dict(re.findall(r"(\w+Error) +([\d, ]+?) {3}", errors.__doc__ or ""))
    assert {name: codes_in(codes) for name, codes in tree.items()} == {
        kind.__name__: codes_of(kind) for kind in every_error()
    }


# --- Checks ---------------------------------------------------------------------------------------------

CHECK_FILES = tuple(f"core/checks/{path.name}" for path in (ROOT / "orchestrator/core/checks").glob("*.py"))
DISTROS = tuple(f"distros/{path.name}" for path in (ROOT / "orchestrator/distros").glob("*.py"))
APP = tuple(str(path.relative_to(ROOT / "orchestrator")) for path in (ROOT / "orchestrator/app").rglob("*.py"))
FINDING_SOURCES = (*CHECK_FILES, *DISTROS, *APP, "core/plans/undo/rollback.py")
SNAPSHOT_READER_CHECKS = {"unhashed"}
"""Checks that the snapshot reader makes itself, without creating a finding."""


def finding_calls(files: tuple[str, ...]) -> Iterator[tuple[str, str, ast.Call]]:
    """Yield the check name, the called function and the call node for each call that creates a finding."""
    for file in files:
        for node in ast.walk(ast.parse(read(ROOT / "orchestrator" / file))):
            if isinstance(node, ast.Call):
                yield from ((name, ast.unparse(node.func), node) for name in _names(node))


def _names(call: ast.Call) -> Iterator[str]:
    called = ast.unparse(call.func)
    arguments = [keyword.value for keyword in call.keywords if called == "Finding" and keyword.arg == "name"]
    arguments += call.args[:1] if called in ("block", "warn", "unchecked") else []
    yield from (value.value for value in arguments if isinstance(value, ast.Constant) and isinstance(value.value, str))


def test_every_check_has_its_row_and_every_row_its_check() -> None:
    assert list(CHECKS) == sorted(CHECKS)
    assert set(CHECKS) == {name for name, _, _ in finding_calls(FINDING_SOURCES)} | SNAPSHOT_READER_CHECKS


def test_documented_severities_match_checks() -> None:
    for name, called, _ in finding_calls(FINDING_SOURCES):
        word = {"block": "blocker", "warn": "warning"}.get(called)
        assert word is None or word in CHECKS[name][0], name


def test_documented_overrides_match_checks() -> None:
    listed = {name for name, (_, override, _) in CHECKS.items() if override == "yes"}
    overridable = {
        name
        for name, _, call in finding_calls(FINDING_SOURCES)
        if any(keyword.arg == "can_override" for keyword in call.keywords)
    }
    assert listed == overridable | SNAPSHOT_READER_CHECKS == set(OVERRIDABLE)

"""docs/reference/ is accurate: the checks and exit codes match the code."""

import ast
import re
from collections.abc import Iterator

from orchestrator import errors
from orchestrator.core.model.check_name import Check
from orchestrator.core.option_values import OVERRIDABLE
from orchestrator.errors import InterruptedRunError, OrchestratorError
from tests.unit.source import calls_of
from tools.docs import markdown
from tools.docs.markdown import ROOT, read

REFERENCE = ROOT / "docs" / "reference"
CHECKS = {row[0].strip("`"): row[1:] for row in markdown.table(read(REFERENCE / "checks.md"), "check")}
EXIT_CODES = markdown.table(read(REFERENCE / "exit-codes.md"), "exit")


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


# --- Checks ---------------------------------------------------------------------------------------------

FINDING_SOURCES = (
    *("core/checks/", "core/diagnosis/", "core/leaders/", "distros/", "app/"),
    *("core/plans/undo/rollback.py", "core/runs/api_access.py", "core/health/budgets.py", "core/backups/"),
)
SNAPSHOT_READER_CHECKS = {"unhashed"}
"""Checks that the snapshot reader makes itself, without creating a finding."""


def finding_calls() -> Iterator[tuple[str, str, ast.Call]]:
    """Yield the check name, the called function and the call node for each call that creates a finding."""
    for module, called, call in calls_of("Finding", "block", "warn", "unchecked"):
        named = [keyword.value for keyword in call.keywords if keyword.arg == "name"]
        for name in named if called == "Finding" else call.args[:1]:
            if module.startswith(FINDING_SOURCES) and ast.unparse(name).startswith("Check."):
                yield Check[name.attr], called, call


def test_every_check_has_its_row_and_every_row_its_check() -> None:
    assert set(CHECKS) == set(Check) == {name for name, _, _ in finding_calls()} | SNAPSHOT_READER_CHECKS


def test_documented_severities_match_checks() -> None:
    for name, called, _ in finding_calls():
        word = {"block": "blocker", "warn": "warning"}.get(called)
        assert word is None or word in CHECKS[name][0], name


def test_documented_overrides_match_checks() -> None:
    listed = {name for name, (_, override, _) in CHECKS.items() if override == "yes"}
    overridable = {
        name for name, _, call in finding_calls() if any(keyword.arg == "can_override" for keyword in call.keywords)
    }
    overridable.add(Check.FILES_DIFFER)  # it never blocks; its override makes `put-back` write more
    overridable.add(Check.SUDO_LOG)  # nor does this; its override lets encryption keys pass
    assert listed == overridable | SNAPSHOT_READER_CHECKS == set(OVERRIDABLE)

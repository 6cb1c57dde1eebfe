"""Output of findings and errors."""

from orchestrator.adapters.screen.check_tables import print_check
from orchestrator.adapters.screen.errors import print_error
from orchestrator.errors import RefusedError, UsageError
from tests.support.observations import check_result
from tests.support.screens import Printed
from tests.unit.core.report.sample_findings import FINDINGS, HOSTS


def test_override_is_suggested_once_and_only_if_allowed(printed: Printed) -> None:
    text = printed(print_check, check_result(FINDINGS, HOSTS), width=200)
    assert text.count("--override quorum-healthy") == 1
    assert text.count("--override other-cluster") == 1
    assert text.count("--override") == 2


def test_no_findings(printed: Printed) -> None:
    assert printed(print_check, check_result((), HOSTS)) == "0 blockers, 0 warnings; 5 of 5 hosts are fine.\n"
    assert printed(print_check, check_result((), HOSTS[:1])) == "0 blockers, 0 warnings; 1 of 1 host is fine.\n"
    assert printed(print_check, check_result(())) == "0 blockers, 0 warnings.\n"


def test_json() -> None:
    document = check_result(FINDINGS, HOSTS).document()
    assert (document.format, document.kind, document.ok) == (1, "check", False)
    assert document.findings[0] == FINDINGS[0]
    assert check_result(FINDINGS[3:]).document().ok


def test_error_wraps_message_but_not_command(printed: Printed) -> None:
    next_command = "orchestrator check -i " + "x" * 90
    error = RefusedError("master-1: " + "the data volume is not there " * 4)
    text = printed(print_error, error, next_command, width=40)
    *lines, command = text.splitlines()
    assert command == f"next: {next_command}"
    assert " ".join(line.strip() for line in lines) == f"error: {error.message.rstrip()}"
    assert max(map(len, lines)) <= 40


def test_error_preserves_list_of_inventory_problems(printed: Printed) -> None:
    error = UsageError("a.yml has 2 faults:\n  a.yml:3:1 x: unknown key\n  a.yml:4:1 y: unknown key")
    assert printed(print_error, error, "vi +3 a.yml") == f"error: {error.message}\nnext: vi +3 a.yml\n"


def test_error_does_not_interpret_markup(printed: Printed) -> None:
    assert printed(print_error, RefusedError("[bold]x :warning:")) == "error: [bold]x :warning:\n"


def test_error_replaces_control_characters(printed: Printed) -> None:
    """A halted run's message ends with what a host printed."""
    text = printed(print_error, RefusedError("master-1: \x1b[2Jgone\x07\nnext line"), "x")
    assert text == "error: master-1: ?[2Jgone?\\nnext line\nnext: x\n"

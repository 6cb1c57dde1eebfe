"""A command that fails with `--json` prints its failure as a document on standard output."""

import json
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from harness.command_tree import commands, needed, takes
from harness.next_steps import assert_next_steps
from harness.snapshots import BINARIES
from orchestrator.app.session.session import Session
from orchestrator.cli import exit as ending
from orchestrator.cli.exit import show
from orchestrator.cli.main import main
from orchestrator.errors import RefusedError
from tests.support.observations import check_result

RunCli = Callable[..., tuple[int, str, str]]


@pytest.fixture
def run_cli(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> RunCli:
    """A function that runs a command and returns its exit code, stdout and stderr."""

    def run(*words: str) -> tuple[int, str, str]:
        monkeypatch.setattr(sys, "argv", ["orchestrator", *words])
        monkeypatch.setattr(ending, "_json_printed", False)
        with pytest.raises(SystemExit) as stop:
            main()
        out, err = capsys.readouterr()
        assert isinstance(stop.value.code, int)
        assert_next_steps(words, stop.value.code, out, err)
        return stop.value.code, out, err

    return run


@pytest.mark.parametrize("path", [path for path, command in commands() if takes(command, "--json")], ids=" ".join)
def test_every_command_prints_its_failure(path: list[str], run_cli: RunCli, tmp_path: Path) -> None:
    missing = str(tmp_path / "missing.yml")
    tool = ["--etcd", str(BINARIES)] if path == ["rehearse"] else []
    code, out, err = run_cli(*path, *needed(path, missing), *tool, "--json")
    document: dict[str, Any] = json.loads(out)
    other = {"no inventory": "orchestrator init --help", "no fleet file": "orchestrator fleet --help"}
    assert document == {
        "format": 1,
        "kind": "error",
        "error": document["error"],
        "details": "",
        "next": next((command for words, command in other.items() if words in document["error"]), f"ls -l {tmp_path}"),
        "exit_code": 64,
        "down": {},
        "log": document["log"],
    }
    assert code == 64
    assert err.endswith(f"error: {document['error']}\nlog: {document['log']}\nnext: {document['next']}\n")


@pytest.mark.parametrize("words", [["plan", "--json"], ["plan", "--json", "--no-such-option"]], ids=" ".join)
def test_usage_error_is_printed_as_json(words: list[str], run_cli: RunCli) -> None:
    code, out, err = run_cli(*words)
    document = json.loads(out)
    assert (code, document["exit_code"], document["next"]) == (64, 64, "orchestrator plan --help")
    assert err.endswith("next: orchestrator plan --help\n")


def test_stdout_is_empty_without_json_option(run_cli: RunCli) -> None:
    assert run_cli("check", "-i", "/missing.yml")[1] == ""


def test_failure_after_result_prints_no_second_document(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "argv", ["orchestrator", "check", "--json"])
    monkeypatch.setattr(ending, "_json_printed", False)
    with pytest.raises(SystemExit) as stop:
        show(check_result((), error=RefusedError("blocked")), Session(), as_json=True)
    assert stop.value.code == 3
    assert json.loads(capsys.readouterr().out)["kind"] == "check"

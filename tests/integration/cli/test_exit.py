"""A command that cannot write its output prints two lines and sets an exit code, without a traceback."""

import errno
import io
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from harness.ports import free_ports
from orchestrator.app.session.session import Session
from orchestrator.cli.exit import show
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.result import RunResult
from orchestrator.errors import HaltedError
from tests.support import builders

PROGRAM = (sys.executable, "-m", "orchestrator")


class FullFile(io.StringIO):
    """A file on a full disk."""

    def write(self, _: str) -> int:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


@pytest.mark.parametrize("arguments", [("--help",), ("schema", "plan"), ("check", "--help")], ids=" ".join)
def test_full_disk_is_reported(arguments: tuple[str, ...]) -> None:
    with Path("/dev/full").open("w") as full:
        result = subprocess.run([*PROGRAM, *arguments], stdout=full, stderr=subprocess.PIPE, text=True, check=False)
    assert result.returncode == 1
    assert [line for line in result.stderr.splitlines() if not line.startswith("log: ")] == [
        "error: cannot write to standard output: No space left on device",
    ]


@pytest.mark.parametrize("arguments", [("schema", "plan"), ("--help",), ("--version",)], ids=" ".join)
def test_closed_pipe_does_not_change_exit_code(arguments: tuple[str, ...]) -> None:
    """A successful restore must not appear to have failed because of `| head -1`."""
    reading, writing = os.pipe()
    os.close(reading)
    result = subprocess.run([*PROGRAM, *arguments], stdout=writing, stderr=subprocess.PIPE, text=True, check=False)
    os.close(writing)
    assert (result.returncode, result.stderr) == (0, "")


def test_exit_code_survives_closed_pipe_while_printing_tables() -> None:
    """By default, rich exits the process when the pipe is closed."""
    text = (
        "import sys; from orchestrator.adapters.screen.reporters import make_console\n"
        "from orchestrator.cli.streams import prepare_streams; prepare_streams()\n"
        "console = make_console(sys.stdout); console.print('one'); sys.stdout.flush(); console.print('two')\n"
        "sys.stdout.flush(); sys.exit(10)"
    )
    reading, writing = os.pipe()
    os.close(reading)
    result = subprocess.run([sys.executable, "-c", text], stdout=writing, stderr=subprocess.PIPE, check=False)
    os.close(writing)
    assert (result.returncode, result.stderr) == (10, b"")


@pytest.mark.parametrize("closed", ["<&-", ">&-", "2>&-", "<&- >&- 2>&-"])
def test_files_do_not_reuse_closed_standard_streams(closed: str, tmp_path: Path) -> None:
    """cron and some services start commands with closed standard streams."""
    text = (
        "import os, sys; from orchestrator.cli.streams import prepare_streams; prepare_streams()\n"
        f"file = open({str(tmp_path / 'journal')!r}, 'w'); print('result'); print('error', file=sys.stderr)\n"
        "sys.exit(0 if file.fileno() > 2 else 1)"
    )
    assert subprocess.run(["sh", "-c", f'"$0" -c "$1" {closed}', sys.executable, text], check=False).returncode == 0
    assert (tmp_path / "journal").read_text() == ""


def test_unwritable_file_is_reported(tmp_path: Path) -> None:
    variables = {
        **os.environ,
        "HOME": "/proc",
        "SHELL": "/bin/bash",
        "_TYPER_COMPLETE_TEST_DISABLE_SHELL_DETECTION": "1",
    }
    argv = [*PROGRAM, "--install-completion", "bash"]
    result = subprocess.run(argv, capture_output=True, text=True, check=False, env=variables)
    assert (result.returncode, result.stderr.splitlines()[0]) == (
        1,
        "error: cannot use /proc/.bashrc: No such file or directory",
    )


@pytest.mark.parametrize("arguments", [(), ("snapshot",), ("-h",), ("plan", "-h")], ids=" ".join)
def test_help_goes_to_stdout_and_succeeds(arguments: tuple[str, ...]) -> None:
    result = subprocess.run([*PROGRAM, *arguments], capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout.startswith("Usage: orchestrator")


@pytest.mark.parametrize(
    ("typed", "message", "code"),
    [
        (
            "restore -i {inventory} --snapshot x.db --confirm Prod",
            "not confirmed: the cluster is prod-1, not 'Prod'",
            5,
        ),
        ("check -i {inventory} --without master-9", "master-9 is not a host of prod-1; known: m1", 64),
        ("check", "no inventory orchestrator.yml: specify one with -i, or create one: orchestrator init", 64),
    ],
)
def test_wrong_name_is_refused_before_login(typed: str, message: str, code: int, tmp_path: Path) -> None:
    inventory = tmp_path / "cluster.yml"
    inventory.write_text(
        "format: 1\ncluster: prod-1\ndistribution: systemd\ndefaults: {config: none}\n"
        "masters: {hosts: {m1: {address: 127.0.0.1, port: 1}}}\n"
    )
    (tmp_path / "x.db").touch()
    argv = [*PROGRAM, *typed.format(inventory=inventory).split()]
    result = subprocess.run(argv, capture_output=True, text=True, check=False, cwd=tmp_path)
    assert message in result.stderr
    assert "Did you mean" not in result.stderr
    assert "connecting" not in result.stderr
    assert result.returncode == code


def test_unwritable_report_does_not_change_run_outcome(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "stdout", FullFile())
    show(CompletedRun(builders.plan(), RunResult(), 1.0), Session(), as_json=True)
    failed = CompletedRun(builders.plan(), RunResult(), 1.0, error=HaltedError("workers failed"))
    with pytest.raises(SystemExit, match="10"):
        show(failed, Session(), as_json=False)
    assert capsys.readouterr().err.count("cannot write the report: No space left on device\n") == 2


def test_run_report_is_printed_as_json(capsys: pytest.CaptureFixture[str]) -> None:
    show(CompletedRun(builders.plan(), RunResult(), 1.0), Session(), as_json=True)
    document: dict[str, Any] = json.loads(capsys.readouterr().out)
    assert document["kind"] == "result"


def test_library_warnings_are_hidden(tmp_path: Path) -> None:
    """For example, importing asyncssh makes cryptography warn about DSA."""
    inventory = tmp_path / "cluster.yml"
    inventory.write_text(
        "format: 1\ncluster: prod-1\ndistribution: systemd\ndefaults: {config: none}\n"
        f"masters: {{hosts: {{m1: {{address: 127.0.0.1, port: {free_ports(1)[0]}}}}}}}\n"
    )
    variables = {name: value for name, value in os.environ.items() if name != "PYTHONWARNINGS"}
    argv = [*PROGRAM, "check", "-i", str(inventory)]
    result = subprocess.run(argv, capture_output=True, text=True, check=False, env=variables)
    assert "m1" in result.stderr + result.stdout
    assert "Warning" not in result.stderr

"""Long commands of a result are printed as files beside the report."""

import subprocess
from dataclasses import replace

import pytest

from orchestrator.app.runs.reports import can_operator_open_files, write_command_files
from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.applications import MovedDisk
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.result import RunResult
from tests.support import builders


def completed_run(directory, nodes=("node-1", "node-2")):
    disk = MovedDisk(driver="csi", handle="vol-1", volume="pv", claim="shop/db", unrecorded=dict.fromkeys(nodes, "i-1"))
    run = CompletedRun(
        builders.plan(), RunResult(), 0, health=ApplicationHealth(disks=(disk,)), kubectl=IN_RUNBOOK, render=str
    )
    return replace(run, command_files=write_command_files(directory, run.long_commands()))


def printed_commands(run):
    lines = run.lines()
    return [lines[number + 1][1] for number, (label, _) in enumerate(lines) if label == "held back"]


def test_printed_line_does_what_the_command_in_the_json_does(tmp_path):
    directory = tmp_path / "my runs"
    directory.mkdir()
    kubectl = tmp_path / "kubectl"
    kubectl.write_text('#!/bin/sh\necho "$@"; cat\n')
    kubectl.chmod(0o700)

    def output(command):
        environment = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
        return subprocess.check_output(["sh", "-c", command], env=environment, stdin=subprocess.DEVNULL)

    run = completed_run(directory)
    for printed, entry in zip(printed_commands(run), run.document().held_back, strict=True):
        assert printed.startswith("sh ")
        assert entry.command.startswith("echo ")
        assert output(printed) == output(entry.command)
    assert [path.stat().st_mode & 0o777 for path in directory.iterdir()] == [0o600, 0o600]


def test_later_attempt_never_reuses_a_name_for_another_command(tmp_path):
    first = printed_commands(completed_run(tmp_path, ["node-1"]))
    assert first != printed_commands(completed_run(tmp_path, ["node-2"]))


def test_commands_are_printed_if_the_files_cannot_be_written(tmp_path):
    run = completed_run(tmp_path / "missing")
    assert printed_commands(run) == [entry.command for entry in run.document().held_back]


@pytest.mark.parametrize("place", ["laptop", "/.dockerenv", "SUDO_USER", "log"])
def test_files_are_used_only_where_the_operators_shell_can_open_them(place, monkeypatch):
    monkeypatch.setattr("os.environ", {place: "yes"})
    monkeypatch.setattr("os.path.exists", place.__eq__)
    monkeypatch.setattr("sys.stdout.isatty", lambda: place != "log")
    is_used = can_operator_open_files()
    monkeypatch.undo()
    assert is_used == (place == "laptop")

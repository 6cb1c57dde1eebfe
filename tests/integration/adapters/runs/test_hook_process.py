"""Another invocation tells from a hook's files and its process group whether it may still write."""

import fcntl
import os
import shlex
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from orchestrator.adapters.runs.hook_process import find_hook_process, has_succeeded, recorded_hooks, supervised


@pytest.fixture
def start(tmp_path):
    name = tmp_path / "my run" / "volumes.hook-1-a"
    name.parent.mkdir()
    started = []

    def start(script):
        argv = supervised(("sh", "-c", script), name)
        started.append(subprocess.Popen(argv, stdout=subprocess.PIPE, text=True, start_new_session=True))
        return name, started[0], int(started[0].stdout.readline())

    yield start
    with started[0], suppress(ProcessLookupError):
        os.killpg(started[0].pid, signal.SIGKILL)


def test_running_hook_is_named_by_its_own_process(start):
    name, supervisor, pid = start("echo $$; exec sleep 60")
    assert recorded_hooks(name.parent) == [name]
    process = find_hook_process(name)
    assert (process.group, process.pid) == (supervisor.pid, pid)
    os.kill(pid, signal.SIGTERM)
    assert supervisor.wait() == 128 + signal.SIGTERM
    assert find_hook_process(name) is None
    assert not has_succeeded(name)


@pytest.mark.parametrize("status", [0, 3])
def test_daemon_of_a_finished_hook_does_not_count(start, status):
    name, supervisor, _ = start(f"sleep 60 & echo $!; exit {status}")
    assert supervisor.wait() == status
    assert find_hook_process(name) is None
    assert has_succeeded(name) is (status == 0)


@pytest.mark.parametrize("victim", ["hook", "supervisor"])
def test_whatever_survives_a_kill_counts(start, victim):
    name, supervisor, pid = start("sleep 60 & echo $$; wait")
    os.kill(pid if victim == "hook" else supervisor.pid, signal.SIGKILL)
    supervisor.wait()
    assert find_hook_process(name).group == supervisor.pid


def test_other_program_with_the_id_of_a_killed_hook_does_not_count(start):
    name, supervisor, _ = start("echo $$; exec sleep 60")
    os.killpg(supervisor.pid, signal.SIGTERM)  # as a timeout does
    supervisor.wait()
    record = Path(f"{name}.pid")
    with record.open() as file:
        fcntl.flock(file, fcntl.LOCK_SH)  # waits until the watcher has seen the group end
    record.write_text(f"{os.getpgrp()} {os.getpid()}\n")
    assert find_hook_process(name) is None


def test_child_that_has_closed_its_descriptors_counts(start):
    child = "import os, time; os.closerange(3, 99); print(os.getppid(), flush=True); time.sleep(60)"
    name, supervisor, pid = start(f"{shlex.join((sys.executable, '-Sc', child))} & wait")
    os.kill(pid, signal.SIGKILL)
    supervisor.wait()
    assert find_hook_process(name).group == supervisor.pid


def test_hook_inherits_variables_whose_names_are_not_identifiers(tmp_path):
    argv = supervised(("printenv", "my-var"), tmp_path / "hook")
    assert subprocess.check_output(argv, env=os.environ | {"my-var": "1"}, start_new_session=True) == b"1\n"


def test_missing_hook_fails_as_in_a_shell(tmp_path):
    result = subprocess.run(supervised(("/absent",), tmp_path / "hook"), capture_output=True, start_new_session=True)
    assert (result.returncode, result.stderr) == (127, b"cannot start /absent: No such file or directory\n")

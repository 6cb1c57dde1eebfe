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

from harness.next_steps import render_after
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.runs import local_command
from orchestrator.adapters.runs.hook_process import (
    TIMEOUT_SIGNALS,
    find_hook_process,
    group_exists,
    has_succeeded,
    recorded_hooks,
    supervised,
)
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.plan import Step
from orchestrator.core.runs.hooks import suggest_hooks_then_resume
from tests.support import builders
from tests.support.watching import wait_until


@pytest.fixture
def start(tmp_path):
    name = tmp_path / "my run" / "volumes.hook-1-a"
    name.parent.mkdir()
    started = []

    def start(script):
        argv = supervised(("sh", "-c", script), name)
        supervisor = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True, start_new_session=True)
        pid = int(supervisor.stdout.readline())
        started.append((supervisor, pid))
        return name, supervisor, pid

    yield start
    for supervisor, pid in started:
        with supervisor, suppress(ProcessLookupError):
            os.killpg(pid, signal.SIGKILL)


def test_running_hook_is_named_by_its_own_process(start):
    name, supervisor, pid = start("echo $$; exec sleep 60")
    assert recorded_hooks(name.parent) == [name]
    process = find_hook_process(name)
    assert (process.group, process.pid) == (pid, pid)
    os.kill(pid, signal.SIGTERM)
    assert supervisor.wait() == 128 + signal.SIGTERM
    assert find_hook_process(name) is None
    assert not has_succeeded(name)


@pytest.mark.parametrize("status", [0, 3])
def test_daemon_of_a_finished_hook_does_not_count(start, status):
    name, supervisor, _ = start(f"sleep 60 & echo $$; exit {status}")
    assert supervisor.wait() == status
    assert find_hook_process(name) is None
    assert has_succeeded(name) is (status == 0)


@pytest.mark.parametrize("victim", ["hook", "supervisor"])
def test_whatever_survives_a_kill_counts(start, victim):
    name, supervisor, pid = start("sleep 60 & echo $$; wait")
    os.kill(pid if victim == "hook" else supervisor.pid, signal.SIGKILL)
    supervisor.wait()
    assert find_hook_process(name).group == pid


def test_other_program_with_the_id_of_a_killed_hook_does_not_count(start):
    name, supervisor, _ = start("echo $$; exec sleep 60")
    os.killpg(supervisor.pid, TIMEOUT_SIGNALS[0])  # as a timeout does
    supervisor.wait()
    record = Path(f"{name}.pid")
    with record.open() as file:
        fcntl.flock(file, fcntl.LOCK_SH)  # waits until the supervisor has seen the group end
    record.write_text(f"{os.getpgrp()} {os.getpid()}\n")
    assert find_hook_process(name) is None


def test_child_that_has_closed_its_descriptors_counts(start):
    child = "import os, time; os.closerange(3, 99); print(os.getppid(), flush=True); time.sleep(60)"
    name, supervisor, pid = start(f"{shlex.join((sys.executable, '-Sc', child))} & wait")
    os.kill(pid, signal.SIGKILL)
    supervisor.wait()
    assert find_hook_process(name).group == pid


def test_hook_inherits_variables_whose_names_are_not_identifiers(tmp_path):
    argv = supervised(("printenv", "my-var"), tmp_path / "hook")
    assert subprocess.check_output(argv, env=os.environ | {"my-var": "1"}, start_new_session=True) == b"1\n"


def test_missing_hook_fails_as_in_a_shell(tmp_path):
    result = subprocess.run(supervised(("/absent",), tmp_path / "hook"), capture_output=True, start_new_session=True)
    assert (result.returncode, result.stderr) == (127, b"cannot start /absent: No such file or directory\n")


@pytest.mark.parametrize("kill", ["kill 0", "kill -- -$$"])
@pytest.mark.parametrize("status", [0, 3])
def test_hook_may_signal_its_own_group(start, kill, status):
    script = f"""trap 'trap "" TERM; {kill}' EXIT; sleep 60 & echo $$; exit {status}"""
    name, supervisor, pid = start(f"exec bash -c {shlex.quote(script)}")
    assert supervisor.wait() == status
    assert has_succeeded(name) is (status == 0)
    wait_until(lambda: not group_exists(pid))


@pytest.mark.parametrize("trap", [":", "trap 'exit 0' TERM", "trap '' TERM"])
async def test_timeout_ends_the_whole_hook_and_is_no_success(trap, tmp_path, monkeypatch):
    name = tmp_path / "hook"
    log = tmp_path / "log"
    clock = SystemClock()
    monotonic = clock.monotonic
    monkeypatch.setattr(local_command, "_KILL_AFTER_S", 500)
    monkeypatch.setattr(clock, "monotonic", lambda: 1000 * monotonic() if log.read_text() else 0)
    argv = supervised(("sh", "-c", f"{trap}; sleep 60 & echo $$; wait"), name)

    outcome = await local_command.run_local_command(argv, os.environ, 1, log, clock, TIMEOUT_SIGNALS)

    assert outcome.exit_code == 124
    wait_until(lambda: Path(f"{name}.exit").exists() and not group_exists(int(log.read_text())))
    assert not has_succeeded(name)
    assert find_hook_process(name) is None


def test_orphans_of_a_hook_are_left_to_the_supervisor(start):
    _, supervisor, pid = start("(sleep 60 & echo $$ $!) | { read hook orphan; echo $hook; echo $orphan; }; sleep 60")
    stat = Path(f"/proc/{int(supervisor.stdout.readline())}/stat")
    reaper = Path(f"/proc/{pid}/stat").read_text().split()[3]
    wait_until(lambda: stat.read_text().split()[3] == reaper)
    os.killpg(supervisor.pid, TIMEOUT_SIGNALS[0])
    wait_until(lambda: not stat.exists())


def test_zombie_does_not_count():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, process_group=0) as process:
        assert group_exists(process.pid)
        process.kill()
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        assert not group_exists(process.pid)


@pytest.mark.parametrize("content", [b"", b"\0\0", b"\0\0\0\n", b"0\0", b"1", b"ok\n", b"\xff\n"])
def test_damaged_exit_file_is_unknown(start, content):
    name, _, pid = start("echo $$; exec sleep 60")
    Path(f"{name}.exit").write_bytes(content)
    assert not has_succeeded(name)
    assert find_hook_process(name).pid == pid


@pytest.mark.parametrize("plan_text", ["{}", "", None])
def test_printed_hook_runs_only_with_its_plan(plan_text, tmp_path):
    if plan_text is not None:
        (tmp_path / "plan.json").write_text(plan_text)
    hook = LocalHook(argv=("echo", "hook"), timeout_s=1, answer_flag="--volumes-done")
    step = Step(id="volumes.hook/master-1", host="master-1", title="run echo", act=hook)
    line = render_after()(suggest_hooks_then_resume(builders.plan(), [step], str(tmp_path)))

    result = subprocess.run(["sh", "-c", f"orchestrator() {{ echo $1; }}; {line}"], capture_output=True, text=True)

    assert result.stdout.split() == (["hook", "resume"] if plan_text else [])
    assert (result.returncode == 0) is bool(plan_text)

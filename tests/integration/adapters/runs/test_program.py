"""Running real executables on the laptop, and reporting how they exit."""

import asyncio
import os
import stat
import time
from pathlib import Path

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.runs.local_command import NOT_STARTED_EXIT_CODE, run_local_command
from orchestrator.core.model.outcome import ActionOutcome, ActionResult


@pytest.fixture
def log(tmp_path: Path) -> Path:
    return tmp_path / "output.log"


async def run_shell(
    script: str, log: Path, *, timeout_s: float = 20, env: dict[str, str] | None = None
) -> ActionOutcome:
    return await run_local_command(
        ("sh", "-c", script), {"PATH": os.environ["PATH"], **(env or {})}, timeout_s, log, SystemClock()
    )


async def test_successful_program_is_done_and_has_private_log(log: Path) -> None:
    outcome = await run_shell("echo $A; pwd; readlink /proc/self/fd/0; echo to stderr >&2", log, env={"A": "told"})
    assert (outcome.result, outcome.exit_code) == (ActionResult.DONE, 0)
    assert outcome.log.split("\n") == ["told", "/", "/dev/null", "to stderr", ""]
    assert stat.S_IMODE(log.stat().st_mode) == 0o600


async def test_program_gets_only_given_environment(monkeypatch, log: Path) -> None:
    monkeypatch.setenv("ORCHESTRATOR_SUDO_PASSWORD_FILE", "/secret")
    assert "/secret" not in (await run_shell("env", log)).log


async def test_failed_program_has_exit_code_and_log(log: Path) -> None:
    outcome = await run_shell("echo why; exit 3", log)
    assert (outcome.result, outcome.exit_code, outcome.log) == (ActionResult.FAILED, 3, "why\n")


async def test_missing_executable_is_reported(log: Path) -> None:
    outcome = await run_local_command(("/absent",), {}, 5, log, SystemClock())
    assert (outcome.result, outcome.exit_code) == (ActionResult.FAILED, NOT_STARTED_EXIT_CODE)
    assert "cannot start /absent: No such file or directory" in outcome.detail


async def test_program_killed_by_signal_has_a_shells_exit_code(log: Path) -> None:
    outcome = await run_shell("echo began; kill -9 $$", log)
    assert (outcome.result, outcome.exit_code, outcome.log) == (ActionResult.DIED, 137, "began\n")
    assert "signal 9" in outcome.detail


async def test_timeout_kills_program_and_its_children(log: Path, tmp_path: Path) -> None:
    outcome = await run_shell(
        f"(sleep 30; echo late >{tmp_path}/late) & echo $! >{tmp_path}/pid; sleep 30", log, timeout_s=1
    )
    assert (outcome.result, outcome.exit_code) == (ActionResult.DIED, 124)
    assert "timed out after 1s" in outcome.detail
    assert exits_soon((tmp_path / "pid").read_text())


async def test_outcome_has_output_tail_and_log_has_full_output(log: Path) -> None:
    outcome = await run_shell("seq 100000", log)
    assert len(outcome.log) <= 4096
    assert outcome.log.endswith("\n100000\n")
    assert log.read_text().startswith("1\n2\n")


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")  # the process is left running
async def test_cancelled_call_leaves_program_running(log: Path, tmp_path: Path) -> None:
    task = asyncio.create_task(run_shell(f"echo $$; sleep 1; echo still heard; echo >{tmp_path}/ended", log))
    while not log.exists() or not log.read_text():
        await asyncio.sleep(0.05)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert os.getsid(int(log.read_text())) != os.getsid(0), "Ctrl-C must not reach the process"
    deadline = time.monotonic() + 20
    while not (tmp_path / "ended").exists():
        assert time.monotonic() < deadline
        await asyncio.sleep(0.05)
    assert "still heard" in log.read_text()


def exits_soon(pid: str) -> bool:
    """Return whether the process exits within 5 s. A zombie counts as exited."""
    for _ in range(100):
        try:
            if Path(f"/proc/{pid.strip()}/stat").read_text().rpartition(")")[2].split()[0] == "Z":
                return True
        except FileNotFoundError:
            return True
        time.sleep(0.05)
    return False

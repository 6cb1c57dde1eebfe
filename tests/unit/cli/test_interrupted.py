"""After Ctrl-C, `next:` names `resume` only if there is a run."""

import asyncio
import signal
from pathlib import Path

import pytest

from harness.next_steps import context_of
from orchestrator.app.session import terminal
from orchestrator.app.session.session import Session
from orchestrator.cli.exit import run_command
from orchestrator.cli.groups import CommandContext
from orchestrator.engine import stop
from orchestrator.engine.stop import StopState


@pytest.mark.parametrize(("has_begun", "command"), [(False, "check"), (True, "resume")])
def test_interrupt_suggests_resume_only_during_run(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], has_begun: bool, command: str
) -> None:
    monkeypatch.setattr(CommandContext, "latest", context_of("check"))
    monkeypatch.setattr(stop, "_last_signal", 0)  # monkeypatch restores both for later tests
    monkeypatch.setattr(stop, "_during_a_run", False)

    async def work(_: None, session: Session) -> None:
        with terminal.stop_on_signals(StopState(is_plan_running=has_begun)):
            signal.raise_signal(signal.SIGINT)
            signal.raise_signal(signal.SIGINT)
            await asyncio.sleep(60)

    with pytest.raises(SystemExit, match="130"):
        run_command(work, None, Session(Path("prod.yml")))
    assert f"next: orchestrator {command}" in capsys.readouterr().err


@pytest.mark.parametrize("number", [signal.SIGHUP, signal.SIGTERM])
def test_an_ignored_signal_does_not_stop_a_run(monkeypatch, number):
    monkeypatch.setattr(CommandContext, "latest", context_of("check"))

    async def work(_, session):
        state = StopState(is_plan_running=True)
        with terminal.stop_on_signals(state):
            signal.raise_signal(number)
            await asyncio.sleep(0.01)
        return state

    previous = signal.signal(number, signal.SIG_IGN)
    try:
        assert not run_command(work, None, Session(Path("prod.yml"))).requested
        assert signal.getsignal(number) == signal.SIG_IGN
    finally:
        signal.signal(number, previous)


async def test_a_script_can_stop_its_background_run_with_sigint(monkeypatch):
    monkeypatch.setattr(terminal, "record_signal", lambda *_, **__: None)
    state = StopState(is_plan_running=True)
    previous = signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        with terminal.stop_on_signals(state):
            signal.raise_signal(signal.SIGINT)
            await asyncio.sleep(0.01)
    finally:
        signal.signal(signal.SIGINT, previous)
    assert state.requested

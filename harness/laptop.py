"""An operator's laptop: runs the installed `orchestrator` as a separate process with its own home directory."""

import contextlib
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from harness.next_steps import all_commands, assert_next_steps

PROGRAM = Path(os.environ.get("LAPTOP_PROGRAM") or Path(sys.executable).with_name("orchestrator"))
"""`make e2e` sets LAPTOP_PROGRAM to the command that the wheel has installed."""
WITHIN_S = 900.0
_ROOT = Path(__file__).parents[1]
_RUN_COMMANDS = (
    *("restore", "apply", "resume", "restart-workers", "abort", "rollback", "finish"),
    *("join", "reinit", "put-back"),
)
all_commands()  # load them now, and not while a benchmark times a command


@dataclass(frozen=True, slots=True)
class FinishedCommand:
    """The exit code and output of a finished command."""

    command: str
    code: int
    out: str
    err: str

    def __str__(self) -> str:
        return f"$ orchestrator {self.command}\nexit {self.code}\n{self.out}\n{self.err}"

    @property
    def error(self) -> str:
        return self._only("error: ")

    @property
    def next_step(self) -> str:
        return self._only("next: ")

    def _only(self, label: str) -> str:
        matches = re.findall(rf"^{label}(.*(?:\n  .*)*)$", self.err, re.MULTILINE)
        assert len(matches) == 1, f"{len(matches)} lines begin with {label!r}:\n{self}"
        return str(matches[0])


@dataclass(slots=True)
class Process:
    """A running command. Its output goes to files, so it never blocks on a full pipe."""

    command: str
    popen: subprocess.Popen[bytes]
    folder: Path
    peak_anonymous_kib: int = field(default=0)
    typed: tuple[str, ...] = ()
    """The arguments, if the suggested commands are to be checked."""

    @property
    def progress_output(self) -> str:
        """The log so far, without the indented lines of the plan, which name the same phases and steps."""
        return re.sub(r"(?m)^ .*\n?", "", self._read("err"))

    def _read(self, stream: str) -> str:
        return (self.folder / stream).read_text(errors="replace")

    def end(self) -> FinishedCommand:
        """Wait for the command to exit, sampling its memory use meanwhile."""
        self._watch(lambda: False, "end")
        ended = FinishedCommand(self.command, self.popen.wait(), self._read("out"), self._read("err"))
        if self.typed:
            assert_next_steps(self.typed, ended.code, ended.out, ended.err)
        return ended

    def until(self, words: str) -> None:
        """Wait until the command has printed the text. Fail if it exits first."""
        self._watch(lambda: words in self.progress_output, words)
        assert words in self.progress_output, f"the command never printed {words!r}:\n{self.end()}"

    def kill(self) -> None:
        """Send SIGKILL, as when the laptop's battery dies."""
        self.popen.kill()
        self.popen.wait()

    def _watch(self, done: Callable[[], bool], what: str) -> None:
        deadline = time.monotonic() + WITHIN_S
        while self.popen.poll() is None and not done():
            self._measure()
            if time.monotonic() > deadline:
                self.kill()
                raise AssertionError(
                    f"orchestrator {self.command}: no {what!r} within {WITHIN_S:.0f} s:\n{self.progress_output}"
                )
            time.sleep(0.05)

    def _measure(self) -> None:
        with contextlib.suppress(OSError):  # the process has just exited
            status = Path(f"/proc/{self.popen.pid}/status").read_text()
            match = re.search(r"^RssAnon:\s+(\d+) kB$", status, re.MULTILINE)
            self.peak_anonymous_kib = max(self.peak_anonymous_kib, int(match[1]) if match else 0)


@dataclass(slots=True)
class Laptop:
    """One laptop, with its files in ``home``.

    ``sudo_password`` is the password file, or None if there is none. ``variables`` are added to the environment.
    """

    home: Path
    sudo_password: Path | None
    variables: dict[str, str] = field(default_factory=dict)
    program: tuple[str, ...] = (str(PROGRAM),)
    _commands: int = 0

    def json(self, *arguments: str | Path, code: int = 0) -> Any:
        """Run a command that must exit with ``code``, and return its JSON."""
        ended = self.run(*arguments, "--json")
        assert ended.code == code, ended
        return json.loads(ended.out)

    def run(self, *arguments: str | Path) -> FinishedCommand:
        """Run a command to completion, without a terminal."""
        with self.start(*arguments, logs_steps=False) as process:
            return process.end()

    @contextlib.contextmanager
    def start(self, *arguments: str | Path, logs_steps: bool = True) -> Iterator[Process]:
        """Start a command; kill it if it still runs at the end of the block."""
        self._commands += 1
        folder = self.home / "commands" / str(self._commands)
        folder.mkdir(parents=True)
        argv = [str(argument) for argument in arguments]
        is_this_release = self.program == (str(PROGRAM),)
        if logs_steps and is_this_release and argv[0] in _RUN_COMMANDS:
            argv.append("-v")
        with (folder / "out").open("wb") as out, (folder / "err").open("wb") as err:
            popen = subprocess.Popen(
                [*self.program, *argv],
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=err,
                cwd=self.home,
                env=self.environment(),
                start_new_session=True,
            )
        process = Process(" ".join(argv), popen, folder, typed=tuple(argv) if is_this_release else ())
        try:
            yield process
        finally:
            if popen.poll() is None:
                process.kill()

    def crash_at(self, words: str, *arguments: str | Path) -> None:
        """Start a command, and kill it as soon as it has printed the text."""
        with self.start(*arguments) as process:
            process.until(words)
            process.kill()

    def assert_waits_for_holder(self, *arguments: str | Path) -> None:
        """Assert that a command starts the countdown for taking over a run, then kill the command."""
        with self.start(*arguments) as process:
            process.until("unless another arrives")

    def environment(self) -> dict[str, str]:
        state = {"HOME": str(self.home), "XDG_STATE_HOME": str(self.home / "state")}
        if self.sudo_password:
            state["ORCHESTRATOR_SUDO_PASSWORD_FILE"] = str(self.sudo_password)
        return {"PATH": os.environ["PATH"], "LANG": "C.UTF-8", **state, **self.variables}


def with_release(laptop: Laptop, commit: str) -> Laptop:
    """Return a separate laptop that runs the release from the given commit."""
    home = laptop.home.with_name(f"laptop-{commit}")
    source = home / "source"
    source.mkdir(parents=True)
    archive = subprocess.check_output(["git", "archive", commit, "orchestrator", "templates", "inventories"], cwd=_ROOT)
    subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
    program = (sys.executable, "-W", "ignore", "-m", "orchestrator")
    return replace(laptop, home=home, program=program, variables={"PYTHONPATH": str(source)})

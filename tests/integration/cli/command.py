"""Run `orchestrator` in a process of its own.

Most commands spend far longer on their imports than on a small file, so each process is forked from a server that has
imported the package. The tests of startup and of the standard streams start a new interpreter instead.
"""

import json
import multiprocessing
import os
import re
import sys
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.next_steps import assert_next_steps
from orchestrator.cli.main import main

_TIMEOUT_S = 60
_FORKS = multiprocessing.get_context("forkserver")
_FORKS.set_forkserver_preload([__name__, "tests.integration.cli.preload"])


@dataclass(frozen=True)
class CommandResult:
    code: int
    out: str
    err: str


def run_forked(words: Sequence[str | Path], **variables: str) -> CommandResult:
    """Run a command in the current directory and environment, with these additional variables."""
    with tempfile.TemporaryDirectory() as directory:
        out, err = Path(directory, "out"), Path(directory, "err")
        process = _FORKS.Process(target=_run_main, args=(list(map(str, words)), os.environ | variables, out, err))
        process.start()
        process.join(_TIMEOUT_S)
        if process.exitcode is None:
            process.kill()
            raise TimeoutError(f"{words} is still running after {_TIMEOUT_S} s")
        result = CommandResult(process.exitcode, out.read_text(), err.read_text())
    assert_next_steps(words, result.code, result.out, result.err)
    return result


def _run_main(words: list[str], environment: dict[str, str], out: Path, err: Path) -> None:
    os.environ.clear()
    os.environ.update(environment)
    time.tzset()
    for descriptor, path in ((1, out), (2, err)):
        os.dup2(os.open(path, os.O_WRONLY | os.O_CREAT), descriptor)
    sys.argv = ["orchestrator", *words]
    main()


def orchestrator(*words: str | Path) -> CommandResult:
    """Run `orchestrator snapshot`. The result omits the line that names the debug log."""
    result = run_forked(("snapshot", *words))
    return CommandResult(result.code, result.out, re.sub(r"^log: .*\n", "", result.err, flags=re.MULTILINE))


def document(*words: str | Path) -> Any:
    result = orchestrator(*words, "--json", "--quiet")
    assert result.code == 0, result
    assert result.err == ""
    return json.loads(result.out)

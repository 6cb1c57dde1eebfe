"""Run `orchestrator snapshot` as a subprocess."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class CommandResult:
    code: int
    out: str
    err: str


def orchestrator(*words: str | Path) -> CommandResult:
    argv = [sys.executable, "-m", "orchestrator", "snapshot", *map(str, words)]
    process = subprocess.run(argv, capture_output=True, text=True, check=False, timeout=60)
    return CommandResult(
        process.returncode, process.stdout, re.sub(r"^log: .*\n", "", process.stderr, flags=re.MULTILINE)
    )


def document(*words: str | Path) -> Any:
    result = orchestrator(*words, "--json", "--quiet")
    assert result.code == 0, result
    assert result.err == ""
    return json.loads(result.out)

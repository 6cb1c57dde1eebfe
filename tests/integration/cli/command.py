"""Runs the product as a process."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class Ended:
    code: int
    out: str
    err: str


def orchestrator(*words: str | Path) -> Ended:
    argv = [sys.executable, "-m", "orchestrator", "snapshot", *map(str, words)]
    done = subprocess.run(argv, capture_output=True, text=True, check=False, timeout=60)
    return Ended(done.returncode, done.stdout, re.sub(r"^log: .*\n", "", done.stderr, flags=re.MULTILINE))


def document(*words: str | Path) -> Any:
    ended = orchestrator(*words, "--json", "--quiet")
    assert ended.code == 0, ended
    assert ended.err == ""
    return json.loads(ended.out)

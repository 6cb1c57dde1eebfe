"""Build `orchestrator fleet` command lines."""

import sys
from pathlib import Path


def argv(action: str, file: Path, *words: str | Path) -> list[str]:
    return [sys.executable, "-m", "orchestrator", "fleet", action, str(file), *map(str, words)]

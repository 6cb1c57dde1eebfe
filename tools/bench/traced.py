"""Run the product and log its calls to hosts: `python -m tools.bench.traced LOG COMMAND...`.

Each call is one line of LOG. Unlike a time, their number does not depend on the machine's load.
"""

import functools
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, TextIO

from orchestrator.adapters.ssh.shell import Shell
from orchestrator.cli.main import main


def logged(method: Callable[..., Any], log: TextIO) -> Callable[..., Any]:
    @functools.wraps(method)
    def call(*arguments: Any, **options: Any) -> Any:
        print(method.__name__, file=log, flush=True)
        return method(*arguments, **options)

    return call


if __name__ == "__main__":
    with Path(sys.argv.pop(1)).open("w") as log:
        for name in ("call", "open_channel"):
            setattr(Shell, name, logged(getattr(Shell, name), log))
        main()

"""Run a command that loses the package, its libraries and all further file descriptors just before its first change."""

import resource
import sys
from pathlib import Path
from traceback import walk_stack

from orchestrator.app.runs.recheck import RunRecheck
from orchestrator.cli.main import main

PROJECT = Path(__file__).parents[3]
INSTALLED = tuple(str(path) for path in (PROJECT / "orchestrator", PROJECT / "templates", sys.prefix, sys.base_prefix))
finish = RunRecheck.finish


def refuse(event, arguments):
    if event == "open" and str(arguments[0]).startswith(INSTALLED):
        # The report cannot be written, and the log's traceback does without its source lines.
        is_for_traceback = any(frame.f_code.co_name == "updatecache" for frame, _ in walk_stack(sys._getframe()))
        if not is_for_traceback:
            print(f"not preloaded: {arguments[0]}", file=sys.__stderr__)
        raise FileNotFoundError(arguments[0])


def remove_package():
    sys.addaudithook(refuse)
    resource.setrlimit(resource.RLIMIT_NOFILE, (3, 3))


async def finish_and_remove_package(recheck):
    await finish(recheck)
    remove_package()


if __name__ == "__main__":
    RunRecheck.finish = finish_and_remove_package
    main()

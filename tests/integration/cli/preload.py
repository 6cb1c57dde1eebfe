"""Import the use cases that commands load on demand, once for all the processes that `command.py` forks."""

import importlib
import pkgutil

from orchestrator import app
from orchestrator.cli.main import load_all_commands

load_all_commands()
for module in pkgutil.walk_packages(app.__path__, f"{app.__name__}."):
    importlib.import_module(module.name)

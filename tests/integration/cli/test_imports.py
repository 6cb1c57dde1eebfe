"""Help loads almost nothing, and work on local files needs no SSH.

The tests look at modules, because startup time depends on the machine.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

HEAVY = {"asyncio", "asyncssh", "jinja2", "pydantic", "rich", "tenacity", "yaml"}
_RUN = """
import sys
sys.argv = ["orchestrator", *{arguments}]
from orchestrator.cli.main import main
try:
    main()
finally:
    print("\\nmodules", *sorted(sys.modules))
"""
_INVENTORY = """
format: 1
cluster: prod-1
distribution: kubeadm
defaults: {{config: none}}
masters: {{hosts: {{m1: {{address: 127.0.0.1, port: {port}}}}}}}
"""


def modules_of(*arguments: str, **environment: str) -> set[str]:
    """Return the modules that a command has loaded when it exits."""
    argv = [sys.executable, "-c", _RUN.format(arguments=arguments)]
    result = subprocess.run(argv, capture_output=True, text=True, env=os.environ | environment)
    modules = result.stdout.rpartition("\nmodules ")[2].split()
    assert "orchestrator.cli.main" in modules, result.stderr
    return set(modules)


@pytest.mark.parametrize("arguments", [("--help",), ("--version",)])
def test_help_and_version_load_nothing_heavy(arguments: tuple[str, ...]) -> None:
    assert modules_of(*arguments).isdisjoint(HEAVY)


@pytest.mark.parametrize("line", ["orchestrator ", "orchestrator sta"])
def test_completion_of_a_command_loads_nothing_heavy(line: str) -> None:
    completing = {"_ORCHESTRATOR_COMPLETE": "complete_bash", "COMP_WORDS": line, "COMP_CWORD": str(line.count(" "))}
    assert modules_of(**completing).isdisjoint(HEAVY)


def test_fleet_verifies_local_backups_without_loading_ssh(tmp_path: Path) -> None:
    """Loading everything would take almost as long as verifying 60 small backups."""
    (tmp_path / "cluster.yml").write_text(_INVENTORY.format(port=1))
    (tmp_path / "fleet.yml").write_text("{format: 1, clusters: [{inventories: [cluster.yml], backups: backups}]}")
    modules = modules_of("fleet", "verify", str(tmp_path / "fleet.yml"))
    assert "orchestrator.app.rehearsal.local" in modules  # workers are forked, so the parent imports their modules
    assert not modules & {"asyncssh", "distributed"}

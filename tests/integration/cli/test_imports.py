"""Each command imports only what it needs. The tests count modules, because startup time depends on the machine."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.ports import free_ports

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


@pytest.mark.parametrize("arguments", [("--help",), ("--version",), ("restore", "--help")])
def test_help_and_version_load_nothing_heavy(arguments: tuple[str, ...]) -> None:
    assert modules_of(*arguments).isdisjoint(HEAVY)


@pytest.mark.parametrize(
    ("line", "needed"), [("orchestrator ", set()), ("orchestrator sta", set()), ("orchestrator check --", {"pydantic"})]
)
def test_completion_loads_nothing_heavy(line: str, needed: set[str]) -> None:
    completing = {"_ORCHESTRATOR_COMPLETE": "complete_bash", "COMP_WORDS": line, "COMP_CWORD": str(line.count(" "))}
    assert modules_of(**completing) & HEAVY == needed


def test_check_loads_neither_plans_nor_templates(tmp_path: Path) -> None:
    """Plans and templates are a third of a restore's modules. Most of the rest is the SSH library."""
    inventory = tmp_path / "cluster.yml"
    inventory.write_text(_INVENTORY.format(port=free_ports(1)[0]))
    modules = modules_of("check", "-i", str(inventory))
    assert {"asyncssh", "orchestrator.app.session.checking", "orchestrator.core.checks"} <= modules
    assert "jinja2" not in modules
    unneeded = (
        "orchestrator.core.plans",
        "orchestrator.core.cost",
        "orchestrator.core.proof",
        "orchestrator.app.restore.cost",
    )
    assert not [name for name in modules if name.startswith((*unneeded, "orchestrator.core.model.plan"))]
    assert sum(name.startswith("orchestrator.") for name in modules) <= 170


def test_fleet_verifies_local_backups_without_loading_ssh(tmp_path: Path) -> None:
    """Loading everything would take almost as long as verifying 60 small backups."""
    (tmp_path / "cluster.yml").write_text(_INVENTORY.format(port=1))
    (tmp_path / "fleet.yml").write_text("{format: 1, clusters: [{inventories: [cluster.yml], backups: backups}]}")
    modules = modules_of("fleet", "verify", str(tmp_path / "fleet.yml"))
    assert "orchestrator.app.rehearsal.local" in modules  # workers are forked, so the parent imports their modules
    assert not modules & {"asyncssh", "distributed", "jinja2", "orchestrator.core.model.plan"}

"""Help and completion load almost nothing, and a command loads only what it needs.

The tests look at modules, because startup time depends on the machine.
"""

import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

HEAVY = {"asyncio", "asyncssh", "jinja2", "pydantic", "rich", "tenacity", "yaml"}
OTHER_RESTORES = (
    *("app.old_settings", "app.put_back", "app.stored_runs", "core.plans.undo"),
    *(
        f"{layer}.{feature}"
        for layer in ("app", "distros", "core.plans", "core.checks", "core.hosts")
        for feature in ("rebuild", "join")
    ),
)
SNAPSHOT = str(Path(__file__).parents[2] / "fuzz/corpus/kubernetes.db")
_RUN = """
import sys
sys.argv = ["orchestrator", *{arguments}]
from orchestrator.cli.main import main
try:
    main()
finally:
    print("\\nmodules", *sorted(sys.modules))
"""
_LOAD_REST_OF_RESTORE = """
import sys
from orchestrator.app.restore import commands
commands._load_planner(will_run=True)
print(*sys.modules)
"""
_FAIL_WITHOUT_PACKAGE = """
import signal
from types import SimpleNamespace
from orchestrator.app.restore import commands
from orchestrator.app.runs import execute, extension
from orchestrator.cli import choices, exit, groups, restore
from orchestrator.cli.main import main
from orchestrator.errors import InterruptedRunError, suggest_command
from tests.integration.demo.without_package import remove_package

async def interrupted(request, session):
    execute.preload(session, SimpleNamespace(key_fingerprints={}, leaders=(), authorities=()))
    remove_package()
    for module in (execute, extension):
        for name in vars(module).keys() - {"certificates", "encryption_keys"}:  # this plan needs neither
            getattr(module, name)  # resolves a lazy import
    exit.CompletedRun, exit.record_down_components, restore.print_result
    for names in groups.MODULES.values():
        choices.options_of(names[0])
    raise InterruptedRunError("interrupted", suggest_command("resume"), signal_number=signal.SIGINT)

commands.restore = interrupted
main()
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


def ours(modules: set[str], *prefixes: str) -> set[str]:
    """Return our own modules that start with one of the prefixes, without the package's name."""
    names = {name.removeprefix("orchestrator.") for name in modules if name.startswith("orchestrator.")}
    return {name for name in names if name.startswith(prefixes)}


def test_no_command_loads_its_use_case_before_it_runs() -> None:
    program = "import sys; from orchestrator.cli.main import load_all_commands as load; load(); print(*sys.modules)"
    modules = set(subprocess.check_output([sys.executable, "-c", program], text=True).split())
    assert "orchestrator.cli.restore" in modules
    assert not modules & HEAVY
    assert not ours(modules, "app", "adapters", "engine", "distros", "etcd", "kubernetes")


@pytest.mark.parametrize("arguments", [("--help",), ("--version",), ("restore", "--help")])
def test_help_and_version_load_nothing_heavy(arguments: tuple[str, ...]) -> None:
    assert modules_of(*arguments).isdisjoint(HEAVY)


@pytest.mark.parametrize(
    "line", ["orchestrator ", "orchestrator restore --", "orchestrator backup schedule --every 6h --"]
)
def test_completion_loads_nothing_heavy(line: str) -> None:
    completing = {"_ORCHESTRATOR_COMPLETE": "complete_bash", "COMP_WORDS": line, "COMP_CWORD": str(line.count(" "))}
    assert modules_of(**completing).isdisjoint(HEAVY)


def test_verifying_a_local_file_loads_nothing_about_hosts() -> None:
    modules = modules_of("snapshot", "verify", SNAPSHOT)
    assert "orchestrator.etcd.verify" in modules
    assert not modules & {"asyncssh", "cryptography", "google.protobuf", "jinja2", "yaml"}
    assert not ours(modules, "distros", "core.hosts", "core.model.plan", "core.objects", "core.plans", "app.runs")


def test_a_plain_restore_connects_before_it_loads_its_planner_and_without_other_features(tmp_path: Path) -> None:
    inventory = tmp_path / "cluster.yml"
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        inventory.write_text(_INVENTORY.format(port=refusing.getsockname()[1]))
        modules = modules_of("restore", "-i", str(inventory), "--snapshot", SNAPSHOT)
    assert "asyncssh" in modules
    assert not ours(modules, "app.restore.planning", "core.plans.restore", "engine.coordinator")

    modules |= set(subprocess.check_output([sys.executable, "-c", _LOAD_REST_OF_RESTORE], text=True).split())
    assert {"orchestrator.engine.coordinator", "orchestrator.core.verification.evaluators"} <= modules
    assert not modules & {"jinja2", "nacl"}
    assert not ours(modules, "core.diagnosis", "app.objects", "core.objects", "core.rehearsal", "app.runs.reports")
    assert not ours(modules, *OTHER_RESTORES)
    # These parse the options, and let the plan say what `--at end` would save.
    assert ours(modules, "app.backups.", "app.salvage.", "app.replay.", "core.replay.") == {
        "app.salvage.request",
        "app.replay.hint",
        "app.replay.locations",
        "app.replay.request",
        "core.replay.forecast",
        "core.replay.point",
        "core.replay.sources",
    }


def test_fleet_verifies_local_backups_without_loading_ssh(tmp_path: Path) -> None:
    """Loading everything would take almost as long as verifying 60 small backups."""
    (tmp_path / "cluster.yml").write_text(_INVENTORY.format(port=1))
    (tmp_path / "fleet.yml").write_text("{format: 1, clusters: [{inventories: [cluster.yml], backups: backups}]}")
    modules = modules_of("fleet", "verify", str(tmp_path / "fleet.yml"))
    assert "orchestrator.app.rehearsal.local" in modules  # workers are forked, so the parent imports their modules
    assert not modules & {"asyncssh", "distributed"}


def test_listing_changes_loads_neither_the_preflight_checks_nor_the_merge(tmp_path: Path) -> None:
    modules = modules_of("changes", "--wal", str(tmp_path))
    assert "orchestrator.app.objects.changes" in modules
    assert not ours(modules, "core.checks.preflight", "core.objects.three_way")


@pytest.mark.parametrize("output", [(), ("--json",)])
def test_a_run_loads_what_its_result_and_its_error_need_before_it_changes_anything(output: tuple[str, ...]) -> None:
    argv = [sys.executable, "-c", _FAIL_WITHOUT_PACKAGE, "restore", "-i", "cluster.yml", "--snapshot", SNAPSHOT]
    result = subprocess.run([*argv, *output], capture_output=True, text=True, cwd=Path(__file__).parents[3])
    assert "not preloaded" not in result.stderr
    assert "next: orchestrator resume -i cluster.yml" in result.stderr
    assert result.returncode == 130

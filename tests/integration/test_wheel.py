"""The wheel is complete: these tests build it, install it outside the checkout, and run it there."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import sysconfig
import venv
import zipfile
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def run(*argv: object, cwd: Path) -> str:
    """Run a command that must succeed, without this checkout on Python's path. Return its stdout."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTHON")}
    result = subprocess.run(
        [str(arg) for arg in argv], capture_output=True, text=True, cwd=cwd, env=environment, timeout=120, check=False
    )
    assert result.returncode == 0, result.stderr
    return result.stdout


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("wheel")
    run(sys.executable, "-m", "build", "--wheel", "--no-isolation", "--outdir", directory, ROOT, cwd=directory)
    (built,) = directory.glob("etcd_orchestrator-*.whl")
    return built


@pytest.fixture(scope="module")
def installed(wheel: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A virtual environment with only the wheel installed.

    Dependencies come from the current environment through a .pth file, so no network is needed. Python does not search
    such paths for further .pth files, so the editable install of this checkout stays invisible.
    """
    root = tmp_path_factory.mktemp("installed")
    venv.create(root, with_pip=False)
    packages = Path(sysconfig.get_path("purelib", vars={"base": str(root)}))
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib") + "\n")
    target = ("--target", packages, "--no-deps", "--no-index", "--quiet", "--disable-pip-version-check")
    run(sys.executable, "-m", "pip", "install", *target, wheel, cwd=root)
    return root


@pytest.fixture
def python(installed: Path) -> Path:
    return installed / "bin/python"


def test_wheel_contains_templates_and_inventories(wheel: Path) -> None:
    names = set(zipfile.ZipFile(wheel).namelist())
    for directory in ("templates", "inventories"):
        source_files = {path.relative_to(ROOT).as_posix() for path in (ROOT / directory).rglob("*") if path.is_file()}
        assert source_files
        assert {f"orchestrator/{name}" for name in source_files} <= names
    assert not [name for name in names if name.startswith(("tests/", "templates/")) or "__pycache__" in name]


def test_installed_package_is_used_instead_of_checkout(python: Path, tmp_path: Path) -> None:
    code = (
        "import orchestrator; from orchestrator.adapters import templates; "
        "print(templates.bundled_directory('templates'))"
    )
    directory = Path(run(python, "-c", code, cwd=tmp_path).strip())
    assert python.parents[1] in directory.parents
    assert not directory.is_relative_to(ROOT)


def test_templates_and_inventories_are_read_from_the_package(python: Path, tmp_path: Path) -> None:
    code = (
        "import json; from orchestrator.adapters.templates import bundled_directory, read_templates;"
        "from orchestrator.adapters.config.inventory_file import load_inventory;"
        "from orchestrator.adapters.objects.kubernetes_schema import read_schema; read_schema();"
        "from orchestrator.core.scripts import Scripts;"
        "print(json.dumps([dict(Scripts(read_templates())),"
        " [load_inventory(path).cluster for path in sorted(bundled_directory('inventories').glob('kublr*.yml'))]]))"
    )
    scripts, clusters = json.loads(run(python, "-c", code, cwd=tmp_path))
    assert set(scripts) == {
        path.relative_to(ROOT / "templates/host").as_posix()
        for path in (ROOT / "templates/host").rglob("*.sh")
        if not path.is_relative_to(ROOT / "templates/host/lib")
    }
    assert len(clusters) == len(list((ROOT / "inventories").glob("kublr*.yml")))


def test_command_runs_from_any_directory(python: Path, installed: Path, tmp_path: Path) -> None:
    for argv in ([python, "-m", "orchestrator"], [python, installed_command(installed)]):
        text = run(*argv, "--help", cwd=tmp_path)
        assert "restart-workers" in text
        schema = json.loads(run(*argv, "schema", "inventory", cwd=tmp_path))
        assert schema["title"] == "orchestrator inventory"


def installed_command(installed: Path) -> Path:
    """Return the console script, which `pip install --target` puts into the target's bin directory."""
    (command,) = installed.rglob("bin/orchestrator")
    return command

"""The wheel has every file of the checkout's data directories, including those that no restore reads."""

import subprocess
import sys
import zipfile
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_wheel_contains_templates_inventories_and_package_data(tmp_path: Path) -> None:
    build = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", str(tmp_path)]
    subprocess.run(build, cwd=ROOT, check=True, capture_output=True, timeout=120)
    (wheel,) = tmp_path.glob("etcd_orchestrator-*.whl")
    names = set(zipfile.ZipFile(wheel).namelist())
    for directory, prefix in {"templates": "orchestrator/", "inventories": "orchestrator/", "orchestrator": ""}.items():
        files = [path for path in (ROOT / directory).rglob("*") if path.is_file() and "__pycache__" not in path.parts]
        assert files
        assert {prefix + path.relative_to(ROOT).as_posix() for path in files} <= names
    assert not [name for name in names if name.startswith(("tests/", "templates/")) or "__pycache__" in name]

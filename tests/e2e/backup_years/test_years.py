"""Whenever `backup status` is green, the restore works. Otherwise its command makes it green, or it names a repair."""

import os
import shutil
import subprocess
import sys

import pytest

from tools.demo.hosts import LAPTOP_NAMESPACES


@pytest.mark.parametrize("seed", os.environ.get("SEEDS", "0").split())
def test_status_holds_through_a_year_of_events(seed, tmp_path):
    """With an even seed, the masters share their directory."""
    year = [sys.executable, "-m", "tests.e2e.backup_years.year", seed, tmp_path]
    assert subprocess.run([*LAPTOP_NAMESPACES, *year], check=False, timeout=2400).returncode == 0
    shutil.rmtree(tmp_path / "hosts")  # each member preallocates 128 MB

"""All masters and the laptop are lost, and pasted commands restore the cluster from an object store."""

import os
import shutil
import subprocess
import sys

import pytest

from tools.demo.hosts import LAPTOP_NAMESPACES


@pytest.mark.parametrize("extent", ["short", pytest.param("detours", marks=pytest.mark.full)])
def test_the_bucket_and_the_key_restore_every_uploaded_write(tmp_path, extent):
    day = [sys.executable, "-m", "tests.e2e.loopback.off_site_day", os.environ.get("SEED", "0"), tmp_path, extent]
    assert subprocess.run([*LAPTOP_NAMESPACES, *day], check=False, timeout=1200).returncode == 0
    shutil.rmtree(tmp_path / "hosts")  # each member preallocates 128 MB

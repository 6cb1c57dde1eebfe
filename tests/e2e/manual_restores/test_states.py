"""From each unfinished manual restore, the printed commands reach a serving cluster with the newest data."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.e2e.manual_restores.procedures import STATES
from tests.e2e.manual_restores.recording import RECORDS
from tests.e2e.manual_restores.trial import RECORD
from tools.demo.hosts import LAPTOP_NAMESPACES


@pytest.mark.parametrize("state", STATES)
def test_printed_commands_lead_to_a_serving_cluster(state, tmp_path):
    trial = [sys.executable, "-m", "tests.e2e.manual_restores.trial", state, tmp_path]
    assert subprocess.run([*LAPTOP_NAMESPACES, *trial], check=False, timeout=900).returncode == 0
    if os.environ.get("RECORD"):
        shutil.copy(next(tmp_path.glob(f"*/{RECORD}")), RECORDS / f"{state.replace('/', '.')}.json.gz")
    shutil.rmtree(tmp_path / "hosts")  # each member preallocates 128 MB


@pytest.mark.parametrize("named_by", ["manifest", "script"])
def test_data_returns_to_its_subdirectory_after_the_loss_of_snap(named_by, tmp_path):
    trial = [sys.executable, "-m", "tests.e2e.manual_restores.lost_snap", named_by, tmp_path]
    assert subprocess.run([*LAPTOP_NAMESPACES, *trial], check=False, timeout=900).returncode == 0
    shutil.rmtree(tmp_path / "hosts")


@pytest.mark.parametrize("outage", ["stopped_units", "new_addresses", "joined_by_hand"])
def test_advice_for_an_outage_loses_nothing(outage, tmp_path):
    trial = [sys.executable, "-m", "tests.e2e.manual_restores.outages", outage, tmp_path]
    assert subprocess.run([*LAPTOP_NAMESPACES, *trial], check=False, timeout=900).returncode == 0
    shutil.rmtree(tmp_path / "hosts")

"""The real program records a changing command. `unit/cli/test_last_command.py` has the rules."""

import subprocess
import sys

from orchestrator.app.session.last_command import read_last_command


def test_usage_error_is_recorded_with_its_ending(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))

    subprocess.run([sys.executable, "-m", "orchestrator", "restore", "--wrong"], cwd=tmp_path, check=False)

    last = read_last_command("prod-1")
    assert (last.name, last.run) == ("restore", None)
    assert last.ended_at_utc

"""`restore || resume` must not succeed by checking an older run."""

import pytest

from orchestrator.app.runs.awaited import awaited_runs, remember_ending
from orchestrator.app.session.ids import local_run_directory
from orchestrator.cli.main import forget_awaited_runs_before


@pytest.mark.parametrize(
    ("typed", "is_remembered"),
    [
        ("restore missing.db", False),
        ("apply my.plan", False),
        ("rollback --wrong-option", False),
        ("restore backup.db --dry-run", True),
        ("check", True),
        ("resume", True),
    ],
)
def test_a_later_attempt_to_replace_the_data_ends_the_reminder(typed, is_remembered, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    local_run_directory("prod-1", "run").mkdir(parents=True)
    remember_ending("prod-1", "run", awaits_operator=True)

    forget_awaited_runs_before(typed.split())

    assert ("run" in awaited_runs("prod-1")) is is_remembered

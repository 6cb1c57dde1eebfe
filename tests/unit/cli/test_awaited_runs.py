"""`restore || resume` must not succeed by checking an older run."""

import pytest

from harness.next_steps import choices_of
from orchestrator.app.runs.awaited import awaited_runs, remember_ending
from orchestrator.app.session.ids import local_run_directory
from orchestrator.cli.exit import fail
from orchestrator.errors import AwaitsOperatorError, RefusedError, UsageError


@pytest.mark.parametrize(
    ("typed", "error", "is_remembered"),
    [
        ("restore missing.db", UsageError, False),
        ("apply my.plan", RefusedError, False),
        ("rollback", RefusedError, False),
        ("restore backup.db", AwaitsOperatorError, True),
        ("check", RefusedError, True),
    ],
)
def test_a_later_failure_to_replace_the_data_ends_the_reminder(typed, error, is_remembered, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr("orchestrator.cli.exit.typed_choices", lambda: choices_of(typed))
    local_run_directory("prod-1", "run").mkdir(parents=True)
    remember_ending("prod-1", "run", awaits_operator=True)

    with pytest.raises(SystemExit):
        fail(error("failed"), None)

    assert ("run" in awaited_runs("prod-1")) is is_remembered

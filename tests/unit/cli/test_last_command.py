"""What a command leaves on the laptop, so that `|| resume` and `|| rollback` do not act on an older run."""

import pytest

from orchestrator.app.runs.awaited import awaited_runs, remember_ending
from orchestrator.app.session.ids import local_run_directory
from orchestrator.app.session.last_command import read_last_command, record_ending, record_run
from orchestrator.app.session.session import Session
from orchestrator.cli.main import record_command
from orchestrator.core.runs.last_command import LastCommand, describe_doubt
from orchestrator.core.runs.past import PastRun
from orchestrator.core.times import to_unix_time
from tests.support import builders

EARLIER = LastCommand("resume", "run")


@pytest.fixture(autouse=True)
def earlier_restore(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr("orchestrator.app.session.last_command._own", {})
    local_run_directory("prod-1", "run").mkdir(parents=True)
    remember_ending("prod-1", "run", awaits_operator=True)
    record_run("prod-1", "run")


def read_inventory_of(cluster):
    return Session(declared=builders.inventory().model_copy(update={"cluster": cluster})).inventory


@pytest.mark.parametrize(
    ("typed", "is_awaited", "last"),
    [
        ("restore missing.db", False, LastCommand("restore")),
        ("restor backup", False, LastCommand("restore")),
        ("-i prod.yml restore a.db", False, LastCommand("restore")),
        ("apply my.plan", False, LastCommand("apply")),
        ("join master-2", False, LastCommand("join")),
        ("put-back", False, LastCommand("put-back")),
        ("restart-workers", False, LastCommand("restart-workers")),
        ("rollback --wrong-option", False, EARLIER),
        ("rolback", False, EARLIER),
        ("finish", False, EARLIER),
        ("backup schedule --every 1h", False, EARLIER),
        ("backup list", True, EARLIER),
        ("restore backup.db --dry-run", True, EARLIER),
        ("restore backup.db -nv", True, EARLIER),
        ("check", True, EARLIER),
        ("stauts", True, EARLIER),
        ("resume", True, EARLIER),
        ("", True, EARLIER),
    ],
)
def test_command_is_recorded_before_it_is_parsed(typed, is_awaited, last):
    record_command(typed.split())

    assert ("run" in awaited_runs("prod-1")) is is_awaited
    assert read_last_command("prod-1") == last


def test_command_that_has_read_its_inventory_counts_only_for_that_cluster():
    record_command(["restore"])
    read_inventory_of("prod-2")
    assert read_last_command("prod-1") == EARLIER
    assert read_last_command("prod-2") == LastCommand("restore")
    assert read_last_command("prod-3") is None


def test_run_on_another_cluster_does_not_hide_a_typo():
    record_command(["apply"])
    record_command(["restore"])
    read_inventory_of("prod-2")
    record_run("prod-2", "other")
    assert read_last_command("prod-1") == LastCommand("apply")


def test_command_that_ends_last_counts_although_another_has_run_meanwhile(monkeypatch):
    record_command(["restore"])
    read_inventory_of("prod-1")
    with monkeypatch.context() as other_terminal:
        other_terminal.setattr("orchestrator.app.session.last_command._own", {})
        record_run("prod-1", "other")
    record_ending()
    assert read_last_command("prod-1").run is None


@pytest.mark.parametrize(
    ("ended", "made", "is_meant"),
    [("10", "11", True), ("10", "10", False), ("10", "09", False), ("10", "13", False), (None, "11", False)],
)
def test_colleagues_run_is_meant_only_if_it_was_planned_after_the_refusal(ended, made, is_meant):
    moment = "2027-01-09T{}:00:00Z".format
    newest = PastRun(builders.plan().model_copy(update={"made_at_utc": moment(made)}))
    last = LastCommand("restore", None, ended and moment(ended))
    assert (describe_doubt(last, newest, [newest], to_unix_time(moment(12))) is None) is is_meant


def test_damaged_record_is_unknown_until_the_next_run(tmp_path):
    with next(tmp_path.glob("*/.commands/*")).open("ab") as file:
        file.write(b"\0\0\0")
    assert read_last_command("prod-1") == LastCommand(None)
    record_run("prod-1", "run")
    assert read_last_command("prod-1") == EARLIER

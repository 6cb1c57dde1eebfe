"""What the end of a restore shows by default, with `-v`, and in the report."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from orchestrator.adapters.screen.result_tables import print_result
from orchestrator.app.session.session import Session
from orchestrator.cli.exit import show
from orchestrator.core.health.result import ApplicationHealth, MissingWorkload
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.applications import (
    Applications,
    Effect,
    EffectKind,
    ProtectiveWrite,
    SuspensionCause,
    WriteKind,
)
from orchestrator.core.report.runs.health import unhealthy_error
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.report.runs.stored_report import make_report
from orchestrator.core.report.runs.waiting import waiting_error
from tests.support import builders
from tests.unit.core.report.busy_cluster import ordinary_plan, ready_api
from tests.unit.core.report.sample_evidence import evidence, member
from tests.unit.core.report.sample_run import good_result
from tools.docs import markdown

DETAILS = ("8d5f1b0c2a3e4f60", "2893040912", "12,000")

NEVER_AWAITED = {SuspensionCause.SUSPENDED}


@pytest.fixture
def run() -> CompletedRun:
    return CompletedRun(builders.plan(), good_result(), 20.0, evidence(members=(member(0, alarms=("NOSPACE",)),)))


@pytest.mark.parametrize("verbose", [0, 1])
def test_only_details_need_verbose(run, verbose, capsys):
    show(run, Session(verbose=verbose), False, print_result)
    text = capsys.readouterr().out
    assert {detail in text for detail in DETAILS} == {bool(verbose)}
    assert text.count("NOSPACE") == 1
    assert "kubectl delete node/w2" in text


def test_report_has_the_details(run):
    report = make_report(run.plan, (), run.plan.made_at_utc, 0, end=run)
    text = str((report.summary, report.tables))
    assert all(detail in text for detail in DETAILS)


def test_a_run_that_waits_for_the_operator_is_complete_and_its_report_says_what_to_do(run):
    health = ApplicationHealth(blind_nodes=("w1",))
    run = replace(run, health=health, kubectl=IN_RUNBOOK, error=waiting_error(run.plan, health, IN_RUNBOOK))
    report = make_report(run.plan, (), run.plan.made_at_utc, 0, end=run)
    assert report.is_complete
    assert report.awaits_operator
    assert report.sentence == f"{run.verdict}. Do not repeat the restore, but reboot Node w1"


def screen_after_suspensions(run, capsys, causes):
    writes = [
        ProtectiveWrite(kind=WriteKind.SUSPEND_JOB, name=f"shop/pay{number}", cause=cause, awaits_operator=True)
        for number, cause in enumerate(causes)
    ]
    health = ApplicationHealth(later_protections=tuple(writes))
    run = replace(run, health=health, kubectl=IN_RUNBOOK, error=waiting_error(run.plan, health, IN_RUNBOOK))
    with pytest.raises(SystemExit, match="21"):
        show(run, Session(Path("prod-1.yml")), False, print_result)
    return "".join(capsys.readouterr())


@pytest.mark.parametrize("cause", [*sorted(set(SuspensionCause) - NEVER_AWAITED), None])
def test_the_screen_ends_with_both_commands_of_a_job_and_then_resume(run, capsys, cause):
    screen = screen_after_suspensions(run, capsys, [cause])

    expected = [
        "kubectl -n shop patch job/pay0 -p 'spec: {suspend: false}'",
        "kubectl -n shop delete job/pay0",
    ]
    if "it has completed" in screen:
        expected.reverse()
    assert [line.strip() for line in screen.splitlines() if "job/pay0" in line] == expected
    assert screen.index("error:") < screen.index(expected[0])
    assert screen.endswith(f"next: orchestrator resume -i prod-1.yml {run.plan.run}\n")


def test_the_manual_shows_the_whole_screen_after_a_crash(capsys, monkeypatch):
    log = Path("/home/ops/.local/state/orchestrator/log/20261122t031005z-4711.log")
    monkeypatch.setattr("orchestrator.cli.exit.log_path", lambda: log)
    pod = "wiki-7677745666-z299x"
    reason = f"pod {pod} is crashing: container wiki, exit code 1, 5 restarts"
    wiki = MissingWorkload(
        kind="Deployment", namespace="office", name="wiki", ready=0, expected=1, reason=reason, pod=pod, is_failing=True
    )
    health = ApplicationHealth(back=4, not_back=(wiki,), waited_s=7)
    plan = ordinary_plan(0, has_quorum=True)
    report = f"/home/ops/.local/state/orchestrator/prod-1/{plan.run}/report.html"
    kubectl = builders.kubectl()
    error = waiting_error(plan, health, kubectl)
    run = CompletedRun(
        plan, good_result(), 71.0, served=ready_api(), health=health, report=report, error=error, kubectl=kubectl
    )

    with pytest.raises(SystemExit, match="21"):
        show(run, Session(Path("prod-1.yml")), False, print_result)

    (sample,) = markdown.blocks(markdown.read(markdown.ROOT / "docs/applications.md"))
    screen = "".join(capsys.readouterr())
    assert sample.text.split() == screen.split(), screen


def test_every_job_that_waits_is_named(run, capsys):
    screen = screen_after_suspensions(run, capsys, [SuspensionCause.UNKNOWN] * 30)
    tasks = screen.partition("error:")[2]
    assert set(re.findall(r"shop/pay(\d+)", tasks)) == set(map(str, range(30)))


def test_failed_result_leaves_the_next_command_to_its_error(run):
    assert "next" in dict(run.lines())
    assert "next" not in dict(replace(run, error=unhealthy_error(None, IN_RUNBOOK)).lines())


@pytest.mark.parametrize("state", ["ready", "not_back", "unconfirmed"])
def test_workload_has_one_line(run, state):
    kinds = (EffectKind.RUNS_TWICE, EffectKind.REPLICATED_DATA)
    effects = tuple(Effect(kind=kind, subject="StatefulSet shop/db", what=kind.name) for kind in kinds)
    plan = run.plan.model_copy(update={"applications": Applications(effects=effects)})
    workload = MissingWorkload(kind="StatefulSet", namespace="shop", name="db", ready=0, expected=1, reason="crash")
    health = ApplicationHealth() if state == "ready" else ApplicationHealth(**{state: (workload,)})
    (line,) = [text for _, text in replace(run, plan=plan, health=health).lines() if "shop/db" in text]
    assert all(kind.name in line for kind in kinds)

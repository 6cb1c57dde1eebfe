"""An ordinary plan and its result each fit one screen in a cluster of any size, and no danger is folded."""

from dataclasses import replace

import pytest

from harness.next_steps import render_after
from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.adapters.screen.result_tables import print_result
from orchestrator.adapters.templates import read_templates
from orchestrator.core.health.result import ApplicationHealth, MissingWorkload
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.applications import (
    Protection,
    ProtectiveWrite,
    SuspensionCause,
    WriteKind,
)
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, block, unchecked
from orchestrator.core.model.job_work import RunOutcome, UnrepeatedRun
from orchestrator.core.model.leaders import Leader, LeaderAction, SystemName
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.report.plan.summary import plan_headline, summary_lines, warning_lines
from orchestrator.core.report.runbook.page import escape_markdown, runbook_markdown
from orchestrator.core.report.runs.health import health_lines
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.errors import suggest_command
from tests.support import builders
from tests.unit.core.report.busy_cluster import ordinary_health, ordinary_plan, ready_api
from tests.unit.core.report.sample_run import good_result

WIDTH = 100
PROMPT_LINES = 2
"""The question, and the empty line above it."""
REPORT = f"/home/ops/.local/state/orchestrator/prod-1/{builders.RUN}/report.html"


def preview(plan, **fields):
    saving = suggest_command("plan", snapshot="backup.db", at="end") if plan.loses_savable_writes else None
    return PlanPreview(plan, saving_step=saving, now_utc=plan.made_at_utc, render=render_after(), **fields)


def completed(plan, workloads=30):
    health = ordinary_health(workloads)
    return CompletedRun(
        plan, good_result(), 71.0, served=ready_api(), health=health, report=REPORT, render=render_after()
    )


def with_writes(plan, *writes):
    return plan.model_copy(
        update={"protection": Protection(base_sha256="0", writes=(*plan.protective_writes, *writes))}
    )


@pytest.mark.parametrize("has_quorum", [False, True])
@pytest.mark.parametrize("workloads", [30, 3000])
def test_an_ordinary_plan_and_its_result_fit_one_screen(workloads, has_quorum, printed):
    plan = ordinary_plan(workloads, has_quorum=has_quorum)

    shown = printed(print_plan, preview(plan), width=WIDTH).splitlines()
    result = printed(print_result, completed(plan, workloads), width=WIDTH).splitlines()

    assert len(plan.protective_writes) > workloads // 3
    assert len(shown) + PROMPT_LINES <= 24
    assert len(result) <= 16


@pytest.mark.parametrize(("teams", "named"), [(1, 1), (20, 10)])
def test_only_the_named_failed_runs_make_the_screens_longer(teams, named, printed):
    plan = ordinary_plan(30 * teams, has_quorum=True, has_failures=True)

    shown = printed(print_plan, preview(plan), width=WIDTH)
    result = printed(print_result, completed(plan, 30 * teams), width=WIDTH)

    for text, ordinary_lines in ((shown, 24 - PROMPT_LINES), (result, 16)):
        assert text.count("create job") == named
        assert "CronJob shop/team0-report0" in text
        assert len(text.splitlines()) <= ordinary_lines + 3 * named + (teams > named)


def test_verbose_lists_what_is_folded(printed):
    plan = ordinary_plan(30, has_quorum=True)

    shown = printed(print_plan, preview(plan, verbose=1), width=1000)
    result = printed(print_result, replace(completed(plan), is_verbose=True), width=1000)

    assert [effect for effect in plan.applications.effects if effect.what not in shown] == []
    assert [write for write in plan.protective_writes if write.name not in shown] == []
    assert builders.DATA in result


def test_a_result_with_few_commands_is_no_longer_than_one_with_many(printed):
    few = completed(ordinary_plan(30, has_quorum=True))
    many = completed(ordinary_plan(3000, has_quorum=True))

    assert printed(print_result, few, width=WIDTH).count("\n") <= printed(print_result, many, width=WIDTH).count("\n")


@pytest.mark.parametrize("count", [1, 25])
def test_lasting_suspensions_and_fences_are_never_cut(count, printed):
    names = [f"shop/n{number}x" for number in range(count)]
    cron_jobs = [ProtectiveWrite(kind=WriteKind.SUSPEND_CRON_JOB, name=f"{name}-backup") for name in names]
    job = ProtectiveWrite(kind=WriteKind.SUSPEND_JOB, name="", cause=SuspensionCause.UNKNOWN, awaits_operator=True)
    jobs = [job.model_copy(update={"name": f"{name}-pay"}) for name in names]
    leader = Leader(system=SystemName.CLOUDNATIVE_PG, kind="Cluster", name="", action=LeaderAction.FENCED)
    leaders = tuple(leader.model_copy(update={"name": f"{name}-db"}) for name in names)
    plan = with_writes(ordinary_plan(3000, has_quorum=True), *cron_jobs, *jobs)
    plan = plan.model_copy(update={"applications": plan.applications.model_copy(update={"leaders": leaders})})

    shown = printed(print_plan, preview(plan), width=WIDTH)
    result = printed(print_result, completed(plan), width=WIDTH)

    for held in (*cron_jobs, *jobs, *leaders):
        assert held.name in shown
        assert held.name in result


def test_a_plan_prints_no_command_that_would_act_on_a_live_job():
    run = UnrepeatedRun(outcome=RunOutcome.FAILED, reverted=("ConfigMap shop/new",))
    job = ProtectiveWrite(kind=WriteKind.SUSPEND_JOB, name="shop/pay", cause=SuspensionCause.FAILED, run=run)

    text = str(summary_lines(with_writes(builders.plan(), job)))

    assert "Job shop/pay will wait suspended, because it has failed" in text
    assert "It may have written ConfigMap shop/new" in text
    assert "kubectl" not in text


def test_unconfirmed_workloads_are_counted():
    workload = MissingWorkload(
        kind="Deployment", namespace="shop", name="web", expected=1, ready=1, reason="old Secret"
    )

    lines = health_lines(ApplicationHealth(unconfirmed=(workload,) * 300), IN_RUNBOOK)

    assert lines[3:] == (("unconfirmed", "also Deployment shop/web and 297 more; the report says why"),)


def test_a_check_of_another_release_is_shown():
    finding = Finding(name="unheard-of", severity=Severity.WARN, host="master-2", what="it hums", remedy="listen")
    plan = builders.plan().model_copy(update={"findings": (finding,)})

    assert warning_lines(plan) == (("warning", "master-2: it hums; listen [unheard-of]"),)


def test_a_restore_tool_that_the_run_will_check_is_shown_only_with_verbose(printed):
    later = unchecked(Check.TOOL, "master-1", "whether the image has a tool", "")
    plan = builders.plan().model_copy(update={"findings": (later, block(Check.TOOL, "master-2", "no etcdutl", ""))})

    assert warning_lines(plan) == (("blocker", "master-2: no etcdutl [tool]"),)
    assert later.what in printed(print_plan, preview(plan, verbose=1), width=200)


def test_the_headline_tells_copied_inventories_apart():
    plan = builders.plan(builders.inventory(5), builders.masters(5))
    first, *others = plan.inventory.hosts
    tunnel = first.model_copy(update={"address": "::1", "port": 2201})
    copied = plan.model_copy(update={"inventory": plan.inventory.model_copy(update={"hosts": (tunnel, *others)})})

    assert "5 masters (10.20.0.11, 10.20.0.12, 10.20.0.13 and 2 more)" in plan_headline(plan)
    assert "([::1]:2201, 10.20.0.12," in plan_headline(copied)


@pytest.mark.parametrize(("kept_bytes", "is_said"), [(0, False), (3 * 20480, False), (64 << 20, True)])
def test_empty_machines_have_nothing_to_set_aside(kept_bytes, is_said):
    plan = builders.plan()
    plan = plan.model_copy(update={"estimate": plan.estimate.model_copy(update={"kept_bytes": kept_bytes})})

    assert ("set aside" in dict(completed(plan).lines())) == is_said


def test_a_saved_plan_has_its_age_and_that_of_its_snapshot(printed):
    plan = ordinary_plan(30, has_quorum=True)

    shown = printed(print_plan, replace(preview(plan), now_utc="2026-11-23T03:10:07Z"), width=200)

    assert "This plan and its counts are 24h old." in shown
    assert ", 26h02m old, verified" in shown
    assert "everything since 2026-11-22T01:08:01Z: " in shown


def test_a_saved_plan_still_says_that_the_quorum_was_lost():
    plan = ordinary_plan(30, has_quorum=False)

    assert plan_headline(plan, "2026-11-23T03:10:07Z").endswith("24h old. etcd had no quorum then.")


def test_the_runbook_has_the_whole_summary_and_the_plan_names_it(printed):
    plan = ordinary_plan(30, has_quorum=True)
    gap = "changes made after this plan"
    plan = plan.model_copy(update={"protection": plan.protection.model_copy(update={"gaps": (gap,)})})

    page = runbook_markdown(plan, read_templates(), "restore.md")

    assert f"cannot protect {gap}" in page
    assert [effect for effect in plan.applications.effects if escape_markdown(effect.what) not in page] == []
    assert "restore.md" in printed(print_plan, preview(plan, runbook="restore.md"))

"""Golden files of the main screens at 80 columns."""

import io
import re
from collections.abc import Callable

import pytest
from rich.console import Console

from harness.next_steps import render_after
from orchestrator.adapters.screen.check_tables import print_check, print_verdict
from orchestrator.adapters.screen.live import LiveReporter
from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.adapters.screen.result_tables import print_result
from orchestrator.adapters.screen.run_tables import print_status
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.report.runs.status import RunStatus
from orchestrator.core.runs.timeline import Outage
from orchestrator.errors import suggest_command
from tests.support import builders
from tests.support.observations import check_result
from tests.support.screens import ManualClock, assert_golden, text_of
from tests.unit.core.report import sample_findings, sample_run

PLAN = builders.plan(views=builders.masters(3, resolving=False, quorum=True), overrides=frozenset(("quorum-healthy",)))
"""Uses every phase: a quorum is overridden, peer names do not resolve, and workers reboot."""
NEXT = suggest_command("restore", snapshot="etcd.db")
WIDTH = 80


def show_plan(console: Console) -> None:
    print_plan(console, PlanPreview(PLAN, shows_steps=True, next_step=NEXT, render=render_after()))


def show_brief(console: Console) -> None:
    print_plan(console, PlanPreview(PLAN, next_step=NEXT, render=render_after()))


def show_check(console: Console) -> None:
    result = check_result(sample_findings.FINDINGS, sample_findings.HOSTS, render=render_after())
    print_check(console, result)
    print_verdict(console, result)


def show_status(console: Console) -> None:
    hosts = sample_run.run_in_stop_phase()
    run_locks = {name: sample_run.run_lock(75) for name in hosts.plan.masters}
    summary = sample_run.status_summary(hosts, run_locks, Outage(0))
    print_status(console, RunStatus(hosts.plan, hosts.records, run_locks, summary, render=render_after()))


def show_result(console: Console) -> None:
    result = sample_run.good_result()
    print_result(
        console, CompletedRun(builders.plan(), result, 251.0, kubectl=builders.kubectl(), render=render_after())
    )


def show_live(console: Console) -> None:
    clock = ManualClock()
    with LiveReporter(Console(file=io.StringIO(), width=console.width), clock) as reporter:
        reporter.phase("keep", "move the current data aside", PLAN.masters)
        for host in PLAN.masters:
            reporter.step(host, "keep.copy", "acting", f"move the current data to {builders.DATA}.kr-{builders.RUN}")
        clock.now_s += 4
        reporter.step("master-1", "keep.copy", "done")
        reporter.step("master-3", "keep.copy", "failed", "exit 1: no space left on device")
        reporter.waiting("keep", {"master-1": "the current data is not set aside yet"})
        console.print(reporter.render())


SCREENS: dict[str, Callable[[Console], None]] = {
    "brief": show_brief,
    "check": show_check,
    "live": show_live,
    "plan": show_plan,
    "result": show_result,
    "status": show_status,
}


def render_screen(name: str) -> str:
    """Return a screen without trailing spaces."""
    console = Console(
        file=io.StringIO(),
        width=WIDTH,
        force_terminal=False,
        color_system=None,
        markup=False,
        emoji=False,
        highlight=False,
    )
    SCREENS[name](console)
    return mask_plan_hashes(text_of(console))


def mask_plan_hashes(text: str) -> str:
    """Replace the plans' hashes, which change whenever a script does."""
    for plan in (PLAN, sample_run.run_in_stop_phase().plan):
        text = text.replace(plan.sha256[:12], "PLAN-SHA-256")
    return text


@pytest.mark.parametrize("name", SCREENS)
def test_screen_matches_golden_file(name: str) -> None:
    text = render_screen(name)
    assert_golden(f"{name}-{WIDTH}.txt", text)
    too_long = [line for line in text.splitlines() if len(line) > WIDTH]
    assert [line for line in too_long if not re.search(r"\S{21}|orchestrator ", line)] == []  # paths and commands


def test_no_screen_repeats_a_name_or_uses_internal_words() -> None:
    """As under kubeadm, each member has the name of its host."""
    facts = tuple(master.model_copy(update={"member": master.host}) for master in PLAN.facts)
    plan = PLAN.model_copy(update={"facts": facts})
    hosts = sample_run.run_in_stop_phase()
    summary = sample_run.status_summary(hosts, {}, Outage(0))
    output = io.StringIO()
    console = Console(file=output, width=200)
    print_plan(console, PlanPreview(plan, render=render_after()))
    print_plan(console, PlanPreview(plan, shows_steps=True, render=render_after()))
    print_status(console, RunStatus(plan, hosts.records, {}, summary, render=render_after()))
    print_result(console, CompletedRun(plan, sample_run.good_result(), 251.0, render=render_after(), is_verbose=True))
    text = output.getvalue()
    assert "master-1, master-2, master-3; cluster id" in text
    assert not re.search(r"(\S+) \(\1\b|old data|barrier", text)
    assert not [step.name for phase in plan.phases for step in phase.steps if step.name in text]

"""Output about 200 workers is grouped so that it fits on a screen and still names hosts."""

import pytest

from harness.next_steps import render_after
from orchestrator.adapters.screen.check_tables import print_check
from orchestrator.adapters.screen.finding_tables import print_finding_rows
from orchestrator.adapters.screen.live import LiveReporter
from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.adapters.screen.run_tables import print_status
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.model.outcome import ActionRecord, ActionState, ProbeAnswer
from orchestrator.core.model.plan import Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.workers import WorkerRestartPlanner
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.report.runs.status import RunStatus, summarize_status
from orchestrator.core.runs.progress import step_failure_error
from orchestrator.core.runs.result import StepResult
from orchestrator.core.text import join_names, truncate_list
from orchestrator.distros import KUBLR
from tests.support import builders
from tests.support.observations import check_result
from tests.support.screens import ManualClock, Printed
from tests.unit.adapters.screen.live_screen import _screen, _terminal
from tests.unit.adapters.screen.plain_screen import Screen

WORKERS = tuple(f"worker-{number}" for number in range(1, 201))


def test_truncate_list() -> None:
    assert truncate_list([str(number) for number in range(10)])[-1] == "9"
    assert truncate_list([str(number) for number in range(1210)])[9:] == ("9", "and 1,200 more")
    assert truncate_list(["a", "b"], 1, total=5, where="-v lists them") == ("a", "and 4 more; -v lists them")


def test_join_names() -> None:
    assert join_names(list("abcdef")) == "a, b, c, d, e, f"
    assert join_names(list("abcdefg")) == "a, b, c and 4 more"
    assert join_names(list("abcdefghijk"), 10) == "a, b, c, d, e, f, g, h, i, j and 1 more"
    assert join_names(list("ab"), total=1002) == "a, b and 1,000 more"
    assert join_names(list("abc"), 1, total=9) == "a and 8 more"


def test_verbose_plan_shows_similar_commands_once(printed: Printed) -> None:
    plan = builders.plan(builders.inventory(workers=200, batch="25%"))
    small_plan = builders.plan(builders.inventory(workers=2))
    text, short = (
        printed(print_plan, PlanPreview(shown_plan, verbose=1), width=200) for shown_plan in (plan, small_plan)
    )
    assert len(text.splitlines()) <= len(short.splitlines()) + 2
    assert "test master-1: workers/is_node_ready.sh " in text
    assert "test master-1: (199 more, each with another worker's name)" in text
    assert "node=worker-1 " in short and "node=worker-2 " in short


def finding(host: str, what: str, severity: Severity = Severity.WARN) -> Finding:
    return Finding(name="worker-silent", severity=severity, host=host, what=what, remedy="repair it")


def test_identical_findings_are_grouped(printed: Printed) -> None:
    text = printed(print_check, check_result([finding(name, "no response") for name in WORKERS], WORKERS), width=120)
    assert len(text.splitlines()) < 8
    assert "worker-3 and 197 more" in text
    assert "0 blockers, 1 warning; 0 of 200 hosts are fine." in text


def test_warnings_are_truncated_but_blockers_are_not(printed: Printed) -> None:
    warnings = [finding(name, f"{name}: no response") for name in WORKERS]
    text = printed(print_finding_rows, warnings, width=200)
    assert text.count("no response") == 10
    assert "190 more" in text and "--json shows all" in text
    blockers = [finding(name, f"{name}: no response", Severity.BLOCK) for name in WORKERS]
    assert printed(print_finding_rows, blockers, width=200).count("no response") == 200


def test_status_shows_repeated_reason_once(printed: Printed) -> None:
    plan = builders.plan(builders.inventory(workers=200))
    records = {name: [ActionRecord("claim.take", 1, ActionState.ENDED, 0)] for name in plan.masters}
    records |= {name: [ActionRecord("workers.restart", 1, ActionState.RUNNING, None)] for name in WORKERS[:120]}
    text = printed(
        print_status,
        RunStatus(plan, records, {}, summarize_status(plan, records, {}), render=render_after()),
        width=200,
    )
    assert "worker-1, worker-2, worker-3 and 117 more: running: reboot" in text
    assert text.count("running: reboot") == 1


def test_error_lists_only_first_failures() -> None:
    step = builders.plan().phases[0].steps[0]
    results = [
        StepResult(
            step.model_copy(update={"id": f"workers.restart/{name}", "host": name}), False, ProbeAnswer.NO, "not ready"
        )
        for name in WORKERS
    ]
    error = step_failure_error(PhaseName.WORKERS, results, builders.RUN)
    assert isinstance(step, Step)
    assert error.message.count("not ready") == 10
    assert error.message.endswith("\n  and 190 more")


def test_live_screen_shows_slowest_hosts(clock: ManualClock) -> None:
    with LiveReporter(_terminal(), clock) as reporter:
        reporter.phase("workers", "restart the workers", WORKERS)
        for host in reversed(WORKERS[:100]):
            reporter.step(host, f"workers.restart/{host}", "acting", "reboot")
            clock.now_s += 1
        lines = _screen(reporter)
    assert [line.split()[0] for line in lines[1:-1]] == list(reversed(WORKERS[90:100]))
    assert lines[-1] == "0 of 200 hosts done, 0 of them failed; 100 running; 190 not shown"


def test_heartbeat_lists_slowest_hosts(screen: Screen) -> None:
    screen.reporter.phase("workers", "restart the workers", WORKERS)
    for host in WORKERS:
        screen.reporter.step(host, f"workers.restart/{host}", "acting", "reboot")
    screen.lines()
    lines = screen.tick(30)
    assert len(lines) == 11
    assert lines[-1].endswith("and 190 more")


@pytest.mark.parametrize(("batch", "poll_s"), [(1, 2.0), (20, 2.0), ("25%", 5.0), (200, 20.0)])
def test_masters_are_queried_at_most_ten_times_per_second(batch: int | str, poll_s: float) -> None:
    cluster = builders.inventory(workers=200, batch=batch)
    phase = WorkerRestartPlanner(cluster, builders.masters(), KUBLR, builders.RUN, with_masters=False).phase()
    assert {step.done_if.poll_s for step in phase.steps if step.done_if} == {poll_s}

"""Text and JSON output of a run's result and status."""

import json
from collections.abc import Mapping
from dataclasses import replace

import pytest

from harness.next_steps import render_after
from orchestrator.adapters.screen.result_tables import print_result
from orchestrator.adapters.screen.run_tables import print_status
from orchestrator.core.hosts.host_facts import RunLock
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.model.outcome import ActionState
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.report.runs.status import RunStatus, holder_lines
from orchestrator.core.runs.result import RunResult
from orchestrator.core.runs.status import ProgressState
from orchestrator.core.runs.timeline import Outage, seconds_before
from orchestrator.core.text import format_utc
from tests.support import builders
from tests.support.screens import Printed
from tests.unit.core.report.sample_run import RunMarkers, good_result, run_in_stop_phase, run_lock, status_summary

# --- Result -------------------------------------------------------------------------------------------


def test_outage_ends_when_the_controllers_lead_and_the_older_key_keeps_its_meaning() -> None:
    result = good_result()
    result.leading_at_s = result.up_at_s + 1
    completed = CompletedRun(builders.plan(), result, 251.0, render=render_after(), is_verbose=True)
    assert "59s, until the controllers elected their leaders" in dict(completed.lines())["downtime"]
    assert round(completed.document().full_outage_s) == 59
    assert round(completed.document().outage_s) == 58


def test_outage_is_an_upper_bound_if_the_laptop_slept(printed: Printed) -> None:
    completed = CompletedRun(builders.plan(), good_result(slept_s=40.0), 251.0, render=render_after())
    text = printed(print_result, completed, width=300)
    assert "control plane outage of at most 58s" in text
    details = dict(replace(completed, is_verbose=True).lines())["downtime"]
    assert "this laptop slept, or its clock jumped, for 40s" in details


def test_result_has_at_most_six_lines(printed: Printed) -> None:
    """Uses the longest case: leftover hosts file entries, a pause and failed workers."""
    plan = builders.plan(views=builders.masters(resolving=False))
    result = good_result(failed_workers=("worker-2",), paused_s=30.0)
    text = printed(print_result, CompletedRun(plan, result, 251.0, render=render_after()), width=200)
    assert len(text.splitlines()) == 6
    assert "hosts file  this run's entries remain on master-1, master-2, master-3" in text
    assert "control plane outage of 28s, plus 30s for the volumes; the run took 4m11s" in text
    assert "failed: worker-2; workers have stale watches until they are restarted" in text
    assert f"next: orchestrator resume -i prod-1.yml {plan.run}\n" in text


def test_result_of_resumed_run_marks_unknown_values(printed: Printed) -> None:
    text = printed(
        print_result,
        CompletedRun(builders.plan(), RunResult(), 20.0, render=render_after(), is_verbose=True),
        width=200,
    )
    assert "the control plane outage is over, but not measured" in text
    assert "verified by an earlier attempt" in text
    assert "cluster id" not in text


def test_total_time_covers_all_attempts() -> None:
    events = [{"attempt": "1-a", "at_utc": format_utc(1000)}, {"attempt": "2-b", "at_utc": format_utc(1101)}]
    assert seconds_before("1-a", 1000.5, events[:1]) == 0
    result = RunResult(earlier_s=seconds_before("2-b", 1100, events))
    lines = dict(CompletedRun(builders.plan(), result, 20.0, render=render_after()).lines())
    assert lines["total time"] == "2m since the first attempt began; this one took 20s"


def test_result_without_worker_restart(printed: Printed) -> None:
    plan = builders.plan(builders.inventory(restart=Restart.NONE))
    assert "does not restart the workers" in printed(
        print_result, CompletedRun(plan, good_result(), 20.0, render=render_after()), width=200
    )


def test_result_json() -> None:
    document = json.loads(CompletedRun(builders.plan(), good_result(paused_s=8.4), 251.0).document().model_dump_json())
    assert (document["format"], document["kind"]) == (1, "result")
    assert document["outage_s"] == pytest.approx(50.0)
    assert document["members"] == {"master-1": "etcd0", "master-2": "etcd1", "master-3": "etcd2"}
    assert document["proof"] == {"cluster_id": "8d5f1b0c2a3e4f60", "revision": "48213", "hash_kv": "2893040912"}
    assert (document["expected"]["revision"], document["expected"]["hash_kv"]) == (48213, "2893040912")
    assert document["expected"]["member_ids"].keys() == {"etcd0", "etcd1", "etcd2"}
    assert document["evidence"] is None
    assert document["old_data"]["master-1"] == f"{builders.DATA}.kr-{builders.RUN}"


def test_plan_json_contains_plan() -> None:
    plan = builders.plan()
    document = json.loads(PlanPreview(plan).document().model_dump_json())
    assert Plan.model_validate(document["plan"], extra="ignore") == plan
    assert document["sha256"] == plan.sha256
    assert (document["members"], document["workers_to_restart"]) == (3, 2)
    assert document["point_of_no_return"] == "start"


# --- Status -------------------------------------------------------------------------------------------


HISTORY = (
    {"at_utc": "2026-11-22T03:11:01Z", "kind": "attempt", "attempt": "1-5f1c0a", "laptop": builders.LAPTOP},
    {"at_utc": "2026-11-22T03:11:20Z", "kind": "barrier", "phase": "stage", "answer": "yes", "reasons": {}},
    {"kind": "torn", "line": 31},
)


def status_text(
    printed: Printed,
    hosts: RunMarkers,
    run_locks: Mapping[str, RunLock],
    *history: object,
    outage: Outage | None = None,
    width: int = 200,
) -> str:
    summary = status_summary(hosts, run_locks, outage)
    return printed(
        print_status,
        RunStatus(hosts.plan, hosts.records, run_locks, summary, *history, render=render_after(), shows_history=True),
        width=width,
    )


def test_status_of_active_run_does_not_suggest_resume(printed: Printed) -> None:
    hosts = run_in_stop_phase()
    run_locks = {"master-1": run_lock(4), "master-2": run_lock(9)}
    text = status_text(printed, hosts, run_locks)
    assert "master-1, master-2: locked by attempt" in text
    assert "last heartbeat 4s ago" in text
    assert "master-3: not locked" in text
    assert "orchestrator resume" not in text
    assert text.startswith("RUNNING in phase 5/13 (stop the API servers ")
    assert f") on {builders.LAPTOP}, before the point of no return; " in " ".join(text.split())
    assert "next: orchestrator status -i prod-1.yml --watch\n" in text


def test_status_suggests_resume_after_attempt_ended(printed: Printed) -> None:
    hosts = run_in_stop_phase()
    run_locks = {name: run_lock(None) for name in hosts.plan.masters}
    text = status_text(printed, hosts, run_locks)
    assert "which has exited" in text
    assert f"next: orchestrator resume -i prod-1.yml {builders.RUN}\n" in text


def test_newest_attempt_decides() -> None:
    hosts = run_in_stop_phase()
    hosts.mark("master-3", "stop.unit.kublr", ActionState.ENDED, 0, attempt=2)
    hosts.mark("master-2", "stop.unit.kublr", ActionState.ENDED, 7, attempt=2)
    stop = hosts.hosts_by_state()["stop"]
    assert stop == {
        ProgressState.DONE: ("master-1",),
        ProgressState.RUNNING: (),
        ProgressState.DOUBT: ("master-2",),
        ProgressState.LEFT: ("master-3",),
    }


def test_phases_before_current_are_done_and_later_ones_are_left() -> None:
    states = run_in_stop_phase().hosts_by_state()
    masters = ("master-1", "master-2", "master-3")
    assert states["stage"][ProgressState.DONE] == masters  # pushes leave no marker
    assert states["keep"][ProgressState.LEFT] == masters
    assert states["workers"][ProgressState.LEFT] == ("worker-1", "worker-2")


def test_status_of_completed_run(printed: Printed) -> None:
    hosts = RunMarkers(builders.plan())
    for phase in hosts.plan.phases:
        for step in phase.steps:
            hosts.mark(step.host, step.name)
    text = status_text(printed, hosts, {})
    assert text.startswith("COMPLETE: restore planned at 2026-11-22T03:10:07Z\n")
    assert "left" not in text


def test_unstarted_run_has_no_done_phase() -> None:
    states = RunMarkers(builders.plan()).hosts_by_state()
    assert all(not hosts[ProgressState.DONE] for hosts in states.values())


def test_status_json() -> None:
    hosts = run_in_stop_phase()
    run_locks = {"master-1": run_lock(75)}
    status = RunStatus(hosts.plan, hosts.records, run_locks, status_summary(hosts, {}), HISTORY).document()
    document = json.loads(status.model_dump_json())
    stop = next(phase for phase in document["phases"] if phase["phase"] == "stop")
    assert stop["state"] == "in doubt"
    assert (stop["done"], stop["running"], stop["in_doubt"], stop["left"]) == (
        ["master-1"],
        ["master-2"],
        ["master-3"],
        [],
    )
    assert stop["reasons"]["master-3"] == "interrupted: stop kublr.service"
    assert document["holders"]["master-1"]["silent_s"] == 75
    assert document["history"][2] == {"kind": "torn", "line": 31}


def test_unreachable_masters_are_listed() -> None:
    assert holder_lines(["master-1", "master-2"], {}, ["master-2", "worker-1"]) == (
        "master-1: not locked",
        "master-2: no response",
    )

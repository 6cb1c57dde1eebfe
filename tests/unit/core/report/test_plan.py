"""Properties of every printed plan. `test_screens.py` compares complete screens."""

import io
import re
from dataclasses import replace

import pytest
from rich.console import Console

from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.adapters.screen.reporters import make_console
from orchestrator.core.inventory.declared import HookPlace, Restart, Volumes, VolumesHook
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.model.plan import Evaluator, Plan, PlanKind, Reboot
from orchestrator.core.model.step_name import StepName
from orchestrator.core.plans.workers import WorkerRestartPlanner
from orchestrator.core.report.plan.overview import NO_RETURN_LABEL, PlanPreview
from orchestrator.core.text import shell_line
from orchestrator.distros import KUBLR
from orchestrator.kubernetes.volumes import Volume
from tests.support import builders
from tests.support.screens import Printed


@pytest.fixture(scope="module")
def full_plan() -> Plan:
    """Return a plan that uses every phase: a quorum is overridden, peer names do not resolve, and workers reboot."""
    return builders.plan(
        views=builders.masters(3, resolving=False, quorum=True), overrides=frozenset(("quorum-healthy",))
    )


def test_smallest_plan(printed: Printed) -> None:
    plan = builders.plan(builders.inventory(masters=1, workers=0, volumes=Volumes.PAUSE))
    text = printed(print_plan, PlanPreview(plan.model_copy(update={"findings": ()})))
    assert text.startswith("Restore prod-1: 1 master (10.20.0.11).\n")
    assert "but NOT the workers" in text
    assert "the run will pause for you to restore them" in text
    assert "warning" not in text


def test_verbose_shows_every_command(printed: Printed, full_plan: Plan) -> None:
    """The output includes the argv of every step, barrier and other query."""
    shown = {
        line.partition(": ")[2]
        for line in printed(print_plan, PlanPreview(full_plan, verbose=1), width=100).splitlines()
    }
    for phase in full_plan.phases:
        probes = [phase.requires, phase.barrier, *(step.done_if for step in phase.steps)]
        for query in (query for probe in probes if probe for query in probe.looks):
            assert shell_line(full_plan.command(query.call).words) in shown
        for step in phase.all_steps:
            if isinstance(step.act, Script):
                assert shell_line(full_plan.command(step.act).words) in shown
            elif isinstance(step.act, Reboot):
                assert shell_line(full_plan.command(step.act.call).words) in shown


def test_verbose_shows_where_commands_run(printed: Printed, full_plan: Plan) -> None:
    text = printed(print_plan, PlanPreview(full_plan, verbose=1))
    assert "    run  all masters: systemctl stop kublr.service\n" in text
    assert "    run  master-1: safeguard/take.sh agent=/opt/kublr/bin/kublr " in text


def test_double_verbose_shows_scripts(printed: Printed, full_plan: Plan) -> None:
    once, twice = (printed(print_plan, PlanPreview(full_plan, verbose=number), width=200) for number in (1, 2))
    code = [line.rstrip() for text in full_plan.files.values() for line in text.splitlines() if line.strip()]
    assert set(code) <= set(twice.splitlines())
    assert not set(code) <= set(once.splitlines())


def test_point_of_no_return_precedes_start_phase(printed: Printed, full_plan: Plan) -> None:
    steps = printed(print_plan, PlanPreview(full_plan, shows_phases=True)).partition("What will happen")[2]
    assert steps.index("9/13 volumes") < steps.index(NO_RETURN_LABEL) < steps.index("10/13 start")


def test_brief_plan_fits_on_a_screen(printed: Printed, full_plan: Plan) -> None:
    """The brief plan precedes the confirmation prompt. It shows every phase and all data loss, but no steps."""
    text = printed(print_plan, PlanPreview(full_plan), width=80)
    assert len(text.splitlines()) <= 60
    assert [word for word in ("barrier", "bump", *StepName) if word in text] == []


def test_worker_restart_plan(printed: Printed, full_plan: Plan) -> None:
    cluster = builders.inventory(workers=3, restart=Restart.SERVICES, batch=2)
    phase = WorkerRestartPlanner(cluster, builders.masters(), KUBLR, builders.RUN, with_masters=False).phase()
    estimate = full_plan.estimate.model_copy(update={"upload_bytes": 0, "kept_bytes": 0, "outage_s": 0})
    plan = full_plan.model_copy(
        update={
            "kind": PlanKind.WORKERS,
            "inventory": cluster,
            "snapshot": None,
            "losses": (),
            "phases": (phase,),
            "estimate": estimate,
        }
    )
    text = printed(print_plan, PlanPreview(plan, shows_steps=True))
    assert text.startswith("Restart the workers of prod-1 (10.20.0.11, 10.20.0.12, 10.20.0.13)\n")
    assert NO_RETURN_LABEL not in text
    assert "2 hosts at a time; no more batches after a failure" in text
    assert "Plan: 3 workers to restart, with all pods." in text


def test_old_data_path_is_shown_per_master(printed: Printed) -> None:
    """The old data is kept inside a data directory that is its own filesystem, and beside any other."""
    facts_by_host = builders.masters()
    facts_by_host["master-2"] = builders.altered(facts_by_host["master-2"], keeps_beside=False)
    text = printed(print_plan, PlanPreview(builders.plan(views=facts_by_host), verbose=1), width=200)
    beside = f"{builders.DATA}.kr-{builders.RUN} on master-1, master-3"
    assert f"{beside}; {builders.DATA}/.kr-{builders.RUN} on master-2" in text


def test_every_probe_script_has_a_question() -> None:
    plan = builders.plan(views=builders.masters(resolving=False))
    probes = [probe for phase in plan.phases for probe in (phase.requires, phase.barrier) if probe]
    calls = [query.call for probe in probes if probe.judge is Evaluator.EXIT for query in probe.looks]
    questions = {call.file: call.question for call in calls if isinstance(call, Script)}
    assert len(questions) >= 6
    assert all(questions.values()), questions


def test_control_characters_from_hosts_are_replaced(printed: Printed, full_plan: Plan) -> None:
    finding = Finding(name="x", severity=Severity.WARN, what="bad \x1b[2J\x07 name\nand [red]more[/red]")
    text = printed(print_plan, PlanPreview(full_plan.model_copy(update={"findings": (finding,)})))
    assert "bad ?[2J? name and [red]more[/red]" in text
    assert "\x1b" not in text


def _on_terminal(monkeypatch: pytest.MonkeyPatch, plan: Plan, **environment: str) -> str:
    """Return the plan as printed on a terminal of 80 columns."""
    for name in ("NO_COLOR", "FORCE_COLOR"):
        monkeypatch.delenv(name, raising=False)
    for name, value in {"TERM": "xterm-256color", **environment}.items():
        monkeypatch.setenv(name, value)
    stream = io.StringIO()
    stream.isatty = lambda: True  # type: ignore[method-assign]
    console: Console = make_console(stream)
    console.width = 80
    print_plan(console, PlanPreview(plan))
    return stream.getvalue()


def test_colour_respects_no_color_and_dumb_terminal(monkeypatch: pytest.MonkeyPatch, full_plan: Plan) -> None:
    colour = re.compile(r"\x1b\[[0-9;]*3[0-7]")
    assert colour.search(_on_terminal(monkeypatch, full_plan))
    assert not colour.search(_on_terminal(monkeypatch, full_plan, NO_COLOR="1"))
    assert "\x1b" not in _on_terminal(monkeypatch, full_plan, TERM="dumb")


def test_colour_carries_no_information(printed: Printed, monkeypatch: pytest.MonkeyPatch, full_plan: Plan) -> None:
    plain = printed(print_plan, PlanPreview(full_plan))
    stripped = re.sub(r"\x1b\[[0-9;]*m", "", _on_terminal(monkeypatch, full_plan))
    assert [line.rstrip() for line in stripped.splitlines()] == plain.splitlines()


def test_long_names_are_never_truncated(printed: Printed) -> None:
    """Host names that differ only in their suffix must stay distinguishable."""
    cluster = builders.inventory(workers=0)
    names = {host.name: f"ip-10-20-0-13.eu-west-1.compute.internal.{host.name}" for host in cluster.hosts}
    hosts = tuple(host.model_copy(update={"name": names[host.name]}) for host in cluster.hosts)
    facts_by_host = {names[name]: facts for name, facts in builders.masters(quorum=True).items()}
    facts_by_host = {name: replace(facts, host=name) for name, facts in facts_by_host.items()}
    plan = builders.plan(
        cluster.model_copy(update={"hosts": hosts}), facts_by_host, overrides=frozenset(("quorum-healthy",))
    )
    text = printed(print_plan, PlanPreview(plan, shows_steps=True))
    row = text[text.index("2/13 safeguard") : text.index("3/13 stage")]
    assert names["master-1"] in row


@pytest.mark.parametrize("width", [40, 80])
def test_paths_are_never_split(printed: Printed, full_plan: Plan, width: int) -> None:
    """An operator might copy half of a path into a command that deletes."""
    text = printed(print_plan, PlanPreview(full_plan, shows_steps=True), width=width)
    kept = f"{builders.DATA}.kr-{builders.RUN}"
    assert text.count(kept) == text.count(f"{builders.DATA}.kr-") >= 2


@pytest.mark.parametrize(("location", "where"), [(HookPlace.MASTERS, "all masters"), (HookPlace.LAPTOP, "this laptop")])
def test_hook_is_shown_with_its_environment(printed: Printed, location: HookPlace, where: str) -> None:
    policy = VolumesHook(hook=("/opt/put", "all of it"), on=location, undo=("/opt/take",), timeout_s=60)
    plan = builders.plan(builders.inventory(volumes=policy))
    volumes = tuple(
        Volume(name=f"pv-{n}", storage_class="", driver="nfs", handle=f"a:/{n}", claim="") for n in range(12)
    )
    plan = plan.model_copy(update={"volumes": volumes})
    text, verbose = (
        printed(print_plan, PlanPreview(plan, shows_steps=True), width=120),
        printed(print_plan, PlanPreview(plan, verbose=1), width=120),
    )
    steps = text.partition("What will happen")[2]
    phase = " ".join(steps[steps.index("9/13 volumes") : steps.index(NO_RETURN_LABEL)].split())
    assert f"{where} run /opt/put 'all of it'" in phase
    assert "ORCHESTRATOR_SNAPSHOT_SHA256" in phase
    assert phase.index("ORCHESTRATOR_FACTS is the path of a file with this whole plan") < phase.index(
        "rollback will run /opt/take"
    )
    unwrapped = " ".join(text.split())
    assert "the snapshot has 12 persistent volumes: pv-0 (nfs a:/0), pv-1 (nfs a:/1)" in unwrapped
    assert "pv-9 (nfs a:/9) and 2 more" in unwrapped
    assert (
        "master-1: " if location is HookPlace.MASTERS else "this laptop: "
    ) + "env ORCHESTRATOR_KIND=restore" in verbose


def test_hook_without_undo_warns_of_manual_undo(printed: Printed) -> None:
    policy = VolumesHook(hook=("/opt/put",), on=HookPlace.MASTERS)
    text = " ".join(printed(print_plan, PlanPreview(builders.plan(builders.inventory(volumes=policy)))).split())
    assert "an abort or a rollback will ask you to undo what the hook did" in text

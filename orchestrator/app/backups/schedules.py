"""`backup schedule` and `backup status`: timers on masters, and the status of their backups."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.templates import read_templates
from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop, new_run
from orchestrator.app.session.plan_header import brief, plan_with_header
from orchestrator.app.sources.schedules import look_at_schedules
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.schedules import Terms, diff, started_unit, wanted
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.schedule import Scheduling
from orchestrator.core.plans.steps import look
from orchestrator.core.text import one_per_line, printable
from orchestrator.errors import OrchestratorError, RefusedError, UnreachableError, UsageError, suggest_retry


@dataclass(frozen=True, slots=True)
class Schedules:
    """A schedule to confirm. ``plan`` is None if nothing changes; ``diffs`` are the lines of the changes."""

    plan: Plan | None
    diffs: tuple[str, ...]


async def plan_schedule(cluster: Cluster, terms: Terms | None, inventory_path: Path) -> Schedules:
    """The plan for these terms; without terms, to delete the schedule. Changes nothing. Raises RefusedError."""
    cluster.refuse_silent_masters()
    masters = {host.name for host in cluster.inventory.masters}
    seen = await cluster.observe(masters)
    refusals.refuse_claimed(seen)
    refusals.refuse_blocked(fault for view in seen.views.values() for fault in view.faults)
    schedules_found, silent = await look_at_schedules(cluster)
    if silent:
        whys = [f"{host}: {why}" for host, why in silent.items()]
        raise UnreachableError(one_per_line("cannot read the schedule", whys), suggest_retry())
    templates = read_templates()
    want: dict[str, dict[str, str]] = {name: {} for name in masters}
    if terms:
        if terms.on > len(masters):
            raise UsageError(f"--on {terms.on}: the inventory has {len(masters)} masters")
        want = wanted(cluster.inventory, seen.views, cluster.distro, cluster.scripts, templates, terms)
    _refuse_without_systemd(schedules_found, want)
    if terms:
        await _refuse_unready(cluster, [name for name, texts in want.items() if texts], terms)
    changing = {name: texts for name, texts in want.items() if _differs(schedules_found[name], texts)}
    diffs = tuple(line for name in sorted(changing) for line in diff(schedules_found[name].files, want[name], name))
    if not changing:
        return Schedules(None, ())
    run = new_run(cluster.clock)
    phases = Scheduling(cluster.inventory, seen.views, changing, run, laptop()).phases()
    plan = plan_with_header(cluster, "schedule", run, seen.views, phases, brief(5), inventory_path=str(inventory_path))
    return Schedules(plan, diffs)


def _differs(now: MasterSchedule, texts: dict[str, str]) -> bool:
    return dict(now.files) != texts or (bool(texts) and not now.active)


def _refuse_without_systemd(schedules_found: dict[str, MasterSchedule], want: dict[str, dict[str, str]]) -> None:
    for name, texts in want.items():
        if texts and not schedules_found[name].systemd:
            raise RefusedError(f"{name} has no systemd and cannot run timers: run `orchestrator backup` from cron")


async def _refuse_unready(cluster: Cluster, names: list[str], terms: Terms) -> None:
    """Raise RefusedError if others could change a host's backups, or if the host cannot encrypt them or lacks the
    unit for failures."""
    unit = started_unit(terms.on_failure, cluster.inventory.cluster)
    script = look("backup/is_ready.sh", {"folder": terms.folder, "on_failure": unit, "recipients": terms.recipients})
    answers = await asyncio.gather(*(cluster.query(name, script) for name in names))
    for name, answer in zip(names, answers, strict=True):
        if answer.failure or answer.exit_code != 0:
            why = answer.text.strip() or answer.detail or str(answer.failure or f"exit {answer.exit_code}")
            raise RefusedError(f"{name} cannot take these backups: {printable(why)}")


def write_metrics(path: Path, text: str) -> None:
    """Replace the file atomically, so that a collector never reads half of it. Raises OrchestratorError."""
    part = path.with_name(f".{path.name}.part")
    try:
        part.unlink(missing_ok=True)  # it may be somebody's link to a file of ours
        with part.open("x", encoding="utf-8") as file:
            file.write(text)
        part.replace(path)
    except OSError as error:
        raise OrchestratorError(f"cannot write {path}: {error.strerror}") from error

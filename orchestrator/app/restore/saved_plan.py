"""A plan in a file: written, read back, and refused when it is stale."""

from __future__ import annotations

from pathlib import Path

from orchestrator.adapters.templates import read_templates
from orchestrator.app.restore.planning import check_options, method_options
from orchestrator.app.runs.takeover import find_predecessor
from orchestrator.app.session.checking import check, method_of
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.refusals import refuse_blocked, refuse_claimed
from orchestrator.core.checks.bump import why_stale
from orchestrator.core.model.plan import MasterFacts, Plan
from orchestrator.core.model.stored_plan import parse_plan
from orchestrator.core.plans.summary import facts_of
from orchestrator.core.text import printable
from orchestrator.errors import NextStep, NotConfirmedError, UsageError, suggest_command, suggest_external
from orchestrator.formats import FormatError, NewerFormatError
from orchestrator.frozen import canonical_json


async def refuse_stale(cluster: Cluster, plan: Plan) -> None:
    """Raises NotConfirmedError if a fact that a saved plan depends on has changed, RefusedError if a check blocks."""
    if not plan.can_run:
        raise NotConfirmedError(
            "the saved plan is stale, make a new one: release e244001 made it, and this release cannot run its steps",
            _plan_again(plan),
        )
    method = method_of(plan.strategy, plan.tool, plan.undoes)
    if plan.undoes:
        await find_predecessor(cluster, plan.undoes)
    checked = await check(cluster, plan.snapshot, frozenset(plan.overrides), method)
    for name, view in checked.seen.views.items():
        if plan.run in view.markers.attempts:
            raise NotConfirmedError(
                f"plan already used: run {plan.run} exists on {name}", suggest_command("status", plan.run)
            )
    refuse_claimed(checked.seen, plan.undoes)
    refuse_blocked(checked.findings)
    changed = _changes(cluster, plan, facts_of(cluster.inventory, checked.seen.views))
    if why := why_stale(plan.bump, plan.inventory, checked.seen.views, method):
        changed.append(why)
    if changed:
        raise NotConfirmedError(f"the saved plan is stale, make a new one: {'; '.join(changed)}", _plan_again(plan))


def _plan_again(plan: Plan) -> NextStep:
    options = check_options(plan.inventory, plan.snapshot_path, plan.overrides, plan.undoes)
    options += method_options(plan.strategy, plan.tool)
    return suggest_command("plan", *options)


def _changes(cluster: Cluster, plan: Plan, now: tuple[MasterFacts, ...]) -> list[str]:
    changed = []
    if _reach(plan) != _reach(plan.model_copy(update={"inventory": cluster.inventory})):
        changed.append("the inventory changed")
    for name, key in plan.host_keys.items():
        if name in cluster.remotes and cluster.host_key(name) != key:
            changed.append(f"{name}: another host key")
    before = {fact.host: fact for fact in plan.facts}
    for fact in now:
        was = before.get(fact.host)
        if was is None:
            changed.append(f"{fact.host} is new")
            continue
        names = [name for name in MasterFacts.model_fields if getattr(was, name) != getattr(fact, name)]
        changed += [f"{fact.host}: {name} changed" for name in names]
    return changed


def _reach(plan: Plan) -> str:
    """The inventory without what may differ: paths on the laptop, and what the hosts report (Node, kubeconfig)."""
    varying = {"key": None, "known_hosts": (), "config": None, "node": ""}
    hosts = tuple(
        host.model_copy(update={**varying, "paths": host.paths.model_copy(update={"kubeconfig": ""})})
        for host in plan.inventory.hosts
    )
    return canonical_json(plan.inventory.model_copy(update={"hosts": hosts}))


def write_plan(plan: Plan, path: Path) -> None:
    """Saves a plan, readable by its owner only. Raises UsageError."""
    _write(path, plan.text.decode() + "\n", "plan")


def write_runbook(plan: Plan, path: Path) -> None:
    """Saves the plan as a page of commands to type, readable by its owner only. Raises UsageError."""
    from orchestrator.core.report.runbook import runbook  # loads Jinja, which nothing else of `plan` needs

    _write(path, runbook(plan, read_templates(), path.name), "runbook")


def _write(path: Path, text: str, what: str) -> None:
    try:
        path.touch(mode=0o600)
        path.write_text(text, encoding="utf-8")
    except OSError as error:
        raise UsageError(f"cannot write the {what} to {path}: {error.strerror}") from error


def read_plan(path: Path) -> Plan:
    """Read a saved plan. Raises UsageError."""
    try:
        return parse_plan(path.read_bytes())
    except OSError as error:
        raise UsageError(
            f"cannot read the plan {path}: {error.strerror}", suggest_external("ls", "-l", str(path))
        ) from error
    except NewerFormatError as error:
        raise UsageError(f"the plan {path} is {error}") from error
    except FormatError as error:
        text = f"{path} is not a plan that can be read: it is {printable(str(error))}; make a new one"
        raise UsageError(text, suggest_external("orchestrator", "plan", "--help")) from error

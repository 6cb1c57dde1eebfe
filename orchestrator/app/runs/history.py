"""Reads the state of a run from its hosts, for `status`, `resume` and undo. Changes nothing.

Reads the plan of a run from the masters. `core/plans/agreed.py` decides which one counts.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from orchestrator.adapters.runs.journal import read_journal
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import run_folder
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.core.checks import left_out
from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.hosts.host_facts import Claim
from orchestrator.core.hosts.parse_host import parse_claim
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import ActionRecord
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.stored_plan import parse_plan
from orchestrator.core.plans.agreed import (
    agreed_plan,
    credible,
    foreign_policy,
    heard,
    likely_plan,
    open_runs,
)
from orchestrator.core.runs.late import allows_late_now, with_late_advice
from orchestrator.core.runs.markers import number, parse_acts, parse_attempts, parse_hold, parse_run
from orchestrator.core.runs.timeline import Event, in_time, marker_events
from orchestrator.core.text import join_names, printable
from orchestrator.engine.host_file import read_bytes
from orchestrator.engine.observe import refuse_silent
from orchestrator.errors import HaltedError, LockedError, UnreachableError, UsageError, suggest_command
from orchestrator.formats import FormatError
from orchestrator.parse_limit import TOO_HEAVY, WEIGHT_MAX, model_weight
from orchestrator.ports import HostReadError

_BYTES_MAX = 32 << 20
"""A plan grows with the cluster's workers and volumes."""


async def read_plans(cluster: Cluster, run: str, sha256s: Mapping[str, str]) -> dict[str, Plan | None]:
    """The plan of each master, given the sha256 that it told; None for a plan that cannot be read.

    Half of the masters together are trusted with a large plan. Fewer may have made one up to fill the memory: it may
    not be much heavier than that of the others. Raises HaltedError if no master has any.
    """
    plans: dict[str, Plan | None] = dict.fromkeys(sha256s.values())
    errors: list[HaltedError] = []
    holders, most_weight = Counter(sha256s.values()), WEIGHT_MAX
    answering = sum(host.name in cluster.remotes for host in cluster.inventory.masters)
    for name, sha256 in sorted(sha256s.items(), key=lambda told: -holders[told[1]]):
        if plans[sha256]:
            continue
        path = f"{cluster.inventory.host(name).paths.state}/{run}/plan.json"
        try:
            text = await read_bytes(cluster.remotes[name], path, _BYTES_MAX)
            if hashlib.sha256(text).hexdigest() != sha256:
                continue
            if 2 * holders[sha256] >= answering:
                most_weight = max(most_weight, 2 * model_weight(text))
            elif model_weight(text) > most_weight:
                errors.append(HaltedError(f"{name}: cannot read {path}: {TOO_HEAVY}"))
                continue
            plans[sha256] = _parse(text, run)
        except HostReadError:
            continue
        except HaltedError as error:
            errors.append(error)
    if not any(plans.values()):
        unknown = HaltedError(f"no master has the plan of run {run}: the run has not begun; make a new plan")
        raise errors[0] if errors else unknown
    return {name: plans[sha256] for name, sha256 in sha256s.items()}


def _parse(text: bytes, run: str) -> Plan:
    """Parse a plan from a host. Raises HaltedError."""
    try:
        plan = parse_plan(text)
    except FormatError as error:
        raise HaltedError(f"the plan of run {run} is {printable(str(error))}") from error
    if plan.run != run:
        raise HaltedError(f"the plan in the folder of run {run} is not its own")
    return plan


_MOST_AHEAD = 1000
"""Attempts that a master may know and most others not: those that died while they settled the masters."""


@dataclass(frozen=True, slots=True)
class RunState:
    """The state of one run, from the markers on its hosts. ``plan_hosts`` has the hosts with its plan, with the sha256
    of that file. ``undone_by`` is the run that has undone this one, or has begun to. ``events`` are the steps in time.
    """

    run: str
    claims: dict[str, Claim]
    records: dict[str, tuple[ActionRecord, ...]]
    attempts: dict[str, str]
    plan_hosts: dict[str, str] = field(default_factory=dict)
    holds: dict[str, str] = field(default_factory=dict)
    undone_by: str = ""
    events: tuple[Event, ...] = ()

    @property
    def newest_attempt(self) -> int:
        return number(self.newest_name)

    @property
    def newest_name(self) -> str:
        """The newest attempt, with the nonce of its process; empty if there is none.

        One master may make up a number after which there is no other. It then fences the next attempt, and is named.
        """
        names = sorted(self.attempts.values(), key=number)
        most = number(names[(len(names) - 1) // 2]) + _MOST_AHEAD if names else 0
        return max((name for name in names if number(name) <= most), key=number, default="")

    async def plans(self, cluster: Cluster) -> dict[str, Plan | None]:
        """The plan that each master has; None for one that cannot be read. Raises HaltedError if no master has any."""
        return await read_plans(cluster, self.run, self.plan_hosts)

    async def plan(self, cluster: Cluster) -> Plan:
        """The plan to show, also if the masters differ. Raises HaltedError."""
        plan = likely_plan(await self.plans(cluster))
        assert plan is not None
        return plan


@dataclass(frozen=True, slots=True)
class LoadedRun:
    """A run to resume or undo, its plan, and the cluster without the masters that the plan leaves out. ``is_ours``:
    this laptop has carried out that very plan before."""

    cluster: Cluster
    state: RunState
    plan: Plan
    is_ours: bool = False


async def load_run(cluster: Cluster, run: str | None, *, resumes: bool = False) -> LoadedRun:
    """The run with its plan, without the masters that the cluster or the plan leaves out. Raises OrchestratorError,
    also if the masters tell different plans, if another master does not answer, or if a master to be left out is not
    lost. ``resumes``: the command continues the run, so its errors may lead to `resume --late`."""
    state = await find_run(cluster, run)
    told = await state.plans(cluster)
    before = {host.name for plan in told.values() if plan for host in plan.inventory.left_out}
    plan = agreed_plan(told, [host.name for host in cluster.inventory.left_out])
    is_ours = not known_plans(plan).isdisjoint(state.plan_hosts.values())
    if not is_ours:
        refuse_foreign(cluster, plan)
    await refuse_not_lost(cluster, [host.name for host in plan.inventory.left_out if host.name not in before])
    cluster = cluster.leave_out([host.name for host in plan.inventory.left_out]).skip(plan.inventory.skipped)
    state = replace(state, records=credible(plan, state.records))
    try:
        cluster.refuse_silent_masters()
    except UnreachableError as error:
        silent = {host.name for host in cluster.inventory.stopped} - cluster.remotes.keys()
        late = silent | cluster.late if allows_late_now(plan, state.records) else ()
        raise with_late_advice(error, plan, late, is_resumed=resumes) from None
    return LoadedRun(cluster, state, plan, is_ours)


def known_plans(plan: Plan) -> set[str]:
    """The sha256 of every plan of that run that this laptop has carried out, from its journal."""
    events = read_journal(run_folder(plan.inventory.cluster, plan.run))
    return {str(event.get("plan_sha256")) for event in events if event["kind"] == "attempt"}


def refuse_foreign(cluster: Cluster, plan: Plan) -> None:
    """Raise HaltedError if a plan that only its hosts know has another volume hook than the operator's inventory."""
    if foreign := foreign_policy(plan, cluster.inventory):
        raise HaltedError(
            f"the masters' plan of run {plan.run} has parts that are not from this program or from your inventory: "
            f"{join_names(foreign)}; use the laptop that began the run, or its inventory"
        )


async def refuse_not_lost(cluster: Cluster, names: Collection[str]) -> None:
    """Raises RefusedError if one of these masters answers and has etcd's data: the run could continue there."""
    seen = await cluster.observe(names)
    refuse_blocked(tuple(left_out(cluster.inventory, seen.views)))


async def find_run(cluster: Cluster, run: str | None) -> RunState:
    """Find a run on the masters that answer; without ``run``, the one that holds them. Raises UsageError if there is
    none, LockedError if there are two."""
    state = await open_run(cluster, run)
    if state is None:
        cluster.refuse_silent_masters()
        raise UsageError(f"no {'run ' + run if run else 'open run'} on any host", suggest_command("runs"))
    return state


async def open_run(cluster: Cluster, run: str | None) -> RunState | None:
    """The same, or None if the masters that answer know no such run."""
    facts = await ask_hosts(cluster, run or "")
    masters = {host.name: facts[host.name] for host in cluster.inventory.masters if host.name in facts}
    told = {name: parse_run(fact["run"]) for name, fact in masters.items() if "run" in fact}
    if run:
        found: tuple[str, ...] = (run,) if run in told.values() else ()
    else:
        found = open_runs(told, {name: parse_attempts(fact.get("attempts", "")) for name, fact in masters.items()})
    if len(found) > 1:
        raise LockedError(f"two runs hold masters: {' and '.join(found)}", suggest_command("status", found[-1]))
    if found and not run:
        facts = await ask_hosts(cluster, found[0])  # workers have no claim: ask them by the run's name
    return state_of(found[0], facts, cluster) if found else None


async def past_runs(cluster: Cluster) -> list[str]:
    """All runs with a folder on a master, the newest first: a run's id begins with the time of its plan."""
    facts = await ask_hosts(cluster, "", cluster.inventory.masters)
    return sorted({run for fact in facts.values() for run in parse_attempts(fact.get("attempts", ""))})[::-1]


async def newest_run(cluster: Cluster) -> RunState:
    """The open run, or the last one. Raises UsageError if the masters know none."""
    state = await open_run(cluster, None)
    return state or await find_run(cluster, next(iter(await past_runs(cluster)), None))


async def ask_hosts(cluster: Cluster, run: str, hosts: Sequence[Host] = ()) -> dict[str, dict[str, str]]:
    """What all hosts that answer, or these, say of a run; without one, of the run that holds them.

    Raises UnreachableError or LoginError if no master answers: silence does not mean that there is no run.
    """
    asked = [host for host in hosts or cluster.inventory.hosts if host.name in cluster.remotes]
    outputs = await asyncio.gather(
        *(
            cluster.query(host.name, Script(file="observe/run.sh", values={"state": host.paths.state, "run": run}))
            for host in asked
        )
    )
    found = {host.name: output for host, output in zip(asked, outputs, strict=True)}
    masters = {host.name for host in cluster.inventory.masters}
    if not any(name in masters and not output.failure for name, output in found.items()):
        answers = cluster.opened.failures | found
        refuse_silent({name: answers[name] for name in masters if name in answers})
    return {name: parse_facts(output.text) for name, output in found.items() if not output.failure}


FACTS = {
    "lib/run_facts.sh": "attempts claim hold silent_s",
    "observe/run.sh": "acts now plan_sha256 run times undone",
}


def state_of(run: str, facts: dict[str, dict[str, str]], cluster: Cluster) -> RunState:
    """The state of a run. Its markers may be on any host, holds on those that it stops; all else the masters say."""
    inventory = cluster.inventory
    told = {host.name: facts[host.name] for host in inventory.masters if host.name in facts}
    stopped = [host.name for host in inventory.stopped]
    attempts = {name: parse_attempts(fact.get("attempts", "")) for name, fact in told.items()}
    claims = {
        name: parse_claim(fact["claim"], fact.get("silent_s", "")) for name, fact in told.items() if "claim" in fact
    }
    undone = {name: parse_run(fact["undone"]) for name, fact in told.items() if "undone" in fact}
    records = {name: parse_acts(fact.get("acts", "")) for name, fact in facts.items()}
    return RunState(
        run=run,
        claims={name: claim for name, claim in claims.items() if claim.run == run},
        records=records,
        attempts={name: found[run] for name, found in attempts.items() if run in found},
        plan_hosts={
            name: fact["plan_sha256"].split()[0] for name, fact in told.items() if fact.get("plan_sha256", "").strip()
        },
        holds={name: parse_hold(fact["hold"]) for name, fact in facts.items() if "hold" in fact and name in stopped},
        # A master that was replaced since knows neither run, and has no vote.
        undone_by=next(iter(open_runs(undone, {name: runs for name, runs in attempts.items() if run in runs})), ""),
        events=_events(facts, records, cluster.clock.time()),
    )


def _events(
    facts: Mapping[str, Mapping[str, str]], records: Mapping[str, Sequence[ActionRecord]], now_s: float
) -> tuple[Event, ...]:
    """The steps of all hosts in time, by this laptop's clock."""
    found: list[Event] = []
    for name, fact in facts.items():
        now = fact.get("now", "").strip()
        ahead_s = now_s - int(now) if now.isdecimal() and len(now) < 12 else 0
        is_credible = abs(ahead_s) < 365 * 86400
        found += marker_events(name, fact.get("times", ""), records[name], ahead_s if is_credible else 0)
    return in_time(found)


def refuse_held(state: RunState) -> None:
    """Raises LockedError if the holder's heartbeat is fresh."""
    claim = heard(state.claims.values())
    if not claim:
        return
    host = next(host for host, it in state.claims.items() if it is claim)
    raise LockedError(
        f"{host}: run {claim.run} is in progress on {claim.laptop}, last heard {claim.silent_s} s ago; "
        "wait for it, or stop it there: after 60 s of silence it can be taken over",
        suggest_command("status", claim.run),
    )

"""Read the state and the plan of a run from its hosts, for `status`, `resume` and the undo commands.

This changes nothing on the hosts. If the masters have different plans, `core/plans/reconcile.py` decides which counts.
"""

import asyncio
import hashlib
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from orchestrator.adapters.runs.journal import is_abandoned
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import local_run_directory
from orchestrator.core.hosts.host_facts import RunLock
from orchestrator.core.hosts.parse_host import parse_run_lock
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.outcome import ActionRecord
from orchestrator.core.model.packed_plan import MAX_PLAN_BYTES
from orchestrator.core.model.plan import Plan, estimate_plan_memory, fits_in_memory, parse_plan
from orchestrator.core.plans.reconcile import median_live_run_lock, most_reported_plan, open_runs
from orchestrator.core.runs.markers import (
    attempt_number,
    had_plan,
    parse_action_records,
    parse_attempts,
    parse_hold,
    parse_run,
)
from orchestrator.core.runs.order import by_lock_time, parse_lock_times
from orchestrator.core.runs.timeline import Event, marker_events, sort_events
from orchestrator.core.text import printable
from orchestrator.engine.observe import raise_if_unreachable, read_bytes
from orchestrator.errors import (
    HaltedError,
    LockedError,
    UsageError,
    suggest_command,
)
from orchestrator.formats import FormatError
from orchestrator.parse_limit import MAX_PARSE_MEMORY_BYTES, MEMORY_LIMIT_MESSAGE
from orchestrator.ports import HostReadError

_MAX_MINORITY_PLAN_BYTES = 32 << 20


async def read_plans(cluster: Cluster, run: str, sha256s: Mapping[str, str]) -> dict[str, Plan | None]:
    """Read each master's plan, given the sha256 that the master reported. An unreadable plan is returned as None.

    A plan is parsed regardless of its size if at least half of the masters have it. A minority of masters could have
    forged a plan to exhaust the laptop's memory. Such a plan is therefore parsed only if it stays within the default
    memory limit, or needs at most twice as much memory as the majority's plan.

    Raises HaltedError if no master has a readable plan.
    """
    if not sha256s:
        raise HaltedError(f"no master has the plan of run {run}: the run has not started; create a new plan")
    plans: dict[str, Plan | None] = dict.fromkeys(sha256s.values())
    errors: list[HaltedError] = []
    holder_counts = Counter(sha256s.values())
    majority_text = None
    connected_count = sum(host.name in cluster.remotes for host in cluster.inventory.masters)
    for name, sha256 in sorted(sha256s.items(), key=lambda entry: -holder_counts[entry[1]]):
        if plans[sha256]:
            continue
        is_majority = 2 * holder_counts[sha256] >= connected_count
        max_bytes = MAX_PLAN_BYTES if is_majority else max(_MAX_MINORITY_PLAN_BYTES, 2 * len(majority_text or b""))
        try:
            text = await _read_plan_file(cluster, name, run, sha256, max_bytes)
            if not is_majority:
                _refuse_heavy(name, text, majority_text)
            plans[sha256] = _parse_run_plan(text, run)
        except HostReadError as error:
            errors.append(HaltedError(f"the plan of run {run} exists, but cannot be read: {printable(str(error))}"))
        except FormatError as error:
            errors.append(HaltedError(f"the plan of run {run} is {printable(str(error))}"))
        except HaltedError as error:
            errors.append(error)
        else:
            if is_majority:
                majority_text = text
    if not any(plans.values()):
        raise errors[0]
    return {name: plans[sha256] for name, sha256 in sha256s.items()}


async def _read_plan_file(cluster: Cluster, master: str, run: str, sha256: str, max_bytes: int) -> bytes:
    """Return the plan file that the master has reported. Raises HostReadError."""
    path = f"{cluster.inventory.host(master).paths.state}/{run}/plan.json"
    text = await read_bytes(cluster.remotes[master], path, max_bytes)
    if hashlib.sha256(text).hexdigest() != sha256:
        raise HostReadError(f"{master}: {path} has changed while it was read")
    return text


def _refuse_heavy(master: str, text: bytes, majority_text: bytes | None) -> None:
    """Raise HostReadError if a minority's plan needs too much memory. Raises FormatError."""
    max_bytes = MAX_PARSE_MEMORY_BYTES
    if majority_text:
        max_bytes = max(max_bytes, 2 * estimate_plan_memory(majority_text))
    if not fits_in_memory(text, max_bytes):
        raise HostReadError(f"{master}: {MEMORY_LIMIT_MESSAGE}")


def _parse_run_plan(text: bytes, run: str) -> Plan:
    """Parse a plan from a host. Raises FormatError, or HaltedError if it is the plan of another run."""
    plan = parse_plan(text)
    if plan.run != run:
        raise HaltedError(f"the plan in the directory of run {run} belongs to another run")
    return plan


_MAX_ATTEMPT_LEAD = 1000
"""How far a master's attempt number may exceed the median of all masters.

The numbers can differ, because an attempt may die after it has registered with only some of the masters.
"""


@dataclass(frozen=True, slots=True)
class RunState:
    """The state of one run, as recorded by the marker files on its hosts.

    Attributes:
        run_locks: The run's locks, by master.
        records: The steps that each host has recorded, with their results.
        attempts: For each master, the name of the newest attempt that has registered there.
        plan_hashes: For each master that has a plan file, the sha256 of that file.
        holds: For each host whose services are held down, the id of the run that placed the hold.
        undone_by: The id of the run that has undone this run or has begun to undo it, or an empty string. A run
            that has withdrawn, because its plan was stale, has undone itself.
        events: The events of the run's steps in chronological order.
    """

    run: str
    run_locks: dict[str, RunLock]
    records: dict[str, tuple[ActionRecord, ...]]
    attempts: dict[str, str]
    plan_hashes: dict[str, str] = field(default_factory=dict)
    holds: dict[str, str] = field(default_factory=dict)
    undone_by: str = ""
    events: tuple[Event, ...] = ()

    @property
    def is_withdrawn(self) -> bool:
        return self.undone_by == self.run

    @property
    def newest_attempt(self) -> int:
        return attempt_number(self.newest_name)

    @property
    def newest_name(self) -> str:
        """The name of the newest attempt, as `NUMBER-NONCE`, or an empty string if there is none.

        A faulty master may report the maximum attempt number, which would block all later attempts. Numbers far above
        the median are therefore ignored. The faulty master then rejects the next attempt, and is named in the error.
        """
        names = sorted(self.attempts.values(), key=attempt_number)
        max_number = attempt_number(names[(len(names) - 1) // 2]) + _MAX_ATTEMPT_LEAD if names else 0
        return max((name for name in names if attempt_number(name) <= max_number), key=attempt_number, default="")

    async def read_plans(self, cluster: Cluster) -> dict[str, Plan | None]:
        """Read each master's plan, with None for an unreadable one. Raises HaltedError if no master has a plan."""
        return await read_plans(cluster, self.run, self.plan_hashes)

    async def read_likely_plan(self, cluster: Cluster) -> Plan:
        """Read the plan to display, choosing the most likely one if the masters disagree. Raises HaltedError."""
        plan = most_reported_plan(await self.read_plans(cluster))
        assert plan is not None
        return plan


async def require_run(cluster: Cluster, run: str | None) -> RunState:
    """Return the state of ``run``, or of the open run if ``run`` is None.

    Raises UsageError if the reachable masters know no such run, and LockedError if two runs have locked masters.
    """
    state = await lookup_run(cluster, run)
    if state is None and cluster.connections.silent:
        await cluster.wait_for_silent()
        state = await lookup_run(cluster, run)
    if state is None:
        cluster.require_masters_connected()
        raise UsageError(f"no {'run ' + run if run else 'open run'} on any host", suggest_command("runs"))
    return state


async def lookup_run(cluster: Cluster, run: str | None) -> RunState | None:
    """Return the state of a run as ``require_run`` does, but return None if the reachable masters know no such run."""
    facts = await query_run_facts(cluster, run or "", () if run else cluster.inventory.masters)
    masters = {host.name: facts[host.name] for host in cluster.inventory.masters if host.name in facts}
    run_by_master = {name: parse_run(fact["run"]) for name, fact in masters.items() if "run" in fact}
    if run:
        runs: tuple[str, ...] = (run,) if run in run_by_master.values() else ()
    else:
        runs = open_runs(
            run_by_master, {name: parse_attempts(fact.get("attempts", "")) for name, fact in masters.items()}
        )
    if len(runs) > 1:
        raise LockedError(f"masters are locked by two runs: {' and '.join(runs)}", suggest_command("status", runs[-1]))
    if runs and not run:
        facts = await query_run_facts(cluster, runs[0])  # workers have no lock, so query them by the run's id
    return build_run_state(runs[0], facts, cluster) if runs else None


async def list_run_ids(cluster: Cluster) -> list[str]:
    """Return the ids of all runs that have a directory on a master, the one that locked them last first."""
    facts = await query_run_facts(cluster, "", cluster.inventory.masters)
    now_s = cluster.clock.time()
    lock_times = [parse_lock_times(fact.get("locked_at", ""), _clock_offset_s(fact, now_s)) for fact in facts.values()]
    return by_lock_time({*parse_attempts(fact.get("attempts", "")) for fact in facts.values()}, lock_times)


async def newest_run(cluster: Cluster) -> RunState:
    """Return the open run, or else the most recent one. Raises UsageError if the masters know no run.

    Backups, salvages and rehearsals also leave a directory on a master. They have no plan, and are skipped. So is a
    run that has withdrawn.
    """
    if state := await lookup_run(cluster, None):
        return state
    for run in await list_run_ids(cluster):
        state = await require_run(cluster, run)
        if not state.is_withdrawn and (state.plan_hashes or had_plan(state.records)):
            return state
    cluster.require_masters_connected()
    raise UsageError("no run on any host", suggest_command("runs"))


async def query_run_facts(cluster: Cluster, run: str, hosts: Sequence[Host] = ()) -> dict[str, dict[str, str]]:
    """Query the given hosts, or all connected hosts, for their raw facts about a run.

    If ``run`` is empty, each host reports on the run that has locked it. Raises UnreachableError or LoginError if no
    master responds, because an empty result would be mistaken for the absence of a run.
    """
    hosts = hosts or cluster.inventory.hosts
    connected = [host for host in hosts if host.name in cluster.remotes]
    outputs = await asyncio.gather(
        *(
            cluster.query_briefly(
                host.name, Script(file="observe/run.sh", values={"state": host.paths.state, "run": run})
            )
            for host in connected
        )
    )
    output_by_host = {host.name: output for host, output in zip(connected, outputs, strict=True)}
    masters = {host.name for host in cluster.inventory.masters}
    if not any(name in masters and not output.failure for name, output in output_by_host.items()):
        all_outputs = cluster.connections.failures | output_by_host
        raise_if_unreachable({name: all_outputs[name] for name in masters if name in all_outputs})
    return {name: parse_facts(output.text) for name, output in output_by_host.items() if not output.failure}


def build_run_state(run: str, facts: dict[str, dict[str, str]], cluster: Cluster) -> RunState:
    """Build the state of a run from the hosts' raw facts.

    Step records are accepted from any host. Holds are accepted from the control plane hosts, which are the masters and
    any separate API server hosts. Everything else is accepted only from masters.
    """
    run_locks = {}
    attempts = {}
    plan_hashes = {}
    undone = {}
    runs_by_witness = {}
    for master in cluster.inventory.masters:
        name = master.name
        fact = facts.get(name, {})
        if "claim" in fact:
            run_lock = parse_run_lock(fact["claim"], fact.get("silent_s", ""))
            if run_lock.run == run:
                run_locks[name] = run_lock
        if words := fact.get("plan_sha256", "").split():
            plan_hashes[name] = words[0]
        if "undone" in fact:
            undone[name] = parse_run(fact["undone"])
        attempt_by_run = parse_attempts(fact.get("attempts", ""))
        # A master that was replaced after the run knows neither the run nor its undo, so it is ignored.
        if run in attempt_by_run:
            attempts[name] = attempt_by_run[run]
            runs_by_witness[name] = attempt_by_run.keys()
    holds = {}
    for host in cluster.inventory.hosts_to_stop:
        if "hold" in facts.get(host.name, {}):
            holds[host.name] = parse_hold(facts[host.name]["hold"])
    records = {name: parse_action_records(fact.get("acts", "")) for name, fact in facts.items()}
    undos = open_runs(undone, runs_by_witness)
    state = RunState(
        run=run,
        run_locks=run_locks,
        records=records,
        attempts=attempts,
        plan_hashes=plan_hashes,
        holds=holds,
        undone_by=undos[0] if undos else "",
        events=_step_events(facts, records, cluster.clock.time()),
    )
    # A process that is killed, or whose terminal hangs up, leaves a fresh heartbeat on the masters.
    is_held = any(run_lock.is_held for run_lock in run_locks.values())
    if is_held and is_abandoned(local_run_directory(cluster.inventory.cluster, run), state.newest_name):
        exited = {name: replace(run_lock, silent_s=None) for name, run_lock in run_locks.items()}
        return replace(state, run_locks=exited)
    return state


def _step_events(
    facts: Mapping[str, Mapping[str, str]], records: Mapping[str, Sequence[ActionRecord]], now_s: float
) -> tuple[Event, ...]:
    """Return the step events of all hosts in chronological order, converted to the laptop's clock."""
    events: list[Event] = []
    for name, fact in facts.items():
        events += marker_events(name, fact.get("times", ""), records[name], _clock_offset_s(fact, now_s))
    return sort_events(events)


def _clock_offset_s(fact: Mapping[str, str], now_s: float) -> float:
    """Return how far the laptop's clock is ahead of the host's, or 0 if that is unknown or not credible."""
    host_time = fact.get("now", "").strip()
    offset_s = now_s - int(host_time) if host_time.isdecimal() and len(host_time) < 12 else 0
    return offset_s if abs(offset_s) < 365 * 86400 else 0


def refuse_live_holder(state: RunState) -> None:
    """Raise LockedError if a process is still executing the run, as its fresh heartbeat shows."""
    run_lock = median_live_run_lock(state.run_locks.values())
    if not run_lock:
        return
    host = next(host for host, host_run_lock in state.run_locks.items() if host_run_lock is run_lock)
    raise LockedError(
        f"{host}: run {run_lock.run} is in progress on {run_lock.laptop}, last heartbeat {run_lock.silent_s} s ago; "
        "wait for it, or stop it there: after 60 s without a heartbeat it can be taken over",
        suggest_command("status", run_lock.run),
    )

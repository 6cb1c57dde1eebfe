"""Constructors for phases, steps, queries and probes, shared by all planners.

`core.model.plan` describes the fields of these types.
"""

from collections.abc import Callable, Iterable
from copy import replace

from orchestrator.core import timeouts
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.hosts.queries import client_values, peer_values
from orchestrator.core.model.call import Call, Exec, Script
from orchestrator.core.model.plan import Evaluator, Order, Phase, Probe, Push, Query, Step
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Machine, Master, RunHost
from orchestrator.core.runs.phases import PHASES
from orchestrator.etcd.snapshot import SnapshotFacts


def claim_phase(masters: Iterable[RunHost], laptop: str) -> Phase:
    """Return the phase that locks the masters.

    Every laptop locks the masters in the same order, so if two laptops race, one of them fails at the first host.
    """
    ordered = sorted(masters, key=lambda master: master.name)

    steps = tuple(
        script_step(
            StepName.CLAIM_TAKE,
            master,
            "lock the host",
            {"laptop": laptop},
            done_if=probe_one(master, run_lock_query(master)),  # a lock may have been released since
            rerunnable=True,
        )
        for master in ordered
    )
    return make_phase(PhaseName.CLAIM, steps, order=Order.SEQUENCE, barrier=probe_all(ordered, run_lock_query))


def run_lock_query(master: RunHost) -> Script:
    values = {"state": master.state, "run": master.run}
    return query_script("claim/is_ours.sh", values, "this run has locked the host")


def release_step(master: RunHost) -> Step:
    return script_step(StepName.RELEASE_CLAIM, master, "unlock the host", rerunnable=True)


def set_aside_query(master: Master) -> Script:
    """Return the query that checks that the run has set this master's old data aside."""
    values = {"state": master.state, "run": master.run, "kept": master.kept_path}
    return query_script("keep/is_set_aside.sh", values, "the data is completely moved aside, or there was none")


def push_step(
    name: str, master: Master, snapshot: SnapshotFacts, title: str, origin: HostLocation | None = None
) -> Step:
    """Return the step that copies the snapshot into the run's directory on the master.

    ``origin`` is the location of the snapshot if it is already on a master. Otherwise the laptop uploads the snapshot.
    """
    action: Script | Push
    if origin and origin.host == master.name:
        title += ", which is on this host"
        name = StepName.STAGE_COPY if name is StepName.STAGE_PUSH else name
        values = {"source": origin.path, "path": master.snapshot_path, "sha256": snapshot.sha256}
        action = Script(file=step_script(name), values=values, timeout_s=timeouts.COPY_S)
    else:
        action = Push(
            source_host=origin.host if origin else "",
            source_path=origin.path if origin else "",
            path=master.snapshot_path,
            sha256=snapshot.sha256,
            size_bytes=snapshot.size_bytes,
        )
    return Step(
        id=f"{name}/{master.name}",
        host=master.name,
        title=title,
        act=action,
        rerunnable=True,
        undo="remove the copy",
    )


def make_phase(
    name: PhaseName,
    steps: tuple[Step, ...],
    *,
    order: Order = Order.PARALLEL,
    requires: Probe | None = None,
    barrier: Probe | None = None,
    title: str = "",
    note: str = "",
) -> Phase:
    """Return a phase. The table ``PHASES`` supplies its default title and its ``destructive`` flag."""
    rule = PHASES[name]
    return Phase(
        name=name,
        title=title or rule.title,
        steps=steps,
        order=order,
        requires=requires,
        barrier=barrier,
        destructive=rule.destructive,
        note=note,
    )


def query_script(file: str, values: ScriptValues, question: str = "", timeout_s: float = timeouts.QUERY_S) -> Script:
    """Return the call of a read-only script. ``question`` states the checked condition for readers of the plan."""
    return Script(file=file, values=dict(values), question=question, timeout_s=timeout_s)


def step_script(step: str) -> str:
    """Return the script that a step runs, for example `release/remove.sh` for `release.remove.3`."""
    phase, verb, *_ = step.split(".")
    return f"{phase}/{verb}.sh"


def step_dir(master: Machine, run: str, step: str) -> str:
    """Return the directory in which a host records a step's start and result, with one subdirectory per attempt."""
    return f"{master.state}/{run}/steps/{step}"


def probe_one(master: RunHost, call: Call, *, wait_s: float = 0.0) -> Probe:
    return Probe(looks=(Query(host=master.name, call=call),), wait_s=wait_s)


def probe_all[Target: RunHost](
    masters: Iterable[Target], call: Callable[[Target], Exec | Script], *, wait_s: float = 0.0, dwell_s: float = 0.0
) -> Probe:
    queries = tuple(Query(host=master.name, call=call(master)) for master in masters)
    return Probe(looks=queries, wait_s=wait_s, dwell_s=dwell_s)


def merge_probes(*probes: Probe) -> Probe:
    """Return one probe with the queries of all given probes. It runs them once, without waiting."""
    return Probe(looks=tuple(query for probe in probes for query in probe.looks))


def equal_data_probe(masters: Iterable[Master], expect: dict[str, str], *, serving: bool = False) -> Probe:
    """Return the probe that checks that the members have equal data and a quorum.

    ``expect`` has values that the members must also report, such as `cluster_id`. ``serving`` means that the members
    have clients. They are then hashed one at a time, because hashing blocks a member's writes.
    """
    queries = tuple(
        Query(host=master.name, call=_equal_data_query(master, "none" if serving else "")) for master in masters
    )
    return Probe(
        looks=queries, judge=Evaluator.EQUAL, wait_s=timeouts.VERIFICATION_WAIT_S, expect=expect, in_turn=serving
    )


def _equal_data_query(master: Master, hash_at: str) -> Script:
    etcd = master.etcd
    values = {"state": master.state, "run": master.run, "data": etcd.data, "member": etcd.member_path}
    values |= {"hash_at": hash_at} if hash_at else {}
    return query_script("start/is_equal.sh", values | peer_values(etcd) | client_values(etcd))


def script_step(
    name: str,
    master: RunHost,
    title: str,
    values: ScriptValues | None = None,
    *,
    timeout_s: float = timeouts.SMALL_WRITE_S,
    requires: Probe | None = None,
    done_if: Probe | None = None,
    rerunnable: bool = False,
    undo: str = "",
) -> Step:
    """Return a step that runs the script named after it, such as `stop/hold.sh` for the name `stop.hold`."""
    return Step(
        id=f"{name}/{master.name}",
        host=master.name,
        title=title,
        act=Script(file=step_script(name), values=dict(values or {}), timeout_s=timeout_s),
        requires=requires,
        done_if=done_if,
        rerunnable=rerunnable,
        undo=undo,
    )


def call_step(name: str, master: Machine, title: str, action: Exec | Script) -> Step:
    """Return a step that runs ``action`` and is safe to repeat. Its effect is checked only by a later probe.

    If ``action`` is a script, its file is replaced by the script named after the step.
    """
    if isinstance(action, Script):
        action = replace(action, file=step_script(name))
    return Step(id=f"{name}/{master.name}", host=master.name, title=title, act=action, rerunnable=True)


def short_unit_name(unit: str) -> str:
    return unit.removesuffix(".service")

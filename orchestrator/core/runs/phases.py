"""The phases of a restore in their order, and the theory of operation.

Terms

- A run is one execution of a plan. An attempt is one invocation of this tool that starts or resumes the run.
- The laptop is the machine on which this tool runs. The journal is its log of a run's events.
- A master is a host with an etcd member. A master is excluded if the operator has declared it lost with `--without`.
- Facts are what queries have observed on a host. A check turns facts into findings: notes, warnings and blockers. A
  blocker prevents a plan.
- A plan is a sequence of phases, and a phase has steps. A step is one action on one host. An action changes something:
  it is a command, a file copy, a reboot, a hook or a pause. A hook is a command from the operator's inventory.
- A query is a read-only command on one host. A probe is a condition, which an evaluator decides from the output of
  queries. A barrier is the probe that ends a phase.
- Markers are the files in which a host records a step's start and result. Records are markers that have been read.
- A run lock is the file that reserves a master for one run. The claim phase takes it.
- A hold is a systemd drop-in and a file that together keep stopped services from starting.
- The strategy says who restores the data: the distribution's agent (aided), or this tool with etcd's own (manual).
- The point of no return is the start phase, in which etcd starts on the restored data.
- Verification checks, by etcd's hash of all keys (HashKV), that every member has the snapshot's data.

Settling, fencing and late masters are defined in points 4 and 5.

Theory of operation

1. A plan is data, and a run executes that data and nothing else. Gathering facts and planning change nothing.
2. The hosts are the source of truth. The journal on the laptop is only history, so another laptop can continue a run
   with nothing but the inventory.
3. An action runs once per attempt, detached from the process that started it. An action has died if it started,
   recorded no result and has stopped running. A probe then determines its effect. The action runs again only in a later
   attempt, and only if its step is marked as rerunnable. Consecutive actions on one host are sent in one SSH call if
   they need no probe in between. That call stops at the first failure, and also carries the next query to the host.
4. Every attempt first takes each host's action lock, which makes it wait for older actions to finish (settling). It
   then writes a higher attempt number there (fencing). Before an action changes anything, it takes the lock and
   compares its own attempt number with the number on the host.
5. A phase ends with a barrier, which opens when a probe shows that every master is done. One failed master keeps the
   barrier closed. All responses must come from the same five seconds, so a master that finished earlier is queried
   again. In some phases, a quorum can continue without a late master, which is a master that is unreachable, fails or
   is too slow. `core.plans.late` explains in which phases, and why.
6. Whatever is stopped is also held: from the stop phase to the start phase, a systemd drop-in and a hold file keep
   every stopped unit down, even through reboots. A service counts as stopped only if none of its processes is alive.
   On all masters, etcd's clients stop before etcd. The reason is that an API server which has lost its etcd closes its
   port but stays alive for a minute, and would then serve its old cache on top of the restored data.
   A stopped process could still start again. The run moves the data without waiting to rule that out, because the move
   can be undone. But the barrier of the commit phase opens only if nothing has started for two seconds. An action that
   moves data also takes the lock of etcd's database. `core.plans.pods` explains when pods stop and workers are held.
7. A run never deletes files that it did not create. It renames them instead, and adds the run's id to their names.
8. No master starts until every master is verified to be in the same state, or is late and held.
9. What was observed before a wait may be false after it. Under its locks, just before its first change, a run checks
   that nothing has made its plan dangerous (`core.checks.stale_plan`). If something has, the run withdraws.
10. A host's failure is a value. Only a failure of this tool itself is an exception.

A resumed run continues at the last phase in which any step has started, according to the markers on the hosts. It
checks that phase's steps and preconditions again. A pause counts only once the operator has confirmed it.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from orchestrator.core.model.hooks import BEGUN_SUFFIX
from orchestrator.core.model.outcome import ActionRecord
from orchestrator.core.model.plan import Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName, StepName, step_phase
from orchestrator.core.runs.markers import RecordsByHost

GIVE_BACK: str = StepName.CLAIM_GIVE_BACK
"""The step name under which locks are released after a failed claim phase. The normal name, `release.claim`, would
leave a marker of the release phase. That marker would tell the next attempt that the run is complete."""


@dataclass(frozen=True, slots=True)
class PhaseRule:
    """The default title of a phase, and whether the phase is destructive.

    Once a destructive phase has started, only a rollback undoes the run.
    """

    title: str
    destructive: bool = False


PHASES: dict[PhaseName, PhaseRule] = {
    PhaseName.CLAIM: PhaseRule("lock every master for this run"),
    PhaseName.SAFEGUARD: PhaseRule("take a safety snapshot, if the cluster has a quorum"),
    PhaseName.STAGE: PhaseRule("copy the snapshot to every master"),
    PhaseName.RESOLVE: PhaseRule("make the peers' names resolve on every master"),
    PhaseName.STOP: PhaseRule("stop the API servers and controllers, and keep them down"),
    PhaseName.DOWN: PhaseRule("stop etcd, and verify that the whole control plane is down"),
    PhaseName.KEEP: PhaseRule("move the current data aside"),
    PhaseName.COMMIT: PhaseRule("make etcd start from the snapshot"),
    PhaseName.VOLUMES: PhaseRule("persistent volumes"),
    PhaseName.START: PhaseRule("start all masters, and verify that each is restored", destructive=True),
    PhaseName.API: PhaseRule("start the API servers, then the controllers", destructive=True),
    PhaseName.WORKERS: PhaseRule("restart the workers", destructive=True),
    PhaseName.RELEASE: PhaseRule("unlock the hosts", destructive=True),
}
"""The defaults for each phase of a restore, in the usual order of the phases."""


def last_started_phase(plan: Plan, records: Sequence[ActionRecord]) -> int:
    """Return the index of the last phase in which a step has started, or 0 if none has.

    A phase starts only after the barrier of the previous phase, so all earlier phases are done.
    """
    begun = {record.step.removesuffix(BEGUN_SUFFIX) for record in records}
    last = 0
    for index, phase in enumerate(plan.phases):
        if any(step.name in begun for step in phase.steps):
            last = index
    return last


def without_pause_start(records: RecordsByHost) -> RecordsByHost:
    """Omit the marker that a pause has begun, so that the phase before an unconfirmed pause runs again.

    The operator's work on the volumes may change restore.db. The commit phase repairs it; the start phase only refuses.
    A hook's marker stays: a failed hook may have left a disk unmounted, and must be able to run again.
    """
    marker = StepName.VOLUMES_PAUSE + BEGUN_SUFFIX
    kept = {}
    for host, on_host in records.items():
        kept[host] = [record for record in on_host if record.step != marker]
    return kept


def waits_for_operator(phase: Phase) -> bool:
    """Return whether the phase waits for the operator, so that any amount of time may pass in it."""
    return phase.name is PhaseName.VOLUMES and bool(phase.steps)


def give_back_steps(plan: Plan, failed: Phase, hosts: Sequence[str]) -> list[Step]:
    """Return the steps that release these hosts if ``failed`` is the claim phase. Other failures keep the locks."""
    if failed.name is not PhaseName.CLAIM or plan.is_undo:  # an undo has ended its target, and must stay resumable
        return []
    releases = [step for step in plan.steps_in(PhaseName.RELEASE) if step.name == StepName.RELEASE_CLAIM]
    return [step for step in releases if step.host in hosts]


def first_change(plan: Plan) -> Phase | None:
    """Return the first phase that stops, replaces or deletes anything."""
    for phase in plan.phases:
        if phase.name in (PhaseName.STOP, PhaseName.COMMIT) or phase.destructive:
            return phase
    return None


def has_changed_anything(plan: Plan, records: Sequence[ActionRecord]) -> bool:
    """Return whether a step of that phase or a later one has begun. A hold alone stops nothing."""
    first = first_change(plan)
    if first is None:
        return False
    later = {phase.name for phase in plan.phases[plan.phases.index(first) :]}
    return any(step_phase(record.step) in later and record.step != StepName.STOP_HOLD for record in records)


def point_of_no_return(plan: Plan) -> Phase | None:
    """Return the first phase after which only a rollback undoes the run, or None if the plan has no such phase."""
    return next((phase for phase in plan.phases if phase.destructive), None)

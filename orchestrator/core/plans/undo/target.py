"""The target of an undo, and the queries and summaries that the undo plans share.

An undo (abort, rollback, finish or unlock) is a run of its own, and its target is the earlier run that it reverts or
cleans up. The old data is what etcd had before the target run.
"""

from collections.abc import Iterator, Mapping, Sequence
from copy import replace
from dataclasses import dataclass, field

from orchestrator.core import timeouts
from orchestrator.core.checks.bump import AUTO_REVISIONS
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts, RunLock
from orchestrator.core.hosts.pods import PodListing
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.call import Script
from orchestrator.core.model.losses import LossReason, PlannedLoss, losses_of
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Estimate, Order, Phase, Plan, PlanKind, Probe
from orchestrator.core.model.step_name import PhaseName, StepName, step_name
from orchestrator.core.plans.master import Machine, Master, build_api_hosts, build_masters
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.core.plans.services import ServicePlanner, managed_units, start_order
from orchestrator.core.plans.steps import equal_data_probe, query_script, step_dir
from orchestrator.core.plans.summary import CLEAN_UP_S, UPLINK_BYTES_PER_S, estimate_restore, left_out_warnings
from orchestrator.core.plans.undo.wal_period import WalPeriod, describe_deleted_wal
from orchestrator.core.plans.workers import with_rollback_restart
from orchestrator.core.runs.down import DownComponents
from orchestrator.core.runs.hooks import may_have_changed_volumes
from orchestrator.core.runs.late import late_masters
from orchestrator.core.runs.markers import has_phase_started
from orchestrator.core.runs.unresumable import KEEP_RUNNING
from orchestrator.core.text import agree, join_names, pluralize
from orchestrator.core.timeouts import RESTART_S
from orchestrator.errors import RefusedError, suggest_command

NOT_UNDONE = "not undone: what controllers have done outside etcd since, such as volumes and load balancers"


@dataclass(frozen=True, slots=True)
class RunLeftovers:
    """What a run has left on one master.

    Attributes:
        kept: The state of the old data that the run set aside: `whole` if it is complete, `none` if the master had no
            data, or empty if no such data is found.
        paths: The paths that `finish` deletes, each with its size in bytes.
        released: Whether the run has unlocked this master, which is its last step there.
        is_missing: Whether the old data is neither in its original location nor set aside. Its disk may be unmounted.
        wal_period: What the WAL that the run set aside covers, or None if there is none.
    """

    kept: str = ""
    paths: tuple[tuple[str, int], ...] = ()
    released: bool = False
    is_missing: bool = False
    wal_period: WalPeriod | None = None


@dataclass(frozen=True, slots=True)
class UndoTarget:
    """A run that is to be undone or finished, with the state that its hosts report.

    Attributes:
        plan: The plan of the target run.
        run: The id of the undo itself.
        records: What each host has recorded about the target run's steps.
        holds: For each host whose services are kept from starting (held), the id of the run that holds them.
        other_leftovers: The leftovers of other runs that `finish` also deletes, by run and then by host.
        down: The components that are down, by host. The target run stopped them, or a run from which it took over.
        pods: For a rollback, the pods on the hosts.
        is_cancelled: Whether the target run is a `join` that was unlocked.
    """

    plan: Plan
    inventory: Inventory
    facts_by_host: Mapping[str, HostFacts]
    distro: Distro
    run: str
    laptop: str
    records: Mapping[str, Sequence[ActionRecord]]
    leftovers: Mapping[str, RunLeftovers]
    run_locks: Mapping[str, RunLock] = field(default_factory=dict)
    holds: Mapping[str, str] = field(default_factory=dict)
    other_leftovers: Mapping[str, Mapping[str, RunLeftovers]] = field(default_factory=dict)
    down: DownComponents = field(default_factory=dict)
    pods: PodListing = field(default_factory=PodListing)
    is_cancelled: bool = False

    @property
    def masters(self) -> tuple[Master, ...]:
        """All masters, with the paths of the undo's own run."""
        return build_masters(self.inventory, self.facts_by_host, self.run)

    @property
    def api_hosts(self) -> tuple[Machine, ...]:
        return build_api_hosts(self.inventory, self.facts_by_host, self.run)

    @property
    def machines(self) -> tuple[Machine, ...]:
        return (*self.masters, *self.api_hosts)

    @property
    def services(self) -> ServicePlanner:
        """The planner for stopping and holding services under the undo's run id."""
        return ServicePlanner(self.distro, self.run, self.inventory.policies.stop_timeout)

    @property
    def masters_with_data(self) -> tuple[Master, ...]:
        """The masters that had data before the run."""
        return tuple(master for master in self.masters if self.old_data_state(master) == "whole")

    @property
    def masters_without_data(self) -> tuple[Master, ...]:
        """The masters that had no data before the run."""
        return tuple(master for master in self.masters if self.old_data_state(master) == "none")

    def old_data_state(self, master: Master) -> str:
        """Return `whole` if the master's old data exists, `none` if it had no data, or empty if the data is gone."""
        leftovers = self.leftovers[master.name]
        if not self.is_behind(master):
            return leftovers.kept
        original = self.in_target_run(master)
        paths = dict(leftovers.paths)
        is_aside = original.kept_path in paths  # the step that moves the data aside was interrupted after the move
        if is_aside or master.etcd.member_path in master.facts.volume.members_on_disk:
            return "whole"
        was_running = any(fact.cluster_id for fact in self.plan.facts if fact.host == master.name)
        is_mounted = original.staged_path in paths
        return "none" if is_mounted and not was_running else ""

    def require_old_data(self, *, is_set_aside: bool) -> None:
        """Raise RefusedError if a master's old data is missing.

        A plan that is made while the data's disk is unmounted would have wrong paths. A rollback passes
        ``is_set_aside=True``: the data must be where the target run moved it. An abort passes False: the data may also
        be in its original location.
        """
        for master in self.masters:
            if is_set_aside and not self.old_data_state(master):
                raise RefusedError(
                    f"{master.name}: the data from before run {self.plan.run} is missing from "
                    f"{self.in_target_run(master).kept_path}; "
                    "mount its disk, move the data back there, or restore a snapshot"
                )
            if not is_set_aside and self.leftovers[master.name].is_missing:
                raise RefusedError(
                    f"{master.name}: etcd's data has disappeared from {master.etcd.data}: mount its disk. "
                    f"If the disk is lost, add --without {master.name}, "
                    f"or create {master.etcd.member_path} to start etcd without data"
                )

    def is_behind(self, master: Master) -> bool:
        """Return whether the run skipped this master as slow or unreachable before setting its old data aside."""
        is_kept = self.leftovers[master.name].kept or self.has_step_started(StepName.COMMIT_PLACE, master.name)
        return not is_kept and master.name in late_masters(self.plan, self.records)

    @property
    def order(self) -> Order:
        """The order in which the masters start."""
        return start_order(self.masters)

    @property
    def rollback_has_no_quorum(self) -> bool:
        """Whether a rollback starts too few masters for a quorum."""
        return self.plan.rebuilds_quorum or self.inventory.has_too_few_masters

    @property
    def may_stop_pods(self) -> bool:
        """Whether a rollback can count on an API server afterwards. Without one, no stopped pod starts again."""
        return self.plan.had_quorum and not self.rollback_has_no_quorum

    def needs_restore_after(self, kind: PlanKind) -> bool:
        """Return whether only a new restore can recover the cluster after this abort or rollback."""
        if kind is PlanKind.ROLLBACK:
            return self.plan.rebuilds_quorum
        has_stopped = self.has_phase_started(PhaseName.STOP)
        return not self.plan.had_quorum or (self.plan.rebuilds_quorum and has_stopped)

    def has_phase_started(self, phase: PhaseName) -> bool:
        return has_phase_started(self.records, phase)

    def has_step_started(self, step: StepName, host: str) -> bool:
        records = self.records.get(host, ())
        return any(step_name(record.step) is step and record.state is not ActionState.WAITING for record in records)

    def hosts_with_step(self, name: StepName) -> tuple[str, ...]:
        """Return the hosts on which the target run's plan has a step with this name."""
        return tuple(step.host for step in self.plan.steps_named(name))

    def in_target_run(self, master: Master) -> Master:
        """Return the master with the paths of the target run instead of the paths of the undo."""
        return Master(master.host, self.plan.run, master.facts, master.etcd)

    def restore_phases(self) -> dict[PhaseName, Phase]:
        """Return the target run's restore phases from the stop phase on, replanned under the undo's run id."""
        plan = self.plan
        snapshot = self.plan.snapshot
        assert snapshot is not None
        strategy = make_strategy(
            plan.strategy, snapshot, self.masters, self.distro, self.run, plan.tool, bump=plan.bump
        )
        restore = RestorePlanner(self.inventory, self.facts_by_host, self.distro, strategy, self.run, self.laptop)
        return {phase.name: phase for phase in restore.phases_from_stop()}

    def refuse_if_it_took_over(self) -> None:
        """Raise RefusedError if the target run took over from a run that had stopped services.

        Undoing the target run would leave those services down.
        """
        if self.plan.kind is PlanKind.RESTORE and self.plan.undoes and self.down:
            raise self.refused(f"took over from run {self.plan.undoes}: there is no state to return to", "resume")

    def refused(self, reason: str, command: str) -> RefusedError:
        """Return the error for an undo that is not possible. The error suggests running ``command`` instead."""
        run = self.plan.run
        return RefusedError(f"run {run} {reason}", suggest_command(command, run))

    # --- queries --------------------------------------------------------------------------------------

    def unstarted_query(self, master: Master) -> Script:
        """Return the query that checks that the target run has started nothing on the master."""
        values = {"run": self.plan.run, "starts": step_dir(master, self.plan.run, "start.")}
        return query_script("commit/is_unstarted.sh", values, "that run has not started any service")

    def untouched_query(self, master: Master) -> Script:
        """Return the query that checks that the old data is in place, and that no restore is done or scheduled."""
        kept = self.in_target_run(master).kept_path
        values = {"state": master.state, "undone": self.plan.run, "member": master.etcd.member_path, "kept": kept}
        if self.plan.strategy == "manual":
            question = "the data from before the restore is in place, and none of the restored data is"
            return query_script("commit/is_unplaced.sh", values, question)
        question = "the data from before the restore is in place, and nothing is scheduled for the next start"
        return query_script("commit/is_untouched.sh", values | {"data": master.etcd.data}, question)

    def unchanged_query(self, master: Master) -> Script:
        """Return the query that checks that the old data has not changed since it was set aside."""
        original = self.in_target_run(master)
        run_values = {"state": master.state, "run": self.plan.run}
        values = run_values | {"kept": original.kept_path, "kept_wal": original.kept_wal_path}
        question = "the data from before the restore is unchanged, file by file"
        return query_script("keep/is_unchanged.sh", values, question, timeouts.HASH_S)

    def rolled_back_query(self, master: Master) -> Script:
        """Return the query that checks that the rollback has reverted to the old data."""
        if self.is_behind(master):
            return self.untouched_query(master)
        run_values = {"state": master.state, "run": self.run}
        values = run_values | {"data": master.etcd.data, "member": master.etcd.member_path}
        return query_script(
            "commit/is_returned.sh",
            values,
            "the data from before the restore is back in place, and nothing is scheduled",
        )

    def running_query(self, master: Master) -> Script:
        """Return the query that checks that all of the master's installed services are running."""
        units = (unit for unit in managed_units(self.distro, master.host) if unit.endswith(".service"))
        present = tuple(unit for unit in units if master.facts.machine.units.get(unit, "not-found") != "not-found")
        return query_script("start/is_running.sh", {"units": present}, "every unit is running")

    def agreement_probe(self, masters: Sequence[Master], *, on_old_data: bool) -> Probe:
        """Return the check that the members have equal data and a quorum.

        With ``on_old_data``, the members must also have the cluster id from before the run, if that id is known.
        """
        old_ids = {fact.cluster_id for fact in self.plan.facts if fact.cluster_id}
        expect = {"cluster_id": old_ids.pop()} if on_old_data and len(old_ids) == 1 else {}
        return equal_data_probe(masters, expect, serving=not on_old_data)


def _describe_deleted_wals(target: UndoTarget) -> Iterator[str]:
    by_run = {target.plan.run: target.leftovers, **target.other_leftovers}
    for run in sorted(by_run):
        periods = [leftovers.wal_period for leftovers in by_run[run].values() if leftovers.wal_period]
        if periods:
            yield describe_deleted_wal(run, periods)


@dataclass(frozen=True, slots=True)
class RollbackLoss:
    """The warnings of a plain rollback that a rollback through a copy may need too.

    Attributes:
        writes: What was written since the restore.
        lower_revision: What happens to the pods and to other clients, unless a copy raises the revision.
    """

    writes: str
    lower_revision: str


def describe_rollback_loss(target: UndoTarget) -> RollbackLoss | None:
    """Return None if the target has not restored a snapshot."""
    restored = target.plan.restored
    if restored is None:
        return None
    newest = max((facts.member.revision for facts in target.facts_by_host.values()), default=0)
    # A master that the restore excluded still counts the revisions of the old history.
    own = [facts.member.revision for name, facts in target.facts_by_host.items() if name in target.plan.masters]
    written = max(own, default=0) - restored.revision
    writes = f"everything written since the restore of revision {restored.revision}"
    if 0 < written < AUTO_REVISIONS // 2:  # more would be a later bump
        writes += f": {pluralize(written, 'revision')}"
    return RollbackLoss(writes, _describe_effect_on_pods(target, newest or restored.revision))


def describe_undo_loss(kind: PlanKind, target: UndoTarget) -> tuple[PlannedLoss, ...]:
    losses = losses_of(LossReason.UNDO, _describe_own_loss(kind, target))
    if kind is PlanKind.ROLLBACK and losses:
        # The old cluster would accept its old members again. The aided strategy has the same risk, so use its warnings.
        return (*losses, *left_out_warnings(target.inventory, "aided"))
    return losses


def _describe_own_loss(kind: PlanKind, target: UndoTarget) -> tuple[str, ...]:
    run = target.plan.run
    if kind is PlanKind.FINISH and target.plan.kind is PlanKind.JOIN:
        return ("the data of the failed member; the member that replaced it will be verified first",)
    if kind is PlanKind.FINISH:
        earlier_runs = []
        for name, by_host in target.other_leftovers.items():
            if any(leftovers.paths for leftovers in by_host.values()):
                earlier_runs.append(name)
        names = join_names(earlier_runs)
        others = []
        if names:
            others.append(f"what was set aside by earlier runs that can no longer be rolled back: {names}")
        others += _describe_deleted_wals(target)
        if target.plan.is_undo:
            return (f"the data that run {run} has set aside", *others)
        return (f"the data from before run {run}: that run can then no longer be rolled back", *others)
    if kind is PlanKind.ABORT:
        return tuple(_describe_abort_loss(target))
    loss = describe_rollback_loss(target) if kind is PlanKind.ROLLBACK else None
    if loss is None:
        return ()
    texts = [loss.writes, loss.lower_revision, NOT_UNDONE]
    empty = join_names([master.name for master in target.masters_without_data])
    if empty and not target.rollback_has_no_quorum:
        texts.append(
            f"{empty} had no data before the restore, and "
            f"{agree(len(target.masters_without_data), 'will get', 'will each get')} an empty "
            "volume: it will start once the others have a quorum, but rejoins only with `orchestrator join`"
        )
    return tuple(texts)


def _describe_abort_loss(target: UndoTarget) -> Iterator[str]:
    run = target.plan.run
    if may_have_changed_volumes(target.plan, target.records):
        yield f"any data that was overwritten in the persistent volumes during run {run}, unless it is reverted now"
    may_have_stopped_pods = target.plan.estimate.pods_s and target.has_phase_started(PhaseName.DOWN)
    if may_have_stopped_pods and not target.plan.had_quorum:
        yield f"the newer pods that run {run} has terminated: kubelet cannot start them without an API server"


def _describe_effect_on_pods(target: UndoTarget, newest: int) -> str:
    if target.rollback_has_no_quorum:
        return f"the control plane, until you restore again; this run will not restart any worker, and {KEEP_RUNNING}"
    warning = _revision_warning(target, newest)
    if target.may_stop_pods:
        return warning
    return f"{warning}; workers' pods will run until an API server is ready, so a pod that has moved may run twice"


def _revision_warning(target: UndoTarget, newest: int) -> str:
    """Return the warning that the revision decreases.

    A rollback restores etcd's files unchanged. Only a new restore could increase (bump) their revision.
    """
    back = f"etcd's revision will decrease from {newest} to its value before the restore"
    if target.inventory.policies.workers.restart is Restart.NONE:
        restarts = "this run will restart every container on the masters, but your policy skips the workers"
    else:
        restarts = "this run will restart every container on masters and workers"
    return f"{back}: {restarts}; restart any other client that watches the cluster, or it will miss changes"


def estimate_undo(kind: PlanKind, target: UndoTarget) -> Estimate:
    """Estimate the duration of an undo.

    An undo uploads and copies nothing. But if the restore has copied the old data, a rollback reads that data to verify
    it.
    """
    if kind is PlanKind.ROLLBACK and target.plan.snapshot:
        inventory = with_rollback_restart(target.inventory)
        if target.rollback_has_no_quorum:
            inventory = inventory.with_restart(Restart.NONE)
        pods = target.pods if target.may_stop_pods else PodListing()
        restore = estimate_restore(
            inventory, target.plan.snapshot, target.facts_by_host, target.plan.strategy, pods=pods
        )
        total_s = restore.total_s - restore.upload_bytes // UPLINK_BYTES_PER_S
        return replace(restore, upload_bytes=0, kept_bytes=0, total_s=total_s)
    outage_s = RESTART_S if kind is PlanKind.ABORT and target.holds else 0
    return Estimate(upload_bytes=0, kept_bytes=0, outage_s=outage_s, total_s=outage_s + CLEAN_UP_S)

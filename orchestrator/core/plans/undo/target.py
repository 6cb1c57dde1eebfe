"""The target of an undo: a run with its plan and what its hosts say about it, and the looks that undo plans share."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import Claim, HostFacts
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Estimate, Order, Phase, Plan, Probe
from orchestrator.core.model.step_name import PhaseName, StepName, phase_of, step_name
from orchestrator.core.plans.master import ApiHost, Master, api_hosts_of, masters_of
from orchestrator.core.plans.restore import Restore, strategy_of
from orchestrator.core.plans.services import Services, start_order, units_of
from orchestrator.core.plans.steps import equal, folder_of, look
from orchestrator.core.plans.summary import UPLINK_BYTES_PER_S, estimate, never_start
from orchestrator.core.runs.down import Down
from orchestrator.core.runs.late import late_masters
from orchestrator.core.text import join_names
from orchestrator.core.timeouts import RESTART_S
from orchestrator.errors import RefusedError, suggest_command, suggest_retry


@dataclass(frozen=True, slots=True)
class Left:
    """What a run has left on one master. ``kept`` describes the old data: `whole`, `none` (there was none) or empty
    (gone). ``paths`` are the paths that `finish` removes, with their bytes. ``is_missing`` says that the old
    data is neither in its place nor set aside: its disk may not be mounted."""

    kept: str = ""
    paths: tuple[tuple[str, int], ...] = ()
    released: bool = False
    is_missing: bool = False


@dataclass(frozen=True, slots=True)
class Undone:
    """The run of ``plan``, to be undone. ``records``, ``left``, ``claims`` and ``holds`` are what its hosts say, by
    host. ``run`` is the id of the undo itself, which ``laptop`` makes. ``others`` is what the other runs that a finish
    cleans up have left, by run and host. ``down`` is what is down because of the run and those that it took over."""

    plan: Plan
    inventory: Inventory
    views: Mapping[str, HostFacts]
    distro: Distro
    run: str
    laptop: str
    records: Mapping[str, Sequence[ActionRecord]]
    left: Mapping[str, Left]
    claims: Mapping[str, Claim] = field(default_factory=dict)
    holds: Mapping[str, str] = field(default_factory=dict)
    others: Mapping[str, Mapping[str, Left]] = field(default_factory=dict)
    down: Down = field(default_factory=dict)

    @property
    def masters(self) -> tuple[Master, ...]:
        return masters_of(self.inventory, self.views, self.run)

    @property
    def api_hosts(self) -> tuple[ApiHost, ...]:
        return api_hosts_of(self.inventory, self.views)

    @property
    def machines(self) -> tuple[Master | ApiHost, ...]:
        """All hosts that a rollback stops."""
        return (*self.masters, *self.api_hosts)

    @property
    def services(self) -> Services:
        return Services(self.distro, self.run, self.inventory.policies.stop_timeout)

    @property
    def with_data(self) -> tuple[Master, ...]:
        """The masters that had old data."""
        return tuple(master for master in self.masters if self.old_data(master) == "whole")

    @property
    def without_data(self) -> tuple[Master, ...]:
        return tuple(master for master in self.masters if self.old_data(master) == "none")

    def old_data(self, master: Master) -> str:
        """`whole`, `none` if there was none, or empty if it is gone."""
        left = self.left[master.name]
        if not self.is_behind(master):
            return left.kept
        before, paths = self.before(master), dict(left.paths)
        is_aside = before.kept in paths  # the step was cut off
        if is_aside or master.etcd.member_path in master.view.volume.members_on_disk:
            return "whole"
        has_answered = any(fact.cluster_id for fact in self.plan.facts if fact.host == master.name)
        is_mounted = before.staged in paths
        return "none" if is_mounted and not has_answered else ""

    def require_old_data(self, *, is_set_aside: bool) -> None:
        """Raise RefusedError if a master's old data is missing: a plan that is made without its disk has wrong paths.

        A rollback needs the data where the run has set it aside. An abort also accepts the data in its original place.
        """
        for master in self.masters:
            if is_set_aside and not self.old_data(master):
                raise RefusedError(
                    f"{master.name}: the old data of run {self.plan.run} is missing from {self.before(master).kept}; "
                    "mount its disk, put it back there, or restore a snapshot",
                    suggest_command("status"),
                )
            if not is_set_aside and self.left[master.name].is_missing:
                raise RefusedError(
                    f"{master.name}: the old data has disappeared from {master.etcd.data}: mount its disk. "
                    f"If the disk is lost, add --without {master.name}, "
                    f"or create {master.etcd.member_path} to start etcd without data",
                    suggest_retry(),
                )

    def is_behind(self, master: Master) -> bool:
        """Whether the run went on without this master before its old data was kept."""
        is_kept = self.left[master.name].kept or self.has_begun(StepName.COMMIT_PLACE, master.name)
        return not is_kept and master.name in late_masters(self.plan, self.records)

    @property
    def order(self) -> Order:
        """In which order its masters start."""
        return start_order(self.masters)

    @property
    def pause_answered(self) -> bool:
        return any(
            record.step == StepName.VOLUMES_PAUSE and record.state is ActionState.ENDED
            for records in self.records.values()
            for record in records
        )

    def begun(self, phase: PhaseName) -> bool:
        """Whether any step of that phase has begun on any host."""
        return any(
            phase_of(record.step) is phase and record.state is not ActionState.WAITING
            for records in self.records.values()
            for record in records
        )

    def has_begun(self, step: StepName, host: str) -> bool:
        """Whether that step has begun on that host."""
        records = self.records.get(host, ())
        return any(step_name(record.step) is step and record.state is not ActionState.WAITING for record in records)

    def hosts_of(self, name: StepName) -> tuple[str, ...]:
        """The hosts on which the run's plan has a step of that name."""
        return tuple(step.host for phase in self.plan.phases for step in phase.steps if step.name == name)

    def before(self, master: Master) -> Master:
        """The master with the paths of the run that is undone: its folder, its snapshot, its old data."""
        return Master(master.host, master.view, master.etcd, self.plan.run)

    def again(self) -> dict[PhaseName, Phase]:
        """The phases of the same restore under the undo's id, from stop on."""
        plan, snapshot = self.plan, self.plan.snapshot
        assert snapshot is not None
        strategy = strategy_of(plan.strategy, snapshot, self.masters, self.distro, self.run, plan.tool, bump=plan.bump)
        restore = Restore(self.inventory, self.views, self.distro, strategy, self.run, self.laptop)
        return {phase.name: phase for phase in restore.from_stop()}

    def refuse_if_it_took_over(self) -> None:
        """Raises RefusedError if the run took over from one that had stopped services: they would stay down."""
        if self.plan.kind == "restore" and self.plan.undoes and self.down:
            raise self.refused(f"took over from run {self.plan.undoes}: there is no state to return to", "resume")

    def refused(self, what: str, command: str) -> RefusedError:
        """The error for an undo that does not fit. ``command`` is the one to use instead."""
        run = self.plan.run
        return RefusedError(f"run {run} {what}", suggest_command(command, run))

    # --- looks ----------------------------------------------------------------------------------------

    def unstarted(self, master: Master) -> Script:
        values = {"run": self.plan.run, "starts": folder_of(master, self.plan.run, "start.")}
        return look("commit/is_unstarted.sh", values, "that run has started nothing")

    def untouched(self, master: Master) -> Script:
        kept = self.before(master).kept
        values = {"state": master.state, "undone": self.plan.run, "member": master.etcd.member_path, "kept": kept}
        if self.plan.strategy == "manual":
            question = "the old data is in its place, and nothing that the run restored"
            return look("commit/is_unplaced.sh", values, question)
        question = "the old data is in its place, and nothing is scheduled for the next start"
        return look("commit/is_untouched.sh", values | {"data": master.etcd.data}, question)

    def unchanged(self, master: Master) -> Script:
        before = self.before(master)
        where = {"state": master.state, "run": self.plan.run}
        values = where | {"kept": before.kept, "kept_wal": before.kept_wal}
        question = "the kept old data is, file by file, what the run kept"
        return look("keep/is_unchanged.sh", values, question, timeouts.HASH_S)

    def returned(self, master: Master) -> Script:
        if self.is_behind(master):
            return self.untouched(master)
        where = {"state": master.state, "run": self.run}
        values = where | {"data": master.etcd.data, "member": master.etcd.member_path}
        return look("commit/is_returned.sh", values, "the old data is back in its place, and nothing is scheduled")

    def running(self, master: Master) -> Script:
        units = (unit for unit in units_of(self.distro, master.host) if unit.endswith(".service"))
        present = tuple(unit for unit in units if master.view.machine.units.get(unit, "not-found") != "not-found")
        return look("start/is_running.sh", {"units": present}, "every unit runs")

    def equal(self, masters: Sequence[Master], *, old: bool) -> Probe:
        """Asks whether the members agree. With ``old`` data they must have the cluster id that was seen before the
        run, if one was."""
        seen = {fact.cluster_id for fact in self.plan.facts if fact.cluster_id}
        expect = {"cluster_id": seen.pop()} if old and len(seen) == 1 else {}
        return equal(masters, expect, serving=not old)


def with_member_paths(views: Mapping[str, HostFacts], plan: Plan) -> dict[str, HostFacts]:
    """The views, with the member folders that the run had found. A look finds none while the data is set aside."""
    found = dict(views)
    for fact in plan.facts:
        view = views[fact.host]
        if (etcd := view.member.config) and etcd.seeks_member:
            member = replace(view.member, config=replace(etcd, member_path=fact.member_path))
            found[fact.host] = replace(view, member=member)
    return found


def lost_by_undo(kind: str, undone: Undone) -> tuple[str, ...]:
    """What the cluster or the operator loses by that kind of undo."""
    run, restored = undone.plan.run, undone.plan.restored
    if kind == "finish" and undone.plan.kind == "join":
        return ("the data of the failed member; the member that replaced it is proven first",)
    if kind == "finish":
        names = join_names([name for name, left in undone.others.items() if any(it.paths for it in left.values())])
        others = (f"the files and kept data of earlier runs that were undone or replaced: {names}",) if names else ()
        if undone.plan.is_undo:
            return (f"the data that run {run} has set aside", *others)
        return (f"the rollback: without the deleted data, run {run} can no longer be rolled back", *others)
    if kind != "rollback" or restored is None:
        return ()
    newest = max((view.member.revision for view in undone.views.values()), default=0)
    since = f": {newest - restored.revision} revisions" if newest > restored.revision else ""
    texts = [
        f"everything written since the restore of revision {restored.revision}{since}",
        _back(undone, newest or restored.revision),
        "not undone: what controllers have done outside etcd since, such as volumes and load balancers",
    ]
    if empty := join_names([master.name for master in undone.without_data]):
        texts.append(
            f"{empty} had no old data, and gets an empty volume: it is started once the others have a quorum, but "
            "rejoins only with `orchestrator join`"
        )
    return (*texts, *never_start(undone.inventory, "aided"))  # the old cluster takes its members back


def _back(undone: Undone, newest: int) -> str:
    """A rollback takes etcd's own files back as they were: nothing can bump their revision without a new restore."""
    back = f"revisions go back, from {newest} to those of the old data, without a bump"
    if undone.inventory.policies.workers.restart is Restart.NONE:
        ended = "this run ends every container on the masters, and by your policy none on the workers"
    else:
        ended = "this run ends every container on masters and workers"
    return f"{back}: {ended}; restart whatever else watches the cluster, or it misses changes"


def seconds(kind: str, undone: Undone) -> Estimate:
    """The estimate of an undo. It sends and copies nothing; a rollback reads the old data if the restore copied it."""
    if kind == "rollback" and undone.plan.snapshot:
        restore = estimate(undone.inventory, undone.plan.snapshot, undone.views, undone.plan.strategy)
        total_s = restore.total_s - restore.upload_bytes // UPLINK_BYTES_PER_S
        return Estimate(upload_bytes=0, kept_bytes=0, outage_s=restore.outage_s, total_s=total_s)
    outage_s = RESTART_S if kind == "abort" and undone.holds else 0
    return Estimate(upload_bytes=0, kept_bytes=0, outage_s=outage_s, total_s=outage_s + RESTART_S)

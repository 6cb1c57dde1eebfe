"""Invariants that must hold under every fault. They are checked after every command and every second."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.model.component import Component
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.leave_out import leave_out
from tests.sim.actions import ScriptCall
from tests.sim.history import OLD, RESTORED, MemberHistory
from tests.sim.hooks import HookLedger
from tests.sim.host import DB, MEMBER, RESTORE_DB, STATE, VOLUME, WAL, SimHost


@dataclass(frozen=True, slots=True)
class _DiskState:
    """The state of a master's disk after ``changes`` changes."""

    changes: int
    is_kept: bool
    is_held: bool
    has_old_data: bool

    @property
    def is_free(self) -> bool:
        """Return True if the old data was set aside and no hold file keeps etcd from starting."""
        return self.is_kept and not self.is_held


REVERTING_KINDS = ("abort", "rollback")
SHARED_ETCD_SIZE = 5
"""In a cluster of this size, each API server uses all members. In other clusters, it uses only the local member."""


@dataclass(slots=True)
class UndoRun:
    """A run that aborts, rolls back or finishes another run."""

    kind: str
    undone: str
    seen_equal: bool = False


class InvariantChecker:
    """Observe all masters and record each violation once.

    ``allows_late`` is true if the operator lets a quorum continue without late masters.
    """

    def __init__(self, snapshot: MemberHistory, snapshot_file: bytes, live: MemberHistory, size: int) -> None:
        self.allows_late = False
        self._size = size
        self._snapshot = snapshot
        self._snapshot_file = snapshot_file
        self._live = live
        self._masters: tuple[SimHost, ...] = ()
        self.hooks = HookLedger(None, self.report_violation, self._serving)
        self.violations: dict[str, None] = {}
        self.commands = 0
        self._disks: dict[str, _DiskState] = {}
        self._started_actions: set[str] = set()
        self._runs: list[str] = []
        self._undos: dict[str, UndoRun] = {}
        self._removal_started = False
        self._last_state: tuple[object, ...] = ()
        self._plans: list[Plan] = []
        self.byzantine = ""

    def watch(self, masters: Iterable[SimHost]) -> None:
        self._masters = tuple(host for host in masters if not self.is_byzantine(host.name))

    def is_byzantine(self, host: str) -> bool:
        """Return True if the host is Byzantine. Violations on such a host do not count."""
        return host == self.byzantine

    def concerns_byzantine_host(self, violation: str) -> bool:
        return bool(self.byzantine) and re.search(rf"(^|: ){self.byzantine}\b", violation) is not None

    def _serving(self) -> list[str]:
        return [host.name for host in self._masters if host.etcd]

    def register_plan(self, plan: Plan) -> None:
        """Register a plan that the operator has made and confirmed."""
        self._plans.append(plan)

    def check_resumed_plan(self, plan: Plan) -> None:
        """Check that a plan read from the hosts is one that the operator made, apart from masters lost since."""
        gone = [host.name for host in plan.inventory.left_out]
        if all(registered.run != plan.run or leave_out(registered, gone) != plan for registered in self._plans):
            self.report_violation(f"run {plan.run} resumes with a plan that the operator never made")

    def report_violation(self, violation: str) -> None:
        if not self.concerns_byzantine_host(violation):
            self.violations[violation] = None

    def record_command(self, command: tuple[str, ...], shown: bool) -> None:
        """Count a command, and report a violation if the plan does not list it."""
        self.commands += 1
        if not shown:
            self.report_violation(f"a command ran that the plan does not list: {' '.join(command)}")

    def check_final_output(self, down: Mapping[str, Sequence[str]]) -> None:
        """Check that a command's final output names every held master, and that master's etcd if it is stopped."""
        for host in self._masters:
            reported = down.get(host.name, ())
            if Component.UNKNOWN in reported or not host.responds or not host.disk.is_file(f"{STATE}/hold"):
                continue
            if not reported:
                self.report_violation(f"{host.name}: a command exits without reporting that the host is held")
            elif host.was_stopped_by_run and Component.ETCD not in reported:
                self.report_violation(f"{host.name}: a command exits without reporting that the host's etcd is down")

    def on_action_start(self, host: str, call: ScriptCall) -> None:
        """Check that an action runs once per attempt, and that only one run at a time changes the cluster."""
        marker = f"{host}: {call.run} {call.step} {call.attempt}"
        if marker in self._started_actions:
            self.report_violation(f"an action runs twice: {marker}")
        self._started_actions.add(marker)
        if not call.step.startswith(("claim.", "attempt.")):
            self._check_single_active_run(call.run)
            self._check_removal(call)
        if any(
            undo.undone == call.run and undo.kind != "finish" and self._is_marked_undone(host, call.run)
            for undo in self._undos.values()
        ):
            self.report_violation(f"{host}: {call.step} starts although its run was undone")

    def register_undo(self, plan: Plan, undone: str) -> None:
        """Register a run that undoes or finishes another run, before it starts."""
        self._undos[plan.run] = UndoRun(plan.kind, undone)

    @property
    def is_undone(self) -> bool:
        return any(undo.kind in REVERTING_KINDS for undo in self._undos.values())

    def _is_marked_undone(self, host: str, run: str) -> bool:
        return any(master.name == host and master.disk.is_file(f"{STATE}/{run}/undone") for master in self._masters)

    def _check_single_active_run(self, run: str) -> None:
        """Check that only one run is active. Once an undo has started, the undone run must never be active again."""
        undo = self._undos.get(run)
        if run not in self._runs and (not self._runs or undo):
            self._runs.append(run)
        if self._runs[-1] != run:
            self.report_violation(f"two runs are active at once: {' and '.join(sorted({run, *self._runs}))}")

    def _check_removal(self, call: ScriptCall) -> None:
        """Check that finish removes the old data only after it has seen that all members agree."""
        undo = self._undos.get(call.run)
        if undo and undo.kind == "finish" and call.step.startswith("release.remove"):
            self._removal_started = True
            if not undo.seen_equal:
                self.report_violation("finish removes the old data before all members agree")

    def on_etcd_start(self, host: SimHost) -> None:
        """Check the start of an etcd pod, before the pod changes anything."""
        if self.is_byzantine(host.name):
            return
        if running := self.hooks.running:
            self.report_violation(f"{host.name}: etcd starts while a hook still runs on {' and '.join(running)}")
        if host.data_step:
            self.report_violation(f"{host.name}: etcd starts while {host.data_step} is working on its data")
        if host.disk.is_file(RESTORE_DB):
            self.hooks.check_restore_start(master.name for master in self._masters)
            if not self._all_are_committed():
                self.report_violation(f"{host.name} starts its restore before all masters are committed")
        elif self._disk_state(host).is_kept and not self.is_committed(host) and not self._all_have_old_data():
            self.report_violation(f"{host.name}: etcd starts on the old data after it was set aside")

    def _all_are_committed(self) -> bool:
        return all(self.is_committed(master) for master in self._on_time())

    def _on_time(self) -> tuple[SimHost, ...]:
        """Return the masters, except a minority that is allowed to be late: held, but not committed."""
        if not self.allows_late:
            return self._masters
        late = [
            master for master in self._masters if self._disk_state(master).is_held and not self.is_committed(master)
        ]
        return tuple(master for master in self._masters if master not in late or 2 * len(late) >= self._size)

    def _all_have_old_data(self) -> bool:
        """Return True if a run was undone and every master can start only from its old data."""
        return self.is_undone and all(self._starts_from_old_data(master) for master in self._masters)

    def _starts_from_old_data(self, host: SimHost) -> bool:
        return not host.disk.is_file(RESTORE_DB) and host.disk.is_file(DB) and self._is_old(host, MEMBER)

    def is_committed(self, host: SimHost) -> bool:
        """Return True if the expected snapshot is scheduled or already restored on the host."""
        if host.disk.is_file(RESTORE_DB):
            return host.disk.read(RESTORE_DB) == self._snapshot_file
        history = host.member_data()
        return history is not None and history.log == RESTORED

    def check(self) -> None:
        """Check the invariants on all masters. This runs after every command and every second."""
        self._record_agreement()
        state = (
            self._removal_started,
            len(self._undos),
            *((master.disk.changes, master.log, master.data_step, master.api is None) for master in self._masters),
        )
        if state == self._last_state:
            return
        self._last_state = state
        logs = {host.etcd.log for host in self._on_time() if host.etcd}
        if len(logs) > 1:
            self.report_violation(f"members with different histories serve at once: {' and '.join(sorted(logs))}")
        for host in self._masters:
            backends = self._masters if self._size == SHARED_ETCD_SIZE else (host,)
            if host.api and any(master.etcd and master.etcd.log != host.api.cached_log for master in backends):
                self.report_violation(f"{host.name}: an old API server serves a stale cache over different data")
            if host.data_step and host.etcd:
                self.report_violation(f"{host.name}: {host.data_step} is working on the data of a running etcd")
            if host.vendor.idle and not host.etcd and host.disk.is_file(DB) and not host.disk.is_file(WAL):
                self.report_violation(f"{host.name}: the member directory is incomplete")
            if self._disk_state(host).is_free and not (self._all_are_committed() or self._all_have_old_data()):
                self.report_violation(f"{host.name} is free to start before all masters are committed")
            if not (
                self._removal_started or self._disk_state(host).has_old_data or (host.etcd and host.etcd.log == OLD)
            ):
                self.report_violation(f"{host.name}: no complete copy of the old data exists")

    def _record_agreement(self) -> None:
        """Record, for each finish, whether all members have served identical data since it started."""
        for undo in self._undos.values():
            if undo.kind == "finish" and not undo.seen_equal:
                undo.seen_equal = len({host.etcd for host in self._masters}) == 1 and bool(self._masters[0].etcd)

    def _disk_state(self, host: SimHost) -> _DiskState:
        """Return the state of a host's disk, which is cached until the disk changes."""
        state = self._disks.get(host.name)
        if state is None or state.changes != host.disk.changes:
            databases = [
                path for path in host.disk.files_under(VOLUME) if path.endswith("/snap/db") and ".part" not in path
            ]
            state = self._disks[host.name] = _DiskState(
                changes=host.disk.changes,
                is_kept=any(path.endswith("/kept") for path in host.disk.files_under(STATE)),
                is_held=host.disk.is_file(f"{STATE}/hold"),
                has_old_data=any(self._is_old(host, path.removesuffix("/snap/db")) for path in databases),
            )
        return state

    def _is_old(self, host: SimHost, directory: str) -> bool:
        try:
            history = host.load(directory)
        except KeyError, ValueError:
            return False
        return history.log == OLD and history.extends(self._live)


def is_restored(history: MemberHistory | None, snapshot: MemberHistory) -> bool:
    """Return True if a member has the snapshot's data, later writes, and nothing else."""
    return history is not None and history.log == RESTORED and history.extends(snapshot)

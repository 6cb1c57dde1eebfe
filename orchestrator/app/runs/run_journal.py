"""The journal of one attempt. A full disk halts a run only while that leaves nothing down."""

from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from orchestrator import __version__
from orchestrator.adapters.build import build_id
from orchestrator.adapters.file_status import is_file
from orchestrator.adapters.runs.journal import JOURNAL_FORMAT, FileJournal, read_journal
from orchestrator.adapters.stores.spool import create_private_file
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop_name, local_run_directory, open_journal
from orchestrator.app.session.last_command import record_run
from orchestrator.core.inventory.declared import VolumesHook
from orchestrator.core.model.hooks import WHOLE_PLAN_FILE
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.step_name import PhaseName, step_phase
from orchestrator.core.runs.timeline import Event
from orchestrator.errors import OrchestratorError, suggest_retry


class RunJournal:
    """Implements ``ports.Journal``. Events that do not fit on the disk wait in memory, so the file never has a hole.

    ``write`` raises OSError until the run has begun to stop or replace something. From then on it only warns, once:
    the journal is only history, and a halt would prolong the outage.
    """

    def __init__(self, cluster: Cluster, plan: Plan, *, must_go_on: bool) -> None:
        self._cluster = cluster
        self._plan = plan
        self._must_go_on = must_go_on
        self._has_warned = False
        self._file: FileJournal | None = None
        self._unwritten: deque[dict[str, Any]] = deque()

    @property
    def directory(self) -> Path:
        return local_run_directory(self._plan.inventory.cluster, self._plan.run)

    def write(self, kind: str, **fields: Any) -> None:
        self._unwritten.append({"kind": kind, "at_utc": self._cluster.clock.now_utc(), **fields})
        try:
            self._flush()
        except OSError as error:
            if not self._must_go_on:
                raise
            self._warn_once(error)
        if kind == "phase" and fields["phase"] in _disruptive_phases(self._plan):
            self._must_go_on = True

    def close(self) -> None:
        with suppress(OSError):
            self._flush()
        if self._file:
            self._file.close()

    def _flush(self) -> None:
        if self._file is None:
            self._file = self._open()
        while self._unwritten:
            self._file.write(**self._unwritten[0])
            self._unwritten.popleft()

    def _open(self) -> FileJournal:
        plan = self._plan
        file = open_journal(plan.inventory.cluster, plan.run, self._cluster.clock)
        try:
            save_plan(plan, file.directory)
        except OSError:
            file.close()
            raise
        return file

    def _warn_once(self, error: OSError) -> None:
        if self._has_warned:
            return
        self._has_warned = True
        self._cluster.reporter.note(
            f"warning: cannot write the journal in {self.directory}: {error.strerror}; the run goes on, because its "
            "state is on the hosts; unless you free some space, it ends without a report or a notification"
        )


def start_journal(cluster: Cluster, plan: Plan, attempt: str, past: Sequence[Event]) -> RunJournal:
    """Record the start of an attempt. ``past`` has the hosts' events. Raises OrchestratorError if it must not start."""
    disruptive = _disruptive_phases(plan)
    events = (*past, *read_journal(local_run_directory(plan.inventory.cluster, plan.run)))
    has_disrupted = any(step_phase(str(event.get("step"))) in disruptive for event in events)
    # The unfinished run that this one undoes or replaces may keep services stopped.
    ends_open_run = bool(plan.undoes) and not cluster.was_unlocked
    journal = RunJournal(cluster, plan, must_go_on=has_disrupted or ends_open_run)
    release = {"format": JOURNAL_FORMAT, "tool_version": __version__, "tool_build": build_id()}
    hashes = {"plan_sha256": plan.sha256, "stored_sha256": plan.stored_sha256}
    try:
        journal.write("attempt", attempt=attempt, laptop=laptop_name(), **hashes, **release)
    except OSError as error:
        journal.close()
        raise OrchestratorError(
            f"cannot write the journal on this laptop: {error.strerror}: {error.filename or journal.directory}; "
            "free some space, or set XDG_STATE_HOME to a directory with free space",
            suggest_retry(),
        ) from error
    if plan.kind in (PlanKind.RESTORE, PlanKind.PUT_BACK, PlanKind.JOIN, PlanKind.WORKERS):
        record_run(plan.inventory.cluster, plan.run)
    return journal


def _disruptive_phases(plan: Plan) -> set[PhaseName]:
    """Return the first phase that stops or replaces something, and all after it."""
    for index, phase in enumerate(plan.phases):
        if phase.name is PhaseName.STOP or phase.destructive:
            return {later.name for later in plan.phases[index:]}
    return set()


def save_plan(plan: Plan, directory: Path) -> None:
    """Write the plan into the run's directory on the laptop, where a hook reads it. Raises OSError."""
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    _save(directory / "plan.json", plan.saved_text)
    if plan.may_be_packed and isinstance(plan.inventory.policies.volumes, VolumesHook):
        _save(directory / WHOLE_PLAN_FILE, plan.whole_text)


def _save(path: Path, content: bytes) -> None:
    """Keep an earlier attempt's equal file. A hook reads it, and a full disk might not take it again."""
    if is_file(path) and path.read_bytes() == content:
        return
    part = path.with_suffix(".part")  # a hook must never find half a plan
    with create_private_file(part) as file:
        file.write(content)
    part.replace(path)

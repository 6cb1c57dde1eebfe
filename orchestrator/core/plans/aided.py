"""The aided strategy, in which this tool schedules a restore and an agent performs it when etcd's pod starts.

The agent is the distribution's service that manages each node, and "the vendor" is its maker (see ``distros``). A
restore is scheduled by leaving the snapshot as `restore.db` in etcd's data directory. While the run works on the data,
a hold keeps the stopped services from starting.

Source: the vendor's page "Aided restoration of a snapshot".
"""

from collections.abc import Iterable
from copy import replace
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.queries import peer_values
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Step
from orchestrator.core.model.restored_state import RestoredState, restored_state
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import probe_one, push_step, query_script, script_step, step_dir
from orchestrator.etcd.details import Bump
from orchestrator.etcd.snapshot import SnapshotFacts


@dataclass(frozen=True, slots=True)
class AidedStrategy:
    """The ``Strategy`` that leaves the restore itself to the vendor's agent.

    Attributes:
        bump: The revision bump that ``snapshot`` already has. The agent cannot bump the revision.
        needs_peer_names: Whether the peers' names must resolve before the snapshot is copied to the masters.
    """

    snapshot: SnapshotFacts
    distro: Distro
    origin: HostLocation | None = None
    bump: Bump | None = None

    needs_peer_names = False
    titles = frozendict({PhaseName.COMMIT: "schedule the restore"})

    @property
    def expected(self) -> RestoredState:
        """The state that restored members must report. It has no cluster id: the agent picks the cluster token."""
        return restored_state(self.snapshot)

    def stage_steps(self, master: Master) -> Iterable[Step]:
        yield push_step(StepName.STAGE_PUSH, master, self.snapshot, "copy the snapshot", self.origin)

    def staged_query(self, master: Master) -> Script:
        """Return the query that checks that the master's copy of the snapshot is intact and synced to disk."""
        values = {"path": master.snapshot_path, "sha256": self.snapshot.sha256}
        question = "the file has this sha256, and is synced to disk"
        return query_script("stage/is_received.sh", values, question, timeouts.HASH_S)

    def keep_old_data_step(self, master: Master) -> Step:
        """Return the step that moves the old data aside and leaves a copy in its place."""
        return script_step(
            StepName.KEEP_COPY,
            master,
            f"move the current data to {master.kept_path}, and put a copy in its place",
            {"member": master.etcd.member_path, "kept": master.kept_path},
            timeout_s=timeouts.COPY_S,
            rerunnable=True,
            undo="move it back",
        )

    def commit_steps(self, master: Master) -> Iterable[Step]:
        """Yield the steps that copy the snapshot again if the master's copy is damaged, and schedule the restore."""
        title = "copy the snapshot again, if the copy is damaged"
        recopy = push_step(StepName.COMMIT_MEND, master, self.snapshot, title, self.origin)
        yield replace(recopy, done_if=probe_one(master, self.staged_query(master)), repairs=True)
        yield Step(
            id=f"{StepName.COMMIT_SCHEDULE}/{master.name}",
            host=master.name,
            title="schedule the restore for the next start of etcd",
            act=self.distro.etcd.schedule_restore(
                master.host, master.facts, master.snapshot_path, self.snapshot.sha256
            ),
            done_if=probe_one(master, self.in_place_query(master)),  # a power cut may have removed restore.db
            rerunnable=True,
            undo="rename restore.db to cancel the restore",
        )

    def in_place_query(self, master: Master) -> Script:
        """Return the query that checks that the restore is scheduled for the next start of the pod."""
        question = "the file is scheduled for the next pod start, and is synced to disk"
        return query_script("commit/is_scheduled.sh", self._restore_file_values(master), question, timeouts.HASH_S)

    def committed_query(self, master: Master) -> Script:
        """Return the query that checks that the restore is scheduled, or that the run has since lifted the hold."""
        values = self._restore_file_values(master) | {"lifts": step_dir(master, master.run, StepName.START_LIFT)}
        question = "the file is scheduled for the next pod start, or this run has already lifted the hold"
        return query_script("commit/is_scheduled.sh", values, question, timeouts.HASH_S)

    def _restore_file_values(self, master: Master) -> dict[str, str]:
        return {"path": f"{master.etcd.data}/restore.db", "sha256": self.snapshot.sha256}

    def steps_after_verification(self, master: Master) -> Iterable[Step]:
        """Yield the step that renames a leftover restore.db once the member is verified to have the snapshot's data.

        Otherwise the next start of the pod would restore the snapshot again.
        """
        yield script_step(
            StepName.START_DISARM,
            master,
            "rename restore.db, if it is still there",
            {"data": master.etcd.data, "kept": master.kept_path, **peer_values(master.etcd)},
            rerunnable=True,
        )

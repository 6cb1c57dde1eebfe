"""The aided strategy: the run schedules a restore, and the vendor's agent performs it when etcd's pod starts.

Source: the vendor's page "Aided restoration of a snapshot".
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from types import MappingProxyType

from orchestrator.core import timeouts
from orchestrator.core.backups.locations import OnHost
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.queries import peer_values
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Step
from orchestrator.core.model.restored import Restored, restored_from
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import folder_of, look, one, push_step, script_step
from orchestrator.etcd.snapshot import SnapshotFacts


@dataclass(frozen=True, slots=True)
class Aided:
    """The ``Strategy`` that leaves the restore itself to the vendor's agent."""

    snapshot: SnapshotFacts
    distro: Distro
    origin: OnHost | None = None

    resolves_first = False
    titles = MappingProxyType({PhaseName.COMMIT: "schedule the restore"})

    @property
    def expected(self) -> Restored:
        """The state that restored members must report. The vendor picks the token, so the cluster id is unknown."""
        return restored_from(self.snapshot)

    def stage(self, master: Master) -> Iterable[Step]:
        """Yield the step that copies the snapshot to the master."""
        yield push_step(StepName.STAGE_PUSH, master, self.snapshot, "copy the snapshot", self.origin)

    def staged(self, master: Master) -> Script:
        """Return the query that checks that the master's copy of the snapshot is intact and synced to disk."""
        values = {"path": master.snapshot, "sha256": self.snapshot.sha256}
        question = "the file has this sha256, and is synced to disk"
        return look("stage/is_received.sh", values, question, timeouts.HASH_S)

    def keep(self, master: Master) -> Step:
        """Return the step that moves the old data aside and leaves a copy in its place."""
        return script_step(
            StepName.KEEP_COPY,
            master,
            f"move the old data to {master.kept}, and put a copy in its place",
            {"member": master.etcd.member_path, "kept": master.kept},
            timeout_s=timeouts.COPY_S,
            rerunnable=True,
            undo="move it back",
        )

    def commit(self, master: Master) -> Iterable[Step]:
        """Yield the steps that replace a damaged copy of the snapshot, and then schedule the restore."""
        title = "copy the snapshot again, if the copy is damaged"
        recopy = push_step(StepName.COMMIT_MEND, master, self.snapshot, title, self.origin)
        yield recopy.model_copy(update={"done_if": one(master, self.staged(master)), "repairs": True})
        yield Step(
            id=f"{StepName.COMMIT_SCHEDULE}/{master.name}",
            host=master.name,
            title="schedule the restore for the next start of etcd",
            act=self.distro.schedule(master.host, master.view, master.snapshot, self.snapshot.sha256),
            done_if=one(master, self.in_place(master)),  # a power cut may have removed the file since
            rerunnable=True,
            undo="rename restore.db away",
        )

    def in_place(self, master: Master) -> Script:
        """Return the query that checks that the restore is scheduled for the next start of the pod."""
        question = "the file is scheduled for the next pod start, and is synced to disk"
        return look("commit/is_scheduled.sh", self._restore_file_values(master), question, timeouts.HASH_S)

    def committed(self, master: Master) -> Script:
        """Return the query that checks that the restore is scheduled, or that the run has since lifted the hold."""
        values = self._restore_file_values(master) | {"lifts": folder_of(master, master.run, StepName.START_LIFT)}
        question = "the file is scheduled for the next pod start, or this run has let the host start since"
        return look("commit/is_scheduled.sh", values, question, timeouts.HASH_S)

    def _restore_file_values(self, master: Master) -> dict[str, str]:
        return {"path": f"{master.etcd.data}/restore.db", "sha256": self.snapshot.sha256}

    def proven(self, master: Master) -> Iterable[Step]:
        """Yield the step that renames a leftover restore.db, so that the next start does not restore it again."""
        yield script_step(
            StepName.START_DISARM,
            master,
            "rename restore.db, if it is still there",
            {"data": master.etcd.data, "kept": master.kept, **peer_values(master.etcd)},
            rerunnable=True,
        )

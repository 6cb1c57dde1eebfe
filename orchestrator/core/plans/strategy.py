"""The interface of a restore strategy, which decides how an etcd member gets the snapshot's data.

The implementations are in `manual.py`, which uses etcd's own restore tool, and `aided.py`, which uses the
distribution's agent.
"""

from collections.abc import Iterable, Mapping
from typing import Protocol

from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Step
from orchestrator.core.model.restored_state import RestoredState
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import Master
from orchestrator.etcd.details import Bump
from orchestrator.etcd.snapshot import SnapshotFacts


class Strategy(Protocol):
    """The steps and queries that differ between restore strategies. Each method plans for one master."""

    @property
    def snapshot(self) -> SnapshotFacts: ...

    @property
    def needs_peer_names(self) -> bool:
        """Whether the peers' names must resolve before the ``stage_steps`` run."""
        ...

    @property
    def titles(self) -> Mapping[PhaseName, str]:
        """The phase titles that differ from the defaults."""
        ...

    @property
    def origin(self) -> HostLocation | None:
        """The location of the snapshot, if it is already on a master."""
        ...

    @property
    def bump(self) -> Bump | None:
        """How far the restore raises the revision, by the restore tool or in ``snapshot``."""
        ...

    @property
    def expected(self) -> RestoredState:
        """The state that every restored member must report."""
        ...

    def stage_steps(self, master: Master) -> Iterable[Step]:
        """Return the steps that prepare the restore while the old etcd is still running."""
        ...

    def staged_query(self, master: Master) -> Script:
        """Return the query that checks that the preparation is complete."""
        ...

    def keep_old_data_step(self, master: Master) -> Step: ...

    def commit_steps(self, master: Master) -> Iterable[Step]:
        """Return the steps that make etcd use the snapshot's data at its next start."""
        ...

    def in_place_query(self, master: Master) -> Script:
        """Return the query that checks that etcd will use the snapshot's data at its next start."""
        ...

    def committed_query(self, master: Master) -> Script:
        """Return the query that checks that the commit steps are done.

        Unlike ``in_place_query``, it still passes after etcd has started on the restored data.
        """
        ...

    def steps_after_verification(self, master: Master) -> Iterable[Step]:
        """Return the steps to run once the member's hash has shown that it has the snapshot's data."""
        ...

"""The interface of a restore strategy: how a member gets the snapshot's data."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Protocol

from orchestrator.core.backups.locations import OnHost
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Step
from orchestrator.core.model.restored import Restored
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import Master
from orchestrator.etcd.snapshot import SnapshotFacts


class Strategy(Protocol):
    """The steps and queries that differ between restore strategies. Each method plans for one master."""

    @property
    def snapshot(self) -> SnapshotFacts:
        """The snapshot that is restored."""
        ...

    @property
    def resolves_first(self) -> bool:
        """Whether staging needs the peers' names to resolve."""
        ...

    @property
    def titles(self) -> Mapping[PhaseName, str]:
        """The phase titles that differ from the defaults."""
        ...

    @property
    def origin(self) -> OnHost | None:
        """The location of the snapshot, if it is already on a master."""
        ...

    @property
    def expected(self) -> Restored:
        """The state that every restored member must report."""
        ...

    def stage(self, master: Master) -> Iterable[Step]:
        """Return the steps that prepare the restore while the old etcd still serves."""
        ...

    def staged(self, master: Master) -> Script:
        """Return the query that checks that the preparation is complete."""
        ...

    def keep(self, master: Master) -> Step:
        """Return the step that sets the old data aside."""
        ...

    def commit(self, master: Master) -> Iterable[Step]:
        """Return the steps that make etcd use the snapshot's data at its next start."""
        ...

    def in_place(self, master: Master) -> Script:
        """Return the query that checks that etcd will use the snapshot's data at its next start."""
        ...

    def committed(self, master: Master) -> Script:
        """Return a query like ``in_place_query`` that also passes if this run has since let the host start."""
        ...

    def proven(self, master: Master) -> Iterable[Step]:
        """Return the steps to run once the member is proven to be restored."""
        ...

"""What a restore must know about a system that records its leader in etcd."""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.model.applications import ProtectiveWrite
from orchestrator.core.model.leaders import Leader, SystemName
from orchestrator.kubernetes.outline_store import OutlineStore

FAILOVER_DELAY_S = 600
"""How long failover is delayed while the leader's pod is recreated. It covers kubelet's relist and the shutdown."""


@dataclass(frozen=True, slots=True)
class LeaderRecord:
    """What one state of etcd says about a leader.

    Attributes:
        leader: Empty if there is none, as during an election.
        timeline: PostgreSQL's timeline, which every promotion raises.
        is_fenced: Whether an earlier restore has fenced the database.
        failover_delay_s: The user's setting, if the system has one.
        is_standby: Whether the whole database replicates another one, and so has no primary.
        is_paused: Whether the system ignores the record, for maintenance.
        synchronous: Patroni's record of the standbys that have every commit, or None in asynchronous mode.
        system_id: PostgreSQL's system identifier, which `initdb` and `pg_upgrade` change.
        identity: What else tells this database from another of its name. An empty value is unknown.
    """

    leader: str
    timeline: int = 0
    is_fenced: bool = False
    failover_delay_s: int | None = None
    is_standby: bool = False
    is_paused: bool = False
    synchronous: Mapping[str, str] | None = None
    system_id: str = ""
    identity: Mapping[str, object] = field(default_factory=dict)


class System(ABC):
    """``noun`` is the system's word for what it records, and ``risk`` is what an outdated record can cause."""

    name: SystemName
    noun = "primary"
    risk = "a stale replica can be promoted, which loses committed writes"

    @abstractmethod
    def find(self, store: OutlineStore, failures: ForecastFailures) -> Iterator[Leader]:
        """Yield the system's databases, including those whose record is unreadable."""

    @abstractmethod
    def read(self, store: OutlineStore, leader: Leader) -> LeaderRecord | None:
        """Return None if the record is missing or unreadable."""

    def record_names(self, leader: Leader) -> tuple[str, ...]:
        """Return the objects that ``read`` needs."""
        return (leader.name,)


class PostgresSystem(System):
    """A system whose leader a restore can keep. Add one only after it has run in the lab."""

    recreates_pod_during_delay = True

    @abstractmethod
    def keep(self, snapshot: OutlineStore, leader: Leader, record: LeaderRecord) -> Iterator[ProtectiveWrite]:
        """Write the actual leader's record."""

    @abstractmethod
    def delay_failover(self, leader: Leader) -> ProtectiveWrite: ...

    @abstractmethod
    def fence(self, snapshot: OutlineStore, leader: Leader) -> Iterator[ProtectiveWrite]:
        """Prevent every promotion and every rewind."""

    @abstractmethod
    def compare_advice(self, leader: Leader, kubectl: KubectlCommand) -> tuple[str, str]:
        """Return how to choose among fenced instances, and the command that shows their positions."""

    @abstractmethod
    def promote_command(self, leader: Leader, instance: str, kubectl: KubectlCommand) -> str:
        """Return the command that makes an instance the primary, and lifts the fence."""

"""What a plan stores about the applications that record their leader in etcd."""

from enum import StrEnum

from orchestrator.frozen import Frozen


class SystemName(StrEnum):
    CLOUDNATIVE_PG = "CloudNativePG"
    PATRONI = "Patroni"
    MARIADB = "MariaDB"
    LONGHORN = "Longhorn"
    ROOK = "Rook"
    KUBEVIRT = "KubeVirt"


class LeaderState(StrEnum):
    """How the actual leader compares with the leader in the data that the run restores."""

    CHANGED = "changed"
    UNKNOWN = "unknown"
    UNCHANGED = "unchanged"


class LeaderAction(StrEnum):
    """What the run does about a leader. `reverted` means that the volumes are reverted together with the record."""

    NONE = "none"
    KEPT = "kept"
    FENCED = "fenced"
    REVERTED = "reverted"


class Leader(Frozen):
    """The leader of one database. For storage and virtual machines, it is their record of where the newest data is.

    Attributes:
        kind: The kind of the object with the record.
        name: The database, as `NAMESPACE/NAME`.
        restored: The leader in the data that the run restores, without the protective writes.
        recorded: The leader in the live objects. It is empty during an election, and null if it was not read.
        actual: The leader according to the hosts and the live objects, or null if they do not show it.
        instances: The names of the database's pods in the snapshot.
        workloads: The controllers of those pods, as `KIND/NAME`.
        obstacle: Why the actual leader cannot be kept, as text for the operator.
        is_disputed: Whether the hosts and the live objects name different leaders.
        old_failover_delay_s: The snapshot's `spec.failoverDelay`, if the restore has raised it.
        must_restart: Whether the leader's pod must start again.
        is_standby: Whether the database replicates another site. Null if the plan does not record that.
        system_id: PostgreSQL's system identifier, if the record has it.
    """

    system: SystemName
    kind: str
    name: str
    state: LeaderState = LeaderState.UNKNOWN
    action: LeaderAction = LeaderAction.NONE
    restored: str | None = None
    recorded: str | None = None
    actual: str | None = None
    instances: tuple[str, ...] = ()
    workloads: tuple[str, ...] = ()
    obstacle: str | None = None
    is_disputed: bool = False
    old_failover_delay_s: int | None = None
    must_restart: bool = False
    is_standby: bool | None = None
    system_id: str | None = None

    @property
    def is_database(self) -> bool:
        return self.system in (SystemName.CLOUDNATIVE_PG, SystemName.PATRONI, SystemName.MARIADB)

    @property
    def is_at_risk(self) -> bool:
        return self.state is not LeaderState.UNCHANGED and self.action is LeaderAction.NONE

    @property
    def namespace(self) -> str:
        return self.name.partition("/")[0]

    @property
    def short_name(self) -> str:
        return self.name.partition("/")[2]

    @property
    def subject(self) -> str:
        return f"{self.system} {self.name}"

"""The known systems. No generic rule is safe: a live status with the snapshot's spec makes some operators fail back."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import override

from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.leaders.cloudnative_pg import CloudNativePG
from orchestrator.core.leaders.patroni import Patroni
from orchestrator.core.leaders.system import LeaderRecord, System
from orchestrator.core.model.leaders import Leader, SystemName
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, as_mapping


@dataclass
class _ComparedSystem(System):
    """A system whose record is compared, but never written.

    Attributes:
        leader_of: Returns None for an object that does not depend on the record.
        name_suffix: Selects the objects of that kind.
        workload_kind: The kind of the workload that has the object's name.
    """

    name: SystemName
    kind: str
    leader_of: Callable[[Outline], str | None]
    noun: str = System.noun
    risk: str = System.risk
    name_suffix: str = ""
    workload_kind: str = ""

    @override
    def find(self, store: OutlineStore, failures: ForecastFailures) -> Iterator[Leader]:
        for name in store.names(self.kind):
            with failures.examining(f"{self.name} {name}"):
                if not name.endswith(self.name_suffix):
                    continue
                outline = store.get(self.kind, name)
                workloads = (f"{self.workload_kind}/{name.partition('/')[2]}",) if self.workload_kind else ()
                if outline is None or self.leader_of(outline) is not None:
                    yield Leader(system=self.name, kind=self.kind, name=name, workloads=workloads)

    @override
    def read(self, store: OutlineStore, leader: Leader) -> LeaderRecord | None:
        outline = store.get(self.kind, leader.name)
        return LeaderRecord(self.leader_of(outline) or "") if outline else None


def _mariadb_primary(database: Outline) -> str | None:
    if not database.spec.replication.enabled:
        return None
    if not database.status.HasField("currentPrimaryPodIndex"):
        return ""
    return f"pod {database.status.currentPrimaryPodIndex}"


def _replica_state(replica: Outline) -> str | None:
    if replica.spec.failedAt:
        return "failed"
    return "healthy" if replica.spec.healthyAt else None  # a replica that is being rebuilt is only rebuilt again


def _ceph_monitors(endpoints: Outline) -> str:
    monitors = as_mapping(endpoints.data).get("data", "").split(",")
    return ",".join(sorted(monitors))


_SYSTEMS = (
    CloudNativePG(),
    Patroni(),
    _ComparedSystem(SystemName.MARIADB, "MariaDB", _mariadb_primary, workload_kind="StatefulSet"),
    _ComparedSystem(
        SystemName.LONGHORN,
        "LonghornReplica",
        _replica_state,
        noun="replica state",
        risk="a stale replica can count as healthy, and serve old data",
    ),
    _ComparedSystem(
        SystemName.ROOK,
        "ConfigMap",
        _ceph_monitors,
        noun="list of monitors",
        risk="Ceph can lose its quorum",
        name_suffix="/rook-ceph-mon-endpoints",
    ),
    _ComparedSystem(
        SystemName.KUBEVIRT,
        "VirtualMachineInstance",
        lambda machine: str(machine.status.nodeName),
        noun="Node",
        risk="the virtual machine can be stopped, or run twice on one disk",
    ),
)
SYSTEMS: dict[SystemName, System] = {system.name: system for system in _SYSTEMS}


def find_leaders(snapshot: OutlineStore, failures: ForecastFailures | None = None) -> list[Leader]:
    failures = failures or ForecastFailures()
    leaders: list[Leader] = []
    for system in _SYSTEMS:
        with failures.examining(system.name):
            leaders += system.find(snapshot, failures)
    return sorted(leaders, key=lambda leader: leader.subject)


def read_record(store: OutlineStore | None, leader: Leader) -> LeaderRecord | None:
    return SYSTEMS[leader.system].read(store, leader) if store else None


def record_objects(leaders: Iterable[Leader]) -> list[tuple[str, str]]:
    """Return the kind and the name of each object that ``read_record`` needs."""
    return [(leader.kind, name) for leader in leaders for name in SYSTEMS[leader.system].record_names(leader)]

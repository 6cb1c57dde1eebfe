"""Patroni records its leader in annotations, on the Endpoints `SCOPE` or on the ConfigMap `SCOPE-leader`.

Each member times the lock from when it first sees it (dcs/kubernetes.py), so a restored lock is valid, and its holder
promotes itself. An election does not help: it ignores the members that have not started yet, and by default it compares
WAL positions without their timelines (ha.py).
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import override

from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.writes import patch_write
from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.leaders.system import FAILOVER_DELAY_S, LeaderRecord, PostgresSystem
from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.model.leaders import Leader, SystemName
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, as_mapping

FENCE_HOLDER = "orchestrator-fenced"
"""While a member that does not exist holds the lock, all members run as read-only replicas."""
RESOURCES = {"Endpoints": "endpoints", "ConfigMap": "configmaps"}
_FENCE_TTL_S = 10 * 365 * 86400
_STANDBY_KEYS = ("sync_standby", "quorum")
_ENDED_TIMELINE = re.compile(r"\[\s*([0-9]{1,9})\s*,")


def lock_name(kind: str, scope: str) -> str:
    return scope if kind == "Endpoints" else f"{scope}-leader"


class Patroni(PostgresSystem):
    name = SystemName.PATRONI

    @override
    def find(self, store: OutlineStore, failures: ForecastFailures) -> Iterator[Leader]:
        # After a move from Endpoints to ConfigMaps both exist, but only one lock is renewed.
        oldest_first = sorted(_find_scopes(store), key=lambda found: _renewed_at(store, *found[:2]))
        scopes = {scope: (kind, scope, labels) for kind, scope, labels in oldest_first}.values()
        pods_by_namespace = _patroni_pods(store, {scope.partition("/")[0] for _, scope, _ in scopes})
        for kind, scope, labels in scopes:
            with failures.examining(f"{self.name} {scope}"):
                pods = pods_by_namespace[scope.partition("/")[0]]
                members = {name: pod for name, pod in pods.items() if _is_member(pod, labels)}
                owners = [*pod.metadata.ownerReferences for pod in members.values()]
                workloads = sorted({f"{owner.kind}/{owner.name}" for owner in owners})
                instances = tuple(sorted(members))
                yield Leader(system=self.name, kind=kind, name=scope, instances=instances, workloads=tuple(workloads))

    @override
    def record_names(self, leader: Leader) -> tuple[str, ...]:
        return lock_name(leader.kind, leader.name), f"{leader.name}-config", f"{leader.name}-sync"

    @override
    def read(self, store: OutlineStore, leader: Leader) -> LeaderRecord | None:
        lock, config, sync = (_annotations(store, leader.kind, name) for name in self.record_names(leader))
        if lock is None or config is None:
            return None
        ended = _ENDED_TIMELINE.findall(config.get("history", ""))
        is_fenced = lock.get("leader") == FENCE_HOLDER
        settings = config.get("config", "").replace(" ", "")
        return LeaderRecord(
            leader="" if is_fenced else lock.get("leader", ""),
            timeline=max(map(int, ended), default=0) + 1,
            is_fenced=is_fenced,
            is_standby='"standby_cluster":{"' in settings,
            is_paused='"pause":true' in settings,
            synchronous=_synchronous_standbys(sync or {}),
            system_id=config.get("initialize", ""),
        )

    @override
    def keep(self, snapshot: OutlineStore, leader: Leader, record: LeaderRecord) -> Iterator[ProtectiveWrite]:
        return _hand_lock_over(WriteKind.KEEP_LEADER, snapshot, leader, {"leader": leader.actual}, record.synchronous)

    @override
    def delay_failover(self, leader: Leader) -> ProtectiveWrite:
        # The leader writes its usual TTL again when it renews the lock.
        lock = lock_name(leader.kind, leader.name)
        return _annotate(WriteKind.DELAY_FAILOVER, leader.kind, lock, {"ttl": str(FAILOVER_DELAY_S)})

    @override
    def fence(self, snapshot: OutlineStore, leader: Leader) -> Iterator[ProtectiveWrite]:
        lock = {"leader": FENCE_HOLDER, "ttl": str(_FENCE_TTL_S)}
        yield from _hand_lock_over(WriteKind.FENCE_DATABASE, snapshot, leader, lock, None)
        # The operator compares the positions that the members report, and must not see those of the snapshot.
        for instance in leader.instances:
            pod = f"{leader.namespace}/{instance}"
            yield _annotate(WriteKind.FENCE_DATABASE, "Pod", pod, {"status": '{"state":"unknown"}'})

    @override
    def compare_advice(self, leader: Leader, kubectl: KubectlCommand) -> tuple[str, str]:
        rule = "Choose the highest timeline; on that timeline, the highest xlog_location"
        columns = "custom-columns=POD:.metadata.name,POSITION:.metadata.annotations.status"
        pods = [f"pod/{instance}" for instance in leader.instances]
        return rule, kubectl.line("-n", leader.namespace, "get", *pods, "-o", columns)

    @override
    def promote_command(self, leader: Leader, instance: str, kubectl: KubectlCommand) -> str:
        lock = f"{RESOURCES[leader.kind]}/{lock_name(leader.kind, leader.short_name)}"
        return kubectl.line("-n", leader.namespace, "annotate", "--overwrite", lock, f"leader={instance}")


def _find_scopes(store: OutlineStore) -> Iterator[tuple[str, str, Mapping[str, str]]]:
    """Yield the kind, the scope and the labels of each database."""
    for kind in RESOURCES:
        names = store.names(kind)
        for name in names:
            scope = name.removesuffix("-config")
            if scope == name or lock_name(kind, scope) not in names:
                continue
            config = store.get(kind, name, f"{kind}Metadata")
            if config is None:
                yield kind, scope, {}
            elif "initialize" in as_mapping(config.metadata.annotations):
                yield kind, scope, as_mapping(config.metadata.labels)


def _renewed_at(store: OutlineStore, kind: str, scope: str) -> str:
    lock = _annotations(store, kind, lock_name(kind, scope)) or {}
    return lock.get("renewTime", "")


def _patroni_pods(store: OutlineStore, namespaces: Collection[str]) -> Mapping[str, Mapping[str, Outline]]:
    pods: dict[str, dict[str, Outline]] = defaultdict(dict)
    for full_name in store.names("Pod"):
        namespace, _, name = full_name.partition("/")
        pod = store.get("Pod", full_name, "PodMetadata") if namespace in namespaces else None
        if pod and _may_run_patroni(pod):
            pods[namespace][name] = pod
    return pods


def _may_run_patroni(pod: Outline) -> bool:
    """Poolers and backup Jobs share some of the labels. A member that is still starting has no status yet."""
    has_status = "status" in as_mapping(pod.metadata.annotations)
    return has_status or any(owner.kind == "StatefulSet" for owner in pod.metadata.ownerReferences)


def _is_member(pod: Outline, scope_labels: Mapping[str, str]) -> bool:
    """Patroni gives its objects the labels by which it selects its pods, but an operator may add others."""
    labels = as_mapping(pod.metadata.labels)
    required = set(scope_labels)
    if "status" in as_mapping(pod.metadata.annotations):
        required &= labels.keys()
    return bool(required) and all(labels.get(key) == scope_labels[key] for key in required)


def _hand_lock_over(
    write: WriteKind,
    snapshot: OutlineStore,
    leader: Leader,
    lock: Mapping[str, str | None],
    synchronous: Mapping[str, str] | None,
) -> Iterator[ProtectiveWrite]:
    name = lock_name(leader.kind, leader.name)
    patch: dict[str, object] = {"metadata": {"annotations": lock}}
    if leader.kind == "Endpoints" and lock["leader"] != leader.restored:  # it has the old leader's address
        patch["subsets"] = None
    yield patch_write(write, f"{leader.kind}Metadata", name, patch)
    # If the lock expires, the members that this object lists are trusted to have every commit.
    sync = f"{leader.name}-sync"
    if "leader" in (_annotations(snapshot, leader.kind, sync) or {}):
        standbys = {**dict.fromkeys(_STANDBY_KEYS), **(synchronous or {})}
        yield _annotate(write, leader.kind, sync, {"leader": lock["leader"], **standbys})


def _synchronous_standbys(sync: Mapping[str, str]) -> Mapping[str, str] | None:
    if not sync.get("leader"):
        return None
    return {key: sync[key] for key in _STANDBY_KEYS if key in sync}


def _annotations(store: OutlineStore, kind: str, name: str) -> Mapping[str, str] | None:
    outline = store.get(kind, name, f"{kind}Metadata")
    return as_mapping(outline.metadata.annotations) if outline else None


def _annotate(write: WriteKind, kind: str, name: str, annotations: Mapping[str, str | None]) -> ProtectiveWrite:
    return patch_write(write, f"{kind}Metadata", name, {"metadata": {"annotations": annotations}})

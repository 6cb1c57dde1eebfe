"""CloudNativePG records its primary in the Cluster's status, in a Lease, and in the labels that `-rw` selects.

A primary shuts down if the status or the Lease names another pod. It then runs pg_rewind against that pod, without
checking which of them is ahead (internal/management/controller/instance_startup.go).
"""

from collections.abc import Iterator
from typing import override

from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.writes import patch_write
from orchestrator.core.leaders.system import FAILOVER_DELAY_S, LeaderRecord, PostgresSystem
from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.model.leaders import Leader, SystemName
from orchestrator.core.text import shell_line
from orchestrator.frozen import canonical_text
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import CUSTOM, as_mapping

FENCE_ANNOTATION = "cnpg.io/fencedInstances"
ALL_INSTANCES = '["*"]'
_KIND = "PostgresCluster"
_NO_TARGET = "pending"
"""The operator's own marker for a failover without a candidate. While it is set, no former primary is rewound.

Before 1.30.1 the operator resets it to the stale primary, so the fence also has an annotation of its own.
"""
_OUR_FENCE = "orchestrator-fenced"
_POSITION_SCRIPT = (
    'cd "$PGDATA" && role=primary && if [ -e standby.signal ]; then role=replica; fi && '
    'echo "$POD_NAME $role timeline" $((0x$(ls pg_wal | grep -E "^[0-9A-F]{24}$" | tail -n 1 | cut -c 1-8))) '
    '$(pg_controldata | grep "Minimum recovery ending location")'
)
_RESTART_SCRIPT = (
    'f=$PGDATA/postmaster.pid; [ ! -s "$f" ] || grep -qs postgres "/proc/$(head -n 1 "$f")/comm" || '
    'mv "$f" "$f.stale"; kill 1'
)
"""After a reboot, the old PID may belong to a thread of the instance manager, which would wait 30 minutes for it."""


class CloudNativePG(PostgresSystem):
    name = SystemName.CLOUDNATIVE_PG
    recreates_pod_during_delay = False  # ErrWaitingOnFailOverDelay ends the reconciliation (cluster_controller.go)

    @override
    def find(self, store: OutlineStore, failures: ForecastFailures) -> Iterator[Leader]:
        for name in store.names(_KIND):
            with failures.examining(f"{self.name} {name}"):
                cluster = store.get(_KIND, name)
                instances = tuple(sorted(cluster.status.instanceNames)) if cluster else ()
                workload = f"Cluster/{name.partition('/')[2]}"
                yield Leader(system=self.name, kind=_KIND, name=name, instances=instances, workloads=(workload,))

    @override
    def read(self, store: OutlineStore, leader: Leader) -> LeaderRecord | None:
        cluster = store.get(_KIND, leader.name)
        if cluster is None:
            return None
        status = cluster.status
        annotations = as_mapping(cluster.metadata.annotations)
        is_ours = status.targetPrimary == _NO_TARGET or _OUR_FENCE in annotations
        is_fenced = is_ours and annotations.get(FENCE_ANNOTATION) == ALL_INSTANCES
        has_leader = status.currentPrimary == status.targetPrimary and not is_fenced
        plain = store.get(_KIND, leader.name, CUSTOM)
        replica = cluster.spec.replica
        own_name = replica.self or leader.short_name
        return LeaderRecord(
            leader=status.currentPrimary if has_leader else "",
            timeline=status.timelineID,
            is_fenced=is_fenced,
            failover_delay_s=cluster.spec.failoverDelay,
            is_standby=replica.enabled or replica.primary not in ("", own_name),
            system_id=status.systemID,
            identity={"UID": plain and plain.metadata.uid, "major version": status.pgDataImageInfo.majorVersion},
        )

    @override
    def keep(self, snapshot: OutlineStore, leader: Leader, record: LeaderRecord) -> Iterator[ProtectiveWrite]:
        status = {"currentPrimary": leader.actual, "targetPrimary": leader.actual, "timelineID": record.timeline}
        yield patch_write(WriteKind.KEEP_LEADER, _KIND, leader.name, {"status": status})
        if leader.name in snapshot.names("Lease"):  # older releases have none
            yield patch_write(WriteKind.KEEP_LEADER, "Lease", leader.name, {"spec": {"holderIdentity": leader.actual}})
        for instance in leader.instances:
            pod = f"{leader.namespace}/{instance}"
            role = "primary" if instance == leader.actual else "replica"
            labels = {"cnpg.io/instanceRole": role, "role": role}
            if pod in snapshot.names("Pod"):
                yield patch_write(WriteKind.KEEP_LEADER, "PodMetadata", pod, {"metadata": {"labels": labels}})

    @override
    def delay_failover(self, leader: Leader) -> ProtectiveWrite:
        patch = {"spec": {"failoverDelay": FAILOVER_DELAY_S}, "status": {"currentPrimaryFailingSinceTimestamp": None}}
        return patch_write(WriteKind.DELAY_FAILOVER, _KIND, leader.name, patch)

    @override
    def fence(self, snapshot: OutlineStore, leader: Leader) -> Iterator[ProtectiveWrite]:
        metadata = {"annotations": {FENCE_ANNOTATION: ALL_INSTANCES, _OUR_FENCE: "true"}}
        patch = {"metadata": metadata, "status": {"targetPrimary": _NO_TARGET}}
        yield patch_write(WriteKind.FENCE_DATABASE, _KIND, leader.name, patch)

    @override
    def compare_advice(self, leader: Leader) -> tuple[str, str]:
        rule = "Choose the highest timeline; on that timeline, the primary, or else the highest location"
        return rule, _in_each_instance(leader, _POSITION_SCRIPT, on_failure="true")  # an instance may be lost

    @override
    def promote_command(self, leader: Leader, instance: str) -> str:
        status = canonical_text({"status": {"currentPrimary": instance, "targetPrimary": instance}})
        others = canonical_text([name for name in leader.instances if name != instance])
        wait = ("kubectl", "-n", leader.namespace, "wait", f"pod/{instance}", "--for=condition=Ready", "--timeout=10m")
        # A replica that started before the primary could be elected in its place.
        commands = (
            _on_cluster(leader, "patch", "--subresource=status", "--type=merge", "-p", status),
            _restart_command(leader),
            _on_cluster(leader, "annotate", "--overwrite", f"{FENCE_ANNOTATION}={others}"),
            shell_line(wait),
            _on_cluster(leader, "annotate", f"{FENCE_ANNOTATION}-", f"{_OUR_FENCE}-"),
        )
        return " && ".join(commands)


def reset_delay_command(leader: Leader) -> str:
    patch = canonical_text({"spec": {"failoverDelay": leader.old_failover_delay_s}})
    return _on_cluster(leader, "patch", "--type=merge", "-p", patch)


def _restart_command(leader: Leader) -> str:
    """Restart every instance, and fail if one may still be running: it could return as a second primary.

    An instance checks its role only when its container starts. A deleted pod would not be recreated.
    """
    kubectl = shell_line(("kubectl", "-n", leader.namespace))
    state = """'jsonpath={.status.containerStatuses[?(@.name=="postgres")].state.running}'"""
    is_stopped = f'running=$({kubectl} get pod "$pod" --ignore-not-found -o {state}) && [ -z "$running" ]'
    advice = f"The database is still fenced: repeat this. If the Node is powered off, first run: {kubectl} delete pod"
    stop = f'{{ {shell_line(("echo", advice))} "$pod" --force; exit 1; }}'
    loop = _in_each_instance(leader, _RESTART_SCRIPT, on_failure=f"{{ {is_stopped}; }} || {stop}")
    return f"({loop})"


def _in_each_instance(leader: Leader, script: str, *, on_failure: str) -> str:
    kubectl = shell_line(("kubectl", "-n", leader.namespace, "exec", "-c", "postgres"))
    command = shell_line(("sh", "-c", script))
    return f'for pod in {shell_line(leader.instances)}; do {kubectl} "$pod" -- {command} || {on_failure}; done'


def _on_cluster(leader: Leader, verb: str, *arguments: str) -> str:
    cluster = f"clusters.postgresql.cnpg.io/{leader.short_name}"
    return shell_line(("kubectl", "-n", leader.namespace, verb, cluster, *arguments))

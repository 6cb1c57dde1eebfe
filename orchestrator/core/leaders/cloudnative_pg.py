"""CloudNativePG records its primary in the Cluster's status, in a Lease, and in the labels that `-rw` selects.

A primary shuts down if the status or the Lease names another pod. It then runs pg_rewind against that pod, without
checking which of them is ahead (internal/management/controller/instance_startup.go).
"""

import re
from collections.abc import Iterator
from typing import override

from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.writes import patch_write
from orchestrator.core.inventory.kubectl import KubectlCommand, patch_text
from orchestrator.core.leaders.system import FAILOVER_DELAY_S, LeaderRecord, PostgresSystem
from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.model.leaders import Leader, SystemName
from orchestrator.core.text import quote_readably, shell_line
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
_POD_NAME = re.compile(r"[a-z0-9][a-z0-9.-]*")
_POSITION_SCRIPT = (
    'cd "$PGDATA" && role=primary && if [ -e standby.signal ]; then role=replica; fi && '
    'echo "$POD_NAME $role timeline" $((0x$(ls pg_wal | grep -E "^[0-9A-F]{24}$" | tail -n 1 | cut -c 1-8))) '
    '$(pg_controldata | grep "Minimum recovery ending location")'
)
_RESTART_SCRIPT = (
    'f=$PGDATA/postmaster.pid; if [ -s "$f" ]; then grep -qs postgres "/proc/$(head -n 1 "$f")/comm" || '
    'mv "$f" "$f.stale"; fi; kill 1'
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
    def compare_advice(self, leader: Leader, kubectl: KubectlCommand) -> tuple[str, str]:
        rule = "Choose the highest timeline; on that timeline, the primary, or else the highest location"
        loop = _in_each_instance(leader, _POSITION_SCRIPT, kubectl, on_failure="true")  # an instance may be lost
        return rule, kubectl.script(loop)

    @override
    def promote_command(self, leader: Leader, instance: str, kubectl: KubectlCommand) -> str:
        status = patch_text({"status": {"currentPrimary": instance, "targetPrimary": instance}})
        others = canonical_text([name for name in leader.instances if name != instance])
        # A replica that started before the primary could be elected in its place.
        calls = (
            _on_cluster(leader, kubectl, "patch", "--subresource=status", "--type=merge", "-p", status),
            _restart_command(leader, kubectl),
            _on_cluster(leader, kubectl, "annotate", "--overwrite", f"{FENCE_ANNOTATION}={others}"),
            kubectl.call("-n", leader.namespace, "wait", f"pod/{instance}", "--for=condition=Ready", "--timeout=10m"),
            _on_cluster(leader, kubectl, "annotate", f"{FENCE_ANNOTATION}-", f"{_OUR_FENCE}-"),
        )
        return kubectl.script(" && ".join(calls))


def reset_delay_command(leader: Leader, kubectl: KubectlCommand) -> str:
    patch = patch_text({"spec": {"failoverDelay": leader.old_failover_delay_s}})
    return kubectl.script(_on_cluster(leader, kubectl, "patch", "--type=merge", "-p", patch))


def _restart_command(leader: Leader, kubectl: KubectlCommand) -> str:
    """Restart every instance, and fail if one may still be running: it could return as a second primary.

    An instance checks its role only when its container starts. A deleted pod would not be recreated.
    """
    state = 'jsonpath={.status.containerStatuses[?(@.name=="postgres")].state.running}'
    query = kubectl.call("-n", leader.namespace, "get", "--ignore-not-found", "-o", state)
    is_stopped = f'running=$({query} "$pod") && [ -z "$running" ]'
    # The loop runs on a master, but the operator pastes its advice on the laptop.
    before, _, after = kubectl.line("-n", leader.namespace, "delete", "--force", "pod/NAME").rpartition("pod/NAME")
    advice = f"The database is still fenced: repeat this. If the Node is powered off, first run: {before}"
    stop = f'{{ echo {quote_readably(advice)}"$pod"{quote_readably(after)}; exit 1; }}'
    loop = _in_each_instance(leader, _RESTART_SCRIPT, kubectl, on_failure=f"{{ {is_stopped}; }} || {stop}")
    return f"({loop})"


def _in_each_instance(leader: Leader, script: str, kubectl: KubectlCommand, *, on_failure: str) -> str:
    # The status may hold any text. What is no pod's name has no pod, and must not get into the advice's command.
    pods = [f"pod/{name}" for name in leader.instances if _POD_NAME.fullmatch(name)]
    call = kubectl.call("-n", leader.namespace, "exec", "-c", "postgres")
    command = shell_line(("sh", "-c", script))
    return f'for pod in {shell_line(pods)}; do {call} "$pod" -- {command} || {on_failure}; done'


def _on_cluster(leader: Leader, kubectl: KubectlCommand, verb: str, *arguments: str) -> str:
    cluster = f"clusters.postgresql.cnpg.io/{leader.short_name}"
    return kubectl.call("-n", leader.namespace, verb, cluster, *arguments)

"""Keep the Nodes that joined and the pods that moved after the plan: see `core.applications.later_placement`."""

import asyncio
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from orchestrator.app.runs.later_writes import empty_store, push_run_file, restored_member, write_values
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import read_live_values
from orchestrator.core.applications.later_placement import (
    absent_nodes,
    later_departures,
    later_keys,
    later_nodes,
    later_pods,
    lost_ranges,
    unkept_objects,
)
from orchestrator.core.hosts.replaced_pods import MAX_PODS, newest_record
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import join_names, pluralize
from orchestrator.engine.pod_steps import read_stop_records
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.registry import parse_key

_DONE_FILE = "later-written"
"""Has the line `yes`, and then a line for each object."""
_RECORDS = ("replaced", "nodes", "csi-nodes", "node-names")


class LaterPlacement(NamedTuple):
    """``doubt`` says why a Node or pod may not have been kept."""

    absent_nodes: Collection[str] = ()
    departed_nodes: Sequence[str] = ()
    written: Sequence[str] = ()
    doubt: str | None = None


async def keep_later_placement(cluster: Cluster, plan: Plan, attempt: str, late: Collection[str]) -> LaterPlacement:
    """Write what the copy lacks. Raises ResponseError if that is unknown."""
    if plan.parking is None or plan.parking.nodes_since is None or plan.cost is None:
        return LaterPlacement()
    remotes = {host: cluster.remotes[host] for host in plan.masters if host not in late}
    reads = (read_stop_records(plan, remotes, cluster.deadline, name) for name in _RECORDS)
    pods, nodes, csi_nodes, names = map(newest_record, await asyncio.gather(*reads))
    if nodes is None or csi_nodes is None or names is None:
        raise ResponseError("no master has recorded them")
    pairs = (*nodes.kvs, *csi_nodes.kvs, *(pods.kvs if pods else ()))
    empty = await empty_store(cluster, plan)
    recorded = empty.with_changes({pair.key: pair.value for pair in pairs})
    absent = absent_nodes(plan, {parse_key(empty.prefix, pair.key).name for pair in names.kvs})
    silent = {host.name for host in (*cluster.silent_workers, *cluster.inventory.passed_over)}
    departed = later_departures(plan, absent, silent)
    keys = later_keys(plan, recorded, departed, absent)
    # Once the controllers have run, etcd no longer shows what an earlier attempt has written.
    marks = await read_stop_records(plan, remotes, cluster.deadline, _DONE_FILE) if keys else []
    written = max(marks, default=b"").decode(errors="replace").splitlines()[1:]
    if keys and not any(marks):
        member = await restored_member(cluster, next(iter(remotes)))
        restored = empty.with_changes(await read_live_values(cluster, member, keys))
        pod_values = later_pods(plan, restored, recorded, cluster.clock.time())
        node_values = later_nodes(plan, restored, recorded, departed, absent)
        if count := len(pod_values) + len(node_values):
            cluster.reporter.note(f"writing {pluralize(count, 'change')} of Nodes and pods that the copy lacks")
        has_pods = await write_values(cluster, plan, attempt, member, pod_values)
        # An agent starts the controllers together with etcd, and they can take a Node at any time.
        has_nodes = await write_values(cluster, plan, attempt, member, node_values, is_guarded=False)
        if has_nodes:
            written += _describe(empty.prefix, node_values)
        if has_pods:
            written += _describe(empty.prefix, pod_values)
        if not (has_pods and has_nodes):
            return LaterPlacement(absent, departed, written, "not all could be written before the controllers started")
        mark = "\n".join(["yes", *written]).encode()
        await asyncio.gather(*(push_run_file(cluster, plan, attempt, host, _DONE_FILE, mark) for host in remotes))
        if unkept := unkept_objects(restored, recorded, node_values):
            doubt = f"{join_names(unkept)} could not be kept: damaged, or the encryption key is missing"
            return LaterPlacement(absent, departed, written, doubt)
        if lost := lost_ranges(restored, recorded, node_values):
            advice = "reboot it if its pods use the new one"
            return LaterPlacement(absent, departed, written, f"{join_names(lost)} has its old pod CIDR again; {advice}")
    deferred = set(plan.placement.deferred_nodes if plan.placement else ())
    if missed := sorted(deferred.difference(absent, recorded.names("Node"))):
        return LaterPlacement(absent, departed, written, f"{join_names(missed)} could not be kept")
    if pods is None or len(pods.kvs) >= MAX_PODS:  # a few hundred large pods exceed the limit of a response
        return LaterPlacement(absent, departed, written, "not all pods that were created after the plan are recorded")
    return LaterPlacement(absent, departed, written)


def _describe(prefix: bytes, keys: Iterable[bytes]) -> list[str]:
    objects = [parse_key(prefix, key) for key in keys]
    return [f"{one.resource} {one.full_name}" for one in objects]

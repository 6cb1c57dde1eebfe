"""Read the live objects for a forecast: from a member that responds, or else from a master's disk."""

import asyncio
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from itertools import batched, chain, islice

from orchestrator.app.restore.checks import CheckedRestore
from orchestrator.app.restore.cost import DetailedCost
from orchestrator.app.runs.live_objects import SMALL_DATABASE_BYTES, read_from_disks
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import read_live_values
from orchestrator.app.session.terminal import unless_interrupted
from orchestrator.core import timeouts
from orchestrator.core.applications.dead_webhooks import unserved_webhooks
from orchestrator.core.applications.earlier_restore import may_be_restored, pods_to_verify
from orchestrator.core.applications.job_roles import job_roles
from orchestrator.core.applications.parking import unseen_replacements
from orchestrator.core.applications.reverted_work import HELM_RECORD, writable_namespaces
from orchestrator.core.applications.scope import Purpose
from orchestrator.core.applications.successors import possible_successors
from orchestrator.core.cost.live_keys import VALUES_PER_PAGE
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.leaders.table import find_leaders
from orchestrator.core.model.cost import ChangeKind
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import CONFIGURATION_KINDS
from orchestrator.kubernetes.registry import parse_key

_MAX_RESIZE_CANDIDATES = 256
"""The number of changed pods that are read only to find a resize. They take about 2 MB."""
_MAX_WRITABLE_VALUES = 256
"""The number of changed objects that are read only to see whether a Job could have made the change."""
_OPTIONAL_READ_S = 10
_CONCURRENT_PAGES = 4
_NUMBERED = re.compile(r".*-\d+")
_SCHEDULED = re.compile(r".*-(\d{8}|\d{10})-[a-z0-9]{5}")


async def read_live(
    cluster: Cluster,
    checked: CheckedRestore,
    masters: Mapping[str, HostFacts],
    costing: DetailedCost,
    host_pods: Mapping[str, Sequence[HostPod]],
    began_s: float,
) -> tuple[OutlineStore, str | None]:
    """Return the live objects, and why they may lack the last writes, unless they have all. Raises ResponseError.

    The time limit counts from ``began_s``, when the comparison with the live keys began.
    """
    source = checked.source
    scan = checked.scan
    pods = list(chain(*host_pods.values()))
    if member := masters.get(costing.cost.compared_with):
        live = await _read_changes(cluster, member, checked, costing, pods)
        # A member without any Namespace has started empty, and knows nothing of the applications.
        if live.names("Namespace") or not scan.outlines.names("Namespace"):
            return live, None if member.member.has_quorum else f"{member.host} has no quorum, and may lack them"
    if source.has_last_writes:
        return scan.outlines, "the salvaged data may lack them"
    if source.salvage_losses:
        raise ResponseError("no master has later data")
    replay = source.replay
    if replay and replay.ends_in_live_wal and replay.revision == replay.end_revision:
        return scan.outlines, replay.end_note or None
    live, host = await _read_disk(cluster, checked, masters.values(), pods, began_s)
    return live, f"the database on {host} may lack them"


async def _read_disk(
    cluster: Cluster, checked: CheckedRestore, masters: Collection[HostFacts], pods: Sequence[HostPod], began_s: float
) -> tuple[OutlineStore, str]:
    scan = checked.scan
    request = checked.prepared.request
    if not (has_work_or_data(scan.outlines) or any(map(_has_work_or_data_on_host, pods))):
        return await read_from_disks(cluster, masters, scan.facts, timeouts.ADVICE_S, only_if_small=True)
    if Purpose.ROLLBACK in request.purpose:  # the hosts show the most, so leave time for the copy itself
        return await read_from_disks(cluster, masters, scan.facts, timeouts.OPTIONAL_COPY_S / 2)
    # A member that hangs may have used up the time. A small file is still worth a try.
    left_s = max(timeouts.LIVE_OBJECTS_S - (cluster.clock.monotonic() - began_s), timeouts.ADVICE_S)
    if request.will_prompt and any(facts.volume.database_bytes > SMALL_DATABASE_BYTES for facts in masters):
        cluster.reporter.note("Ctrl-C skips the reading of the live objects; the plan then holds back what is unknown")
    reading = read_from_disks(cluster, masters, scan.facts, left_s)
    found = await unless_interrupted(reading, cluster.stop, will_prompt=request.will_prompt)
    if found is None:
        raise ResponseError("you have interrupted the download of etcd's database")
    return found


def has_work_or_data(snapshot: OutlineStore) -> bool:
    """Return whether the snapshot has anything that the live objects could protect."""
    return any(map(snapshot.names, ("PersistentVolume", "Job", "CronJob"))) or bool(find_leaders(snapshot))


def _has_work_or_data_on_host(pod: HostPod) -> bool:
    return bool(pod.volumes or _SCHEDULED.fullmatch(pod.name))


async def _read_changes(
    cluster: Cluster, member: HostFacts, checked: CheckedRestore, costing: DetailedCost, host_pods: Sequence[HostPod]
) -> OutlineStore:
    if costing.outlined_changes is None:
        raise ResponseError(f"{member.host} has too many newer objects")
    snapshot = checked.scan.outlines
    values: dict[bytes, bytes | None] = {}
    wanted = []
    other_pods = {}
    # Endpoints are read only to see whether a webhook that is dead in the snapshot has come to life.
    webhook_endpoints = {snapshot.etcd_key("Endpoints", service) for service in unserved_webhooks(snapshot).values()}
    for key, change in costing.outlined_changes.items():
        if change is ChangeKind.DELETED:
            values[key] = None
        elif key in webhook_endpoints or _is_worth_reading(snapshot.prefix, key, change):
            wanted.append(key)
        elif (place := parse_key(snapshot.prefix, key)).resource == "pods":
            other_pods[place.full_name] = key
        elif place.resource in CONFIGURATION_KINDS and change is ChangeKind.CREATED:
            values[key] = b""  # only its name matters
    created = other_pods.keys() - snapshot.names("Pod")
    names = set(unseen_replacements(snapshot, created, host_pods))
    if is_after_restore(checked, costing):
        names.update(pods_to_verify(snapshot, other_pods, host_pods))
    wanted += [other_pods[name] for name in sorted(names)]
    try:
        values |= await read_live_values(cluster, member, wanted, costing.cost.live_revision)
    except ResponseError as error:
        raise ResponseError(f"the objects on {member.host} cannot be read: {error}") from error
    candidates = [other_pods[name] for name in sorted(other_pods.keys() - created - names)[:_MAX_RESIZE_CANDIDATES]]
    for key, change in costing.writable_changes.items():  # an unread object counts as changed
        values[key] = None if change is ChangeKind.DELETED else b""
    candidates += _rewritten_by_jobs(snapshot, costing)[:_MAX_WRITABLE_VALUES]
    values |= await _read_optional(cluster, member, candidates, costing.cost.live_revision)
    return snapshot.with_changes(values)


async def _read_optional(
    cluster: Cluster, member: HostFacts, keys: Sequence[bytes], revision: int
) -> dict[bytes, bytes | None]:
    """Return the values that arrive in time. The plan reports the pods that are missing."""
    if len(keys) > VALUES_PER_PAGE:
        cluster.reporter.note(f"reading {len(keys):,} more changed objects from {member.host}")
    values: dict[bytes, bytes | None] = {}
    pages = batched(keys, VALUES_PER_PAGE, strict=False)

    async def read(own_pages: Iterable[Sequence[bytes]]) -> None:
        with suppress(ResponseError):
            for page in own_pages:
                values.update(await read_live_values(cluster, member, page, revision))

    with suppress(TimeoutError):
        async with asyncio.timeout(_OPTIONAL_READ_S):
            await read(islice(pages, 1))  # it matters most, so it does not share a slow link with other pages
            await asyncio.gather(*(read(pages) for _ in range(_CONCURRENT_PAGES)))
    return values


def _rewritten_by_jobs(snapshot: OutlineStore, costing: DetailedCost) -> list[bytes]:
    """Return the keys without an outline that a Job could have updated. Their values show if only the status has."""
    keys = [key for key, change in costing.writable_changes.items() if change is ChangeKind.CHANGED]
    if not keys:
        return []
    namespaces_of = cache(partial(writable_namespaces, job_roles(snapshot)))
    places = {key: parse_key(snapshot.prefix, key) for key in keys}
    return [key for key, place in places.items() if namespaces_of(place.resource) & {None, place.namespace}]


def _is_worth_reading(prefix: bytes, etcd_key: bytes, change: ChangeKind) -> bool:
    key = parse_key(prefix, etcd_key)
    # Pods are most of the data, and the hosts report them. But a StatefulSet's new pod has the old pod's name, so only
    # the object shows that it was replaced.
    if key.resource == "pods":
        return change is ChangeKind.CHANGED and bool(_NUMBERED.fullmatch(key.name))
    if key.resource in CONFIGURATION_KINDS:  # Helm's records are large, and no pod uses them
        return change is ChangeKind.CHANGED and not key.name.startswith(HELM_RECORD)
    if key.resource == "replicasets":  # only its owner matters
        return change is ChangeKind.CREATED
    return key.resource != "endpoints"


async def read_successors(
    cluster: Cluster, member: HostFacts, costing: DetailedCost, snapshot: OutlineStore, live: OutlineStore
) -> tuple[OutlineStore, int]:
    """Return ``live`` with as many of them as the time allows, and the number of the others, which restart."""
    pods = defaultdict(list)
    start = snapshot.etcd_key("Pod", "")
    changes = costing.outlined_changes or {}
    for key, change in changes.items():
        if key.startswith(start):
            pods[change].append(key.removeprefix(start).decode(errors="replace"))
    names = possible_successors(snapshot, pods[ChangeKind.CREATED], pods[ChangeKind.DELETED], pods[ChangeKind.CHANGED])
    keys = [snapshot.etcd_key("Pod", name) for name in names if live.shares(snapshot, "Pod", name)]
    values = await _read_optional(cluster, member, keys, costing.cost.live_revision)
    unread_count = sum(changes.get(key) is ChangeKind.CREATED for key in keys if key not in values)
    return live.with_changes(values), unread_count


def open_restore(checked: CheckedRestore) -> str | None:
    if checked.predecessor and checked.predecessor.may_have_replaced_data:
        return checked.predecessor.run
    return None


def is_after_restore(checked: CheckedRestore, costing: DetailedCost) -> bool:
    return bool(open_restore(checked)) or may_be_restored(checked.masters.values(), checked.scan.facts, costing.cost)

"""Refuse a restore that cannot see a database's primary only because sudo would log the masters' encryption keys.

With KMS or a lost key, nothing can show the record, and the plan only warns. Here, one option shows it.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence

from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.leaders.evidence import instance_stem
from orchestrator.core.leaders.protection import is_endangered
from orchestrator.core.leaders.table import record_objects
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.leaders import Leader, SystemName
from orchestrator.core.text import join_names
from orchestrator.kubernetes.fields import encryption_key_name
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import as_mapping


def check_hidden_leaders(
    leaders: Iterable[Leader], snapshot: OutlineStore, live: OutlineStore | None, pods: Sequence[HostPod], reason: str
) -> Iterator[Finding]:
    """Call this only if the keys were withheld, for this ``reason``. ``pods`` are those on the hosts."""
    stores = [snapshot, live] if live else [snapshot]
    subjects = []
    for leader in leaders:
        is_only_warned = leader.is_database and leader.is_at_risk and not is_endangered(leader)
        is_hidden = is_only_warned and any(_needs_masters_key(store, leader) for store in stores)
        if is_hidden and len(_likely_instances(leader, snapshot, pods)) > 1:
            subjects.append(leader.subject)
    if subjects:
        what = f"a failover of {join_names(subjects)} cannot be ruled out, because the record is encrypted at rest"
        remedy = f"{reason}; --override leader-changed accepts that an old primary may lead, and lose committed writes"
        yield block(Check.LEADER_CHANGED, "", what, remedy, can_override=True)


def _needs_masters_key(store: OutlineStore, leader: Leader) -> bool:
    encryptions = [encryption_key_name(store.value(*place)) for place in record_objects([leader])]
    providers = {provider for provider, _ in filter(None, encryptions)}
    return bool(providers) and "kms" not in providers


def _likely_instances(leader: Leader, snapshot: OutlineStore, pods: Sequence[HostPod]) -> Collection[str]:
    """Go by the pods' names, which are never encrypted. The list of instances is part of the hidden record."""
    prefix = f"{leader.namespace}/"
    stored = {name.removeprefix(prefix) for name in snapshot.names("Pod") if name.startswith(prefix)}
    is_patroni = leader.system is SystemName.PATRONI
    if is_patroni:  # any objects with the right names look like its record
        stored = {name for name in stored if _may_be_patroni(snapshot, prefix + name)}
        if not stored:
            return ()
    running = {pod.name for pod in pods if pod.namespace == leader.namespace}
    namesakes = {name for name in stored | running if instance_stem(name) == leader.short_name}
    instances = namesakes.union(leader.instances)
    if is_patroni and not instances:  # some operators do not name the pods after the scope
        return stored
    return instances


def _may_be_patroni(snapshot: OutlineStore, name: str) -> bool:
    if snapshot.is_locked("Pod", name):
        return instance_stem(name) != name
    pod = snapshot.get("Pod", name, "PodMetadata")
    return pod is not None and "status" in as_mapping(pod.metadata.annotations)

"""Collect evidence of what a restored cluster contains, which supplements the verification in the report.

The inputs are each member's output of `templates/host/observe/contents.sh` and the list of live keys. Only keys and
revisions are read, never the contents of objects. A lease counts as renewed since the restore only if its revision is
newer than the snapshot's.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from enum import StrEnum

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.etcdctl import etcdctl_command
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import NameBudget, client_values, parse_http, peer_values
from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.model.call import Script
from orchestrator.core.model.cost import MASTER_LEASES, NODES, ResourceCount
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.plan import MasterFacts
from orchestrator.core.model.restored_state import RestoredState, VerifiedHash
from orchestrator.core.timeouts import INSPECT_MEMBER_S
from orchestrator.etcd.ids import ClusterIds
from orchestrator.etcd.members import (
    HashKv,
    ResponseError,
    Status,
    parse_alarms,
    parse_hash_kv,
    parse_range,
    parse_status,
)
from orchestrator.frozen import Frozen, HashNumber
from orchestrator.kubernetes.registry import parse_key

_LEASES = "leases"
_NODE_LEASES = "kube-node-lease"
_ROW_BYTES = 600  # the estimated memory for one recorded name, apart from its text
_ALARM = re.compile(r"alarm:(\w+)")


class MemberEvidence(Frozen):
    """What one member reports after the restore. Numbers that it did not report are null.

    Attributes:
        member: The member's name.
        id: The member id that the member reports.
        id_predicted: The member id that the plan predicted.
        version: The version of etcd.
        hash_kv: The HashKV at the restored revision. If the latest query returned no comparable hash, this is the hash
            with which the restore was verified.
        keys_then: The number of keys at the restored revision.
        keys_now: The number of keys at the member's newest revision.
    """

    host: str
    member: str
    id: str = ""
    id_predicted: str = ""
    version: str = ""
    revision: int | None = None
    compacted_revision: int | None = None
    hash_kv: HashNumber | None = None
    keys_then: int | None = None
    keys_now: int | None = None
    alarms: tuple[str, ...] = ()


class ResourceEvidence(Frozen):
    """The object counts of one resource.

    Attributes:
        before: The count before the restore, or null if no member responded when the plan was made.
        snapshot: The count in the snapshot.
        now: The count after the restore.
    """

    resource: str
    before: int | None
    snapshot: int
    now: int

    @property
    def is_steady(self) -> bool:
        """Whether all known counts are equal."""
        return self.before in (None, self.snapshot) and self.now == self.snapshot


class StaleKind(StrEnum):
    """The kinds of object that can be stale after a restore."""

    NODE = "node"
    API_SERVER = "API server"


class StaleObject(Frozen):
    """A node or an API server that was restored from the snapshot and has not renewed its lease since the restore.

    Attributes:
        host: The host on which to run ``command``. If it is empty, the command is for the laptop.
        command: The shell command that removes the stale object.
    """

    kind: StaleKind
    name: str
    host: str
    command: str


class Evidence(Frozen):
    """What the cluster contains after a restore.

    Attributes:
        revision: The revision of every member right after the restore.
        snapshot_keys: The number of live keys in the snapshot file.
        stale: The nodes and API servers that have not renewed their lease since the restore.
        missing: Descriptions of what could not be read.
    """

    revision: int
    snapshot_keys: int
    members: tuple[MemberEvidence, ...] = ()
    resources: tuple[ResourceEvidence, ...] = ()
    stale: tuple[StaleObject, ...] = ()
    missing: tuple[str, ...] = ()


def contents_query(etcd: EtcdConfig, revision: int) -> Script:
    """Return the query for a member's hash and key count, at its newest revision and at the restored ``revision``."""
    values = peer_values(etcd) | client_values(etcd) | {"revision": str(revision)}
    return Script(file="observe/contents.sh", values=values, timeout_s=INSPECT_MEMBER_S)


def read_member_evidence(
    master: MasterFacts, output: str, restored: RestoredState, ids: ClusterIds, verified_hash: VerifiedHash | None
) -> MemberEvidence:
    """Parse one member's output of `observe/contents.sh`.

    ``ids`` are the ids that the plan predicts. ``verified_hash`` is None in a resumed run if an earlier process has
    already verified the restore.
    """
    facts = {name: parse_http(text).body for name, text in parse_facts(output).items()}
    status = _status_or_none(facts.get("status", ""))
    restored_hash = _hash_or_none(facts.get("hashkv", ""))
    current_hash = _hash_or_none(facts.get("hashkv_now", ""))
    reported = restored_hash or current_hash
    newest = reported or status
    revision = newest.revision if newest else None
    compacted_revision = reported.compacted_revision if reported else None
    hash_kv = None
    if verified_hash and master.host in verified_hash.members:
        hash_kv = verified_hash.members[master.host].hash_kv
    # Hashes are comparable only if both stores were compacted at the same revision.
    if restored_hash and restored_hash.compacted_revision == restored.compacted_revision:
        hash_kv = restored_hash.hash_kv
    return MemberEvidence(
        host=master.host,
        member=master.member,
        id=status.member_id if status else "",
        id_predicted=ids.members.get(master.member, ""),
        version=status.version if status else "",
        revision=revision,
        compacted_revision=compacted_revision,
        hash_kv=hash_kv,
        keys_then=_count_or_none(facts.get("keys_then", "")),
        keys_now=_count_or_none(facts.get("keys_now", "")),
        alarms=_alarms(status, facts.get("alarm_list", "")),
    )


def _alarms(status: Status | None, alarm_list: str) -> tuple[str, ...]:
    with suppress(ResponseError):
        return parse_alarms(alarm_list)
    return tuple(_ALARM.findall(" ".join(status.errors))) if status else ()


def _status_or_none(body: str) -> Status | None:
    with suppress(ResponseError):
        return parse_status(body)
    return None


def _hash_or_none(body: str) -> HashKv | None:
    with suppress(ResponseError):
        return parse_hash_kv(body)
    return None


def _count_or_none(body: str) -> int | None:
    with suppress(ResponseError):
        return parse_range(body).count
    return None


@dataclass(slots=True)
class KeyStatistics:
    """Counts the live keys by resource, and records the revision of each node's and each API server's lease.

    Attributes:
        prefix: The etcd key prefix of the Kubernetes objects.
        snapshot_revision: The revision right after the restore. A lease with a newer revision has been renewed.
    """

    prefix: str
    snapshot_revision: int
    _counts: Counter[str] = field(default_factory=Counter)
    _nodes: list[str] = field(default_factory=list)
    _node_leases: dict[str, int] = field(default_factory=dict)
    _api_servers: dict[str, int] = field(default_factory=dict)
    _names: NameBudget = field(default_factory=NameBudget)

    def add(self, key: bytes, mod_revision: int) -> None:
        """Count a live key. Raises ``ResponseError`` if the recorded names take too much memory."""
        object_key = parse_key(self.prefix.encode(), key)
        is_lease = object_key.resource == _LEASES and object_key.namespace == _NODE_LEASES
        is_name_recorded = is_lease or object_key.resource in (NODES, MASTER_LEASES)
        if is_name_recorded or object_key.resource not in self._counts:
            self._names.charge(object_key.resource + object_key.name, _ROW_BYTES)
        self._counts[object_key.resource] += 1
        if object_key.resource == NODES:
            self._nodes.append(object_key.name)
        elif object_key.resource == MASTER_LEASES:
            self._api_servers[object_key.name] = mod_revision
        elif is_lease:
            self._node_leases[object_key.name] = mod_revision

    def resource_counts(self, planned: tuple[ResourceCount, ...]) -> tuple[ResourceEvidence, ...]:
        """Return each resource's object counts before the restore, in the snapshot and after the restore.

        ``planned`` holds the counts that were taken when the plan was made.
        """
        before = {row.resource: row for row in planned}
        compared = any(row.live is not None for row in planned)
        rows = []
        for name in sorted(before.keys() | self._counts.keys()):
            row = before.get(name, ResourceCount(resource=name, snapshot=0, live=0 if compared else None))
            rows.append(ResourceEvidence(resource=name, before=row.live, snapshot=row.snapshot, now=self._counts[name]))
        return tuple(rows)

    def stale_objects(
        self, master: HostFacts, kubectl: KubectlCommand, reached: Collection[str] = ()
    ) -> tuple[StaleObject, ...]:
        """Return the nodes and API servers that have not renewed their lease since the restore.

        The etcdctl commands are for ``master``. If the cluster has no node leases, as before Kubernetes 1.14,
        no node is reported. Neither are those in ``reached``, whose machines are known to exist.
        """
        return (*self._stale_nodes(kubectl, reached), *self._stale_api_servers(master))

    def _stale_nodes(self, kubectl: KubectlCommand, reached: Collection[str]) -> Iterator[StaleObject]:
        if not self._node_leases:
            return
        for name in sorted(self._nodes):
            if name not in reached and self._node_leases.get(name, 0) <= self.snapshot_revision:
                command = kubectl.line("delete", f"node/{name}")
                yield StaleObject(kind=StaleKind.NODE, name=name, host="", command=command)

    def _stale_api_servers(self, master: HostFacts) -> Iterator[StaleObject]:
        for name, revision in sorted(self._api_servers.items()):
            if revision <= self.snapshot_revision:
                command = etcdctl_command(master, "del", f"{self.prefix}{MASTER_LEASES}/{name}")
                yield StaleObject(kind=StaleKind.API_SERVER, name=name, host=master.host, command=command)

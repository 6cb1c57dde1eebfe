"""The `init` command: discover a cluster through one of its masters, and draft its inventory."""

import asyncio
import posixpath
import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from orchestrator.adapters.config.drafts import load_draft
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.init.ssh_aliases import with_ssh_aliases
from orchestrator.app.session.cluster import Cluster, open_cluster
from orchestrator.app.session.download import database_query, downloaded
from orchestrator.app.session.live_nodes import read_live_nodes
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.session import Session
from orchestrator.app.session.terminal import ask
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.backups.catalog import cluster_of_backup
from orchestrator.core.hosts.bare import stray_data_query
from orchestrator.core.hosts.discovery import (
    DiscoveredHosts,
    Members,
    awaits_first_quorum,
    discover_hosts,
    known_members,
    members_with_stored,
    moved_master_notes,
    recorded_members,
    unstarted_member_notes,
)
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import node_name
from orchestrator.core.inventory.draft import (
    Draft,
    DraftHost,
    derive_cluster_name,
    to_valid_name,
)
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.values import Login
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.outcome import Failure
from orchestrator.core.text import join_names, printable, with_alias
from orchestrator.core.timeouts import reading_s
from orchestrator.distros import DISTROS
from orchestrator.distros.recognition import describe_etcd_setup, detect_distribution
from orchestrator.engine.observe import observe, raise_if_unreachable
from orchestrator.errors import RefusedError
from orchestrator.etcd.members import ResponseError
from orchestrator.etcd.snapshot import read_learners
from orchestrator.kubernetes.nodes import Node, NodesReader
from orchestrator.reasons import reason_for

_SINGLE_MASTER_HINT = (
    "whether there are more masters: a master whose etcd disk was replaced does not know the others; if there are "
    "more, run init against one of them, or pass a backup with --snapshot"
)
"""Printed after the label "unknown", like every entry of ``ClusterDiscovery.unknown``."""


@dataclass(frozen=True, slots=True)
class SnapshotTopology:
    """The etcd members and Kubernetes Nodes that a snapshot records, and the cluster's name if it is our backup."""

    members: Members
    nodes: tuple[Node, ...]
    cluster: str | None = None


@dataclass(frozen=True, slots=True)
class ClusterDiscovery:
    """The result of discovering a cluster.

    Attributes:
        unreachable: For each host of the draft that cannot be reached yet, the reason.
        unknown: What could not be determined, each in the form "WHAT: WHY", and printed after the label "unknown".
    """

    draft: Draft
    unreachable: Mapping[str, str] = field(default_factory=dict)
    unknown: tuple[str, ...] = ()
    is_reinstalled: bool = False


async def read_topology(snapshot: SnapshotRequest, session: Session) -> SnapshotTopology:
    """Read the members and Nodes from a local or remote snapshot. Raises OrchestratorError."""
    source = await load_snapshot(snapshot, session)
    session.reporter.note(f"reading {source.address}")
    name = cluster_of_backup(posixpath.basename(source.address), source.metadata) if source.metadata else None
    return replace(_read_file(source.path), cluster=name)


def _read_file(path: Path) -> SnapshotTopology:
    reader = NodesReader()
    opened = open_snapshot(path, reader, allow_unhashed=True)
    members = recorded_members(opened.facts, read_learners(opened.database))
    return SnapshotTopology(members, tuple(reader.nodes))


async def discover_cluster(
    login: Login, key: str, name: str, backup: SnapshotTopology | None, session: Session
) -> ClusterDiscovery:
    """Discover a cluster through one master, and then test the login on each of its hosts.

    ``key`` is the path of a private SSH key, and ``name`` is the cluster's name. Both may be empty. If ``backup`` is
    given, the members and Nodes come from it instead of the live etcd.

    Raises OrchestratorError if the host in ``login`` is unreachable or is not a master.
    """
    first = DraftHost(to_valid_name(login.address), login.address)
    seed = Draft("cluster", "kubeadm", login, key, masters=(first,))
    async with _connect(seed, session) as (cluster, seed):
        raise_if_unreachable(cluster.connections.failures, "")
        distribution, facts = await _detect_distribution(cluster, seed, backup)
        topology, unknown = (backup, ()) if backup else await _query_topology(cluster, facts)
        members = topology.members
        is_reinstalled = await _is_empty(cluster, facts)
        hosts = discover_hosts(facts, login.address, members, topology.nodes, is_empty=is_reinstalled)
    unknown += unstarted_member_notes(members) + moved_master_notes(facts)
    if is_reinstalled:
        if members and [master.address for master in hosts.masters].count(login.address) == 1:
            unknown += ("whether the other hosts still have the snapshot's addresses: correct any that have changed",)
        else:
            unknown += _new_master_notes(facts, hosts)
            hosts = _with_new_master(facts, login.address, hosts)
        seed = replace(seed, guess=f"{facts.host} has no etcd")
    confirmed_key = seed.masters[0].host_key
    masters = tuple(
        replace(master, host_key=confirmed_key) if master.address == login.address else master
        for master in hosts.masters
    )
    draft = replace(
        seed,
        cluster=to_valid_name(name) if name else derive_cluster_name(masters),
        distribution=distribution,
        masters=masters,
        api_servers=hosts.api_servers,
        workers=hosts.workers,
        etcd=describe_etcd_setup(distribution, facts),
    )
    try:
        draft = await asyncio.to_thread(with_ssh_aliases, draft)
    except (OSError, ValueError) as error:
        unknown += (f"the hosts' aliases: cannot read the ssh_config: {reason_for(error, 'it is invalid')}",)
    async with _connect(draft, session) as (cluster, draft):
        unreachable = {host: output.reason for host, output in cluster.connections.failures.items()}
    if len(masters) == 1 and backup is None:
        unknown += (_SINGLE_MASTER_HINT,)
    return ClusterDiscovery(draft, unreachable, unknown, is_reinstalled)


@asynccontextmanager
async def _connect(draft: Draft, session: Session) -> AsyncIterator[tuple[Cluster, Draft]]:
    """Connect to the hosts of a draft, and yield the cluster and the draft.

    If some host keys are unknown, ask the operator once. If the operator accepts the keys, add them to the draft and
    reconnect.
    """
    async with open_cluster(draft_to_inventory(draft), session.reporter, host_timeout=session.host_timeout) as cluster:
        await cluster.wait_for_silent()
        new_keys = {
            host: cluster.fingerprint(host)
            for host, output in cluster.connections.failures.items()
            if output.failure is Failure.HOST_KEY and cluster.fingerprint(host)
        }
        addresses = {host.name: host.address for host in cluster.inventory.hosts}
        if not new_keys or not await _confirm_host_keys(
            {with_alias(host, addresses[host]): key for host, key in new_keys.items()}
        ):
            yield cluster, draft
            return
    draft = draft.with_host_keys(new_keys)
    async with open_cluster(draft_to_inventory(draft), session.reporter, host_timeout=session.host_timeout) as cluster:
        await cluster.wait_for_silent()
        yield cluster, draft


async def _confirm_host_keys(keys: Mapping[str, str]) -> bool:
    """Ask the operator whether to trust these host key fingerprints. Without a terminal, return False."""
    if not sys.stdin.isatty():
        return False
    lines = "\n".join(f"  {host}  {fingerprint}" for host, fingerprint in keys.items())
    reply = await ask(
        f"These host keys are new:\n{lines}\nCompare them with the output of "
        "`ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub` on the hosts' consoles.\n"
        "Type yes to trust them and record them in the inventory: "
    )
    return reply == "yes"


def draft_to_inventory(draft: Draft) -> Inventory:
    """Load a draft as an inventory, just as its file would be loaded. Raises UsageError if the draft is invalid."""
    return load_draft(draft, "these hosts")


async def _detect_distribution(cluster: Cluster, seed: Draft, backup: SnapshotTopology | None) -> tuple[str, HostFacts]:
    """Return the distribution of the draft's only master, and the master's facts."""

    async def observe_as(distribution: str) -> HostFacts:
        inventory = draft_to_inventory(replace(seed, distribution=distribution))
        observation = await observe(
            inventory, cluster.connections, DISTROS[distribution], cluster.scripts, cluster.clock
        )
        observation.require_reachable(inventory)
        (facts,) = observation.facts_by_host.values()
        return facts

    cluster.reporter.note(f"discovering the cluster through {seed.masters[0].name}")
    facts_by_distribution = dict(
        zip(DISTROS, await asyncio.gather(*(observe_as(name) for name in DISTROS)), strict=True)
    )
    was_master = backup is not None or not await _is_empty(cluster, facts_by_distribution["kubeadm"])
    detected = detect_distribution(facts_by_distribution, was_master=was_master)
    return detected, facts_by_distribution[detected]


async def _is_empty(cluster: Cluster, facts: HostFacts) -> bool:
    return facts.member.config is None and not any(await _find_remains(cluster))


def _with_new_master(facts: HostFacts, address: str, recorded: DiscoveredHosts) -> DiscoveredHosts:
    """Put an empty machine in place of the snapshot's masters. Raises RefusedError if it is a worker."""
    name = to_valid_name(node_name(facts.machine.hostname) or address)
    if facts.kubelet.certified_name or any(worker.name == name for worker in recorded.workers):
        masters = printable(join_names([f"{master.name} at {master.address}" for master in recorded.masters]))
        raise RefusedError(
            f"{facts.host} has no etcd, and is a worker: use a new, empty machine, "
            f"or one of the snapshot's masters ({masters or 'none'})"
        )
    own = {address, *facts.machine.own_addresses}  # a lost worker's address may have been reused
    workers = tuple(worker for worker in recorded.workers if worker.address not in own)
    return DiscoveredHosts((DraftHost(name, address),), workers=workers)


def _new_master_notes(facts: HostFacts, recorded: DiscoveredHosts) -> tuple[str, ...]:
    masters = printable(join_names([master.name for master in recorded.masters])) or "not recorded"
    notes = [f"whether this is the right cluster: nothing on {facts.host} confirms it; its masters were {masters}"]
    if others := printable(join_names([host.name for host in recorded.api_servers])):
        notes.append(f"whether the API servers on {others} are lost too: add any that are not to `api_servers`")
    if len(recorded.masters) > 1:
        notes.append(
            "the other new masters: add a line `NAME: {address: ADDRESS}` for each to the inventory's masters; "
            "or rebuild only this master, and `join` them later"
        )
    return tuple(notes)


async def _find_remains(cluster: Cluster) -> tuple[list[str], list[str]]:
    """Return the member directories and the keys on a host without etcd's settings."""
    host = cluster.inventory.masters[0]
    output = await cluster.query(host.name, stray_data_query(host))
    if output.exit_code != 0:
        Session.on(cluster).warn(f"it is unknown whether {host.name} has more etcd data: {printable(output.reason)}")
    facts = parse_facts(output.text)
    return facts.get("members", "").splitlines(), facts.get("member_keys", "").splitlines()


async def _query_topology(cluster: Cluster, facts: HostFacts) -> tuple[SnapshotTopology, tuple[str, ...]]:
    """Query etcd, or else read its database. If both fail, also return a hint for ``ClusterDiscovery.unknown``."""
    members = known_members(facts)
    if config := facts.member.config:
        problem = f"etcd on {facts.host} has no quorum"
        try:
            if not awaits_first_quorum(facts):
                return SnapshotTopology(members, await read_live_nodes(cluster, facts)), ()
        except ResponseError as error:
            problem = f"cannot read the Nodes from etcd on {facts.host} ({error})"
        directories = [path for path in facts.volume.members_on_disk if path == config.member_path]
    else:
        problem = f"etcd's settings are missing on {facts.host}"
        directories, _ = await _find_remains(cluster)
    if len(directories) == 1:
        limit_s = reading_s(facts.volume.database_bytes)
        stored = await optional(_read_database(cluster, facts.host, directories[0]), limit_s)
        if isinstance(stored, Unavailable):
            cluster.reporter.note(f"the database was not read: {stored.reason}")
        elif stored.nodes:
            merged = members_with_stored(facts, stored.members)
            added = printable(join_names(sorted(merged.keys() - members.keys())))
            doubt = f"whether each of {added} is still a master: etcd is down, and its database may list former members"
            return SnapshotTopology(merged, stored.nodes), (doubt,) if added else ()
    hint = f"the workers: {problem}; repeat this command with --snapshot BACKUP and -o NEW_FILE"
    return SnapshotTopology(members, ()), (hint,)


async def _read_database(cluster: Cluster, host: str, member_path: str) -> SnapshotTopology:
    cluster.reporter.note(f"reading the Nodes from {host}:{member_path}")
    async with downloaded(cluster, host, database_query(member_path)) as path:
        return await asyncio.to_thread(_read_file, path)

"""`init`: an inventory from what one master knows of its cluster."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from orchestrator.adapters.config.drafts import load_draft
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.templates import read_templates
from orchestrator.app.session.cluster import Cluster, open_cluster
from orchestrator.app.session.live_keys import read_live_nodes
from orchestrator.app.sources.locations import located
from orchestrator.core.backups.locations import parse_location
from orchestrator.core.hosts.discovery import (
    Members,
    hosts_of,
    members_of,
    never_started,
)
from orchestrator.core.hosts.host_facts import HostFacts, member_key
from orchestrator.core.inventory.draft import Draft, DraftHost, cluster_name, distinctive_name, name_for, text_of
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.login import Login
from orchestrator.core.model.outcome import Failure
from orchestrator.distros import DISTROS
from orchestrator.distros.recognition import distribution_of, etcd_is
from orchestrator.engine.observe import observe, refuse_silent, why_silent
from orchestrator.errors import UsageError, suggest_external, suggest_retry
from orchestrator.etcd.members import AnswerError
from orchestrator.kubernetes.nodes import Node, NodesReader
from orchestrator.ports import Reporter

_ALONE = (
    "whether there are more masters: on a new disk, etcd forgets the others; if there are, ask another one, or name a "
    "backup with --snapshot"
)

Confirm = Callable[[Mapping[str, str]], Awaitable[bool]]
"""Asks the operator whether these host keys are right: fingerprints by host."""


@dataclass(frozen=True, slots=True)
class Backup:
    """What a snapshot says of the cluster that it was taken from."""

    members: Members
    nodes: tuple[Node, ...]


@dataclass(frozen=True, slots=True)
class Found:
    """A draft, why hosts of it cannot be reached yet, and what could not be found out."""

    draft: Draft
    silent: Mapping[str, str] = field(default_factory=dict)
    unknown: tuple[str, ...] = ()


async def read_backup(snapshot: str, reporter: Reporter) -> Backup:
    """Read members and Nodes from a snapshot, wherever it is. Raises OrchestratorError."""
    reader = NodesReader()
    async with located(parse_location(snapshot), reporter) as source:
        reporter.note(f"reading {source.address}")
        found = open_snapshot(source.path, reader, allow_unhashed=True)
    return Backup({member_key(it.name, it.peer_urls): it.peer_urls for it in found.facts.members}, tuple(reader.nodes))


async def find_cluster(
    login: Login, key: str, name: str, backup: Backup | None, confirm: Confirm, reporter: Reporter
) -> Found:
    """Ask one master for its cluster, then log in to every host once. ``confirm`` is asked about new host keys.

    Raises OrchestratorError if the master cannot be reached, or is none.
    """
    first = DraftHost(name_for(login.address), login.address)
    seed = Draft("cluster", "kubeadm", login, key, masters=(first,))
    async with _opened(seed, confirm, reporter) as (cluster, seed):
        refuse_silent(cluster.opened.failures, "", suggest_retry())
        distribution, view = await _recognise(cluster, seed)
        nodes, unknown = await _nodes(cluster, view) if backup is None else (backup.nodes, ())
        members = backup.members if backup else members_of(view)
        hosts = hosts_of(view, login.address, members, nodes)
    unknown += never_started(members)
    confirmed = seed.masters[0].host_key
    masters = tuple(replace(it, host_key=confirmed) if it.address == login.address else it for it in hosts.masters)
    draft = replace(
        seed,
        cluster=name or cluster_name(masters),
        distribution=distribution,
        masters=masters,
        api_servers=hosts.api_servers,
        workers=hosts.workers,
        etcd=etcd_is(distribution, view),
    )
    async with _opened(draft, confirm, reporter) as (cluster, draft):
        silent = {host: why_silent(output) for host, output in cluster.opened.failures.items()}
    return Found(draft, silent, (*unknown, _ALONE) if len(masters) == 1 and backup is None else unknown)


@asynccontextmanager
async def _opened(draft: Draft, confirm: Confirm, reporter: Reporter) -> AsyncIterator[tuple[Cluster, Draft]]:
    """Log in to the hosts of a draft. If some show keys that nobody knows, ask once, and log in to them again."""
    async with open_cluster(inventory_of(draft), reporter) as cluster:
        new = {
            host: cluster.host_key(host)
            for host, output in cluster.opened.failures.items()
            if output.failure is Failure.HOST_KEY and cluster.host_key(host)
        }
        addresses = {host.name: host.address for host in cluster.inventory.hosts}
        if not new or not await confirm({f"{host} ({addresses[host]})": key for host, key in new.items()}):
            yield cluster, draft
            return
    draft = draft.with_host_keys(new)
    async with open_cluster(inventory_of(draft), reporter) as cluster:
        yield cluster, draft


def inventory_of(draft: Draft) -> Inventory:
    """The inventory that the draft's file will be read as. Raises UsageError with its faults."""
    return load_draft(draft, "these hosts")


async def _recognise(cluster: Cluster, seed: Draft) -> tuple[str, HostFacts]:
    """The distribution of the only master, and its view."""

    async def view_as(distribution: str) -> HostFacts:
        inventory = inventory_of(replace(seed, distribution=distribution))
        seen = await observe(inventory, cluster.opened, DISTROS[distribution], cluster.scripts, cluster.clock)
        seen.refuse_silent(inventory)
        (view,) = seen.views.values()
        return view

    cluster.reporter.note(f"asking {seed.masters[0].name} for its cluster")
    views = dict(zip(DISTROS, await asyncio.gather(*(view_as(name) for name in DISTROS)), strict=True))
    found = distribution_of(views)
    return found, views[found]


async def _nodes(cluster: Cluster, view: HostFacts) -> tuple[tuple[Node, ...], tuple[str, ...]]:
    """All Nodes, and a sentence if they are unknown."""
    try:
        return await read_live_nodes(cluster, view), ()
    except AnswerError as error:
        what = f"the workers: etcd on {view.host} does not tell its Nodes ({error}); name a backup with --snapshot"
        return (), (what,)


def check_distribution(name: str) -> None:
    """Refuse a name that is not empty and not a distribution's. Raises UsageError."""
    if name and name not in DISTROS:
        raise UsageError(f"unknown distribution {name!r} (expected one of {', '.join(DISTROS)})")


def with_choices(draft: Draft, path: Path, *, name: str, distribution: str, key: str) -> Draft:
    """Apply the command's options to a draft that will be written to ``path``; an empty option was not given."""
    if distribution:
        draft = replace(draft, distribution=distribution, guess="")
    return replace(draft, cluster=name_for(name) if name else distinctive_name(draft, path.stem), key=key or draft.key)


def write(draft: Draft, path: Path) -> None:
    """Write the inventory. Raises UsageError: it would not load, the file exists, or it cannot be written."""
    inventory_of(draft)
    try:
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644), "w", encoding="utf-8") as file:  # noqa: PTH123
            file.write(text_of(draft, read_templates()))
    except FileExistsError as error:
        raise UsageError(f"{path} exists already: choose another name with -o") from error
    except OSError as error:
        raise UsageError(
            f"cannot write {path}: {error.strerror}", suggest_external("ls", "-ld", str(path.parent))
        ) from error

"""The archive of `backup --with-secrets`: what the masters need to be rebuilt, encrypted in this laptop's memory."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

from orchestrator.adapters.stores.archive import read_files, write_archive
from orchestrator.adapters.stores.packed import write_encrypted
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.backups.catalog import SECRETS_ENDING
from orchestrator.core.backups.host_files import BYTES_MAX, Archived, HostFile, Kind, about, faults
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.outcome import Failure, Output
from orchestrator.core.plans.steps import look
from orchestrator.core.text import format_size, strip_controls, truncate_list
from orchestrator.engine.observe import why_silent
from orchestrator.errors import UnprovenError, suggest_command
from orchestrator.ports import BackupStore


async def keep_secrets(
    cluster: Cluster,
    store: BackupStore,
    spool: Spool,
    views: Mapping[str, HostFacts],
    backup: tuple[str, str],
    recipients: tuple[Any, ...],
) -> Archived:
    """Store one archive with the files of all masters beside the backup, whose name and time are given. A master
    without an answer is left out. Raises UnprovenError if no master answers, OrchestratorError if the store refuses."""
    name, at_utc = backup
    hosts = cluster.inventory.stopped
    cluster.reporter.note(f"reading configuration, certificates and keys of {', '.join(host.name for host in hosts)}")
    folders = {host.name: cluster.distro.files(host, views[host.name]) for host in hosts if host.name in views}
    files, failed = await _read_all(cluster, folders)
    failed |= {host.name: "no answer" for host in hosts if host.name not in folders}
    if not files:
        why = "; ".join(f"{host}: {reason}" for host, reason in failed.items())
        raise UnprovenError(f"the snapshot is stored, but no master gives its files: {why}", suggest_command("check"))
    specifications = filter(None, await asyncio.gather(*(_specification(cluster, host) for host in files)))
    file = f"{name}{SECRETS_ENDING}"
    try:
        described = about(cluster.inventory.cluster, at_utc, views.values(), {host: folders[host] for host in files})
        facts = write_encrypted(write_archive(described, files, specifications), spool.part(file), recipients)
        path = await store.store_companion(file, spool.part(file), facts, lambda _: None)
    finally:
        spool.discard(file)
    return Archived(path, facts.size_bytes, {host: len(it) for host, it in files.items()}, failed)


async def _specification(cluster: Cluster, host: str) -> HostFile | None:
    """What the vendor's agent on a host prints of the cluster; None without an agent, or if it fails."""
    asked = cluster.distro.specification(cluster.inventory.host(host))
    if asked is None:
        return None
    output = await cluster.query(host, asked)
    if output.exit_code != 0:
        why = _said(output)[-1:] or [why_silent(output) if output.failure else f"exit {output.exit_code}"]
        cluster.reporter.note(f"{host}: left out: the agent's specification of the cluster: {why[0]}")
        return None
    return HostFile(f"/{host}.specification.yml", Kind.FILE, 0o600, content=output.stdout)


async def _read_all(
    cluster: Cluster, folders: Mapping[str, tuple[str, ...]]
) -> tuple[dict[str, tuple[HostFile, ...]], dict[str, str]]:
    """The files below these folders by host, and the hosts that gave none, with the reason."""
    files, failed = dict[str, tuple[HostFile, ...]](), dict[str, str]()
    answers = await asyncio.gather(*(_read(cluster, host, paths) for host, paths in folders.items()))
    for host, answer in zip(folders, answers, strict=True):
        if isinstance(answer, str):
            failed[host] = answer
        else:
            files[host] = answer
    return files, failed


async def _read(cluster: Cluster, host: str, folders: tuple[str, ...]) -> tuple[HostFile, ...] | str:
    """The files of a master, or the reason why there are none."""
    output = await cluster.query(host, look("backup/files.sh", {"paths": folders}), BYTES_MAX)
    if output.failure is Failure.TOO_LONG:
        return f"more than {format_size(BYTES_MAX)} below {', '.join(folders)}"
    said = _said(output)
    if output.exit_code != 0:
        return said[-1] if said else why_silent(output)
    for line in truncate_list(said):
        cluster.reporter.note(f"{host}: {line}")
    try:
        files = read_files(output.stdout)
    except ValueError as error:
        return str(error)
    return next(faults(files, folders), files)


def _said(output: Output) -> list[str]:
    return strip_controls(output.stderr.decode("utf-8", "replace")).strip().splitlines()

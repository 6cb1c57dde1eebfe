"""Create the archive of `backup --with-secrets`: the configuration, certificates and keys that rebuild a master.

The archive is encrypted in the laptop's memory, so its plaintext never reaches the disk.
"""

import asyncio
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from orchestrator.adapters.stores.archive import read_host_archive, write_archive
from orchestrator.adapters.stores.codec import write_encrypted
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.core.backups.catalog import SECRETS_SUFFIX
from orchestrator.core.backups.host_files import (
    MAX_HOST_FILES_BYTES,
    FileKind,
    HostFile,
    StoredArchive,
    describe_archive,
    find_unsafe_paths,
)
from orchestrator.core.backups.path_rules import BALANCER_DIRECTORIES, NEVER_SAVED
from orchestrator.core.backups.schedules import SETTINGS_FILE, schedule_file_paths
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.rebuild.opened_paths import HostNeeds
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.outcome import Failure, Output
from orchestrator.core.plans.steps import query_script
from orchestrator.core.text import (
    MAX_LISTED,
    format_size,
    group_reasons,
    join_names,
    printable,
    strip_controls,
    truncate_list,
)
from orchestrator.distros.host_files import config_paths, outermost_paths
from orchestrator.distros.rebuild.host_needs import find_needs
from orchestrator.errors import UnverifiedError, suggest_command
from orchestrator.ports import BackupStore

_MAX_ROUNDS = 5
"""Each round follows one reference, for example: admission configuration, plugin file, kubeconfig, key."""


@dataclass(frozen=True, slots=True)
class _SavedHost:
    """A host's files, which all lie below ``roots``. ``notes`` list the files that the host omitted."""

    roots: tuple[str, ...]
    files: tuple[HostFile, ...]
    notes: tuple[str, ...]


async def store_secrets_archive(
    cluster: Cluster,
    store: BackupStore,
    spool: Spool,
    facts_by_host: Mapping[str, HostFacts],
    backup: tuple[str, str],
    recipients: tuple[Any, ...],
    part: str,
) -> StoredArchive:
    """Store one archive with the files of all masters next to a backup.

    ``backup`` is the name and the time of that backup. The archive is encrypted for the public keys in ``recipients``,
    and waits as ``part`` in ``spool`` until it is stored. Unreachable masters are left out.

    Raises UnverifiedError if no master provides its files, and OrchestratorError if the store rejects the archive.
    """
    name, at_utc = backup
    hosts = cluster.inventory.hosts_to_stop
    cluster.reporter.note(f"reading configuration, certificates and keys of {', '.join(host.name for host in hosts)}")
    directories = {
        host.name: _archived_paths(cluster, host, facts_by_host[host.name])
        for host in hosts
        if host.name in facts_by_host
    }
    saved, failed = await _read_hosts(cluster, directories)
    files = {host: each.files for host, each in saved.items()}
    failed |= {host.name: "no response" for host in hosts if host.name not in directories}
    if not files:
        reasons = "; ".join(group_reasons(failed))
        raise UnverifiedError(
            f"the snapshot is stored, but no master's files could be read: {reasons}", suggest_command("check")
        )
    specifications = filter(None, await asyncio.gather(*(_read_specification(cluster, host) for host in files)))
    file_name = f"{name}{SECRETS_SUFFIX}"
    try:
        description = describe_archive(
            cluster.inventory.cluster, at_utc, facts_by_host.values(), {host: saved[host].roots for host in files}
        )
        file_facts = write_encrypted(
            write_archive(description, files, specifications), spool.part_path(part), recipients
        )
        path = await store.store_companion(file_name, spool.part_path(part), file_facts, lambda _: None)
    finally:
        spool.discard(part)
    return StoredArchive(
        path, file_facts.size_bytes, {host: len(host_files) for host, host_files in files.items()}, failed
    )


def _archived_paths(cluster: Cluster, host: Host, facts: HostFacts) -> tuple[str, ...]:
    """After a rebuild, the schedule's settings give the command that installs it again."""
    settings = schedule_file_paths(host, cluster.inventory.cluster)[SETTINGS_FILE]
    return (*config_paths(cluster.distro, host, facts), settings)


async def _read_specification(cluster: Cluster, host: str) -> HostFile | None:
    """Return the cluster specification that the distribution's agent, such as Kublr's, prints on a host.

    Return None if the distribution has no agent, or if the agent fails.
    """
    script = cluster.distro.etcd.specification_query(cluster.inventory.host(host))
    if script is None:
        return None
    output = await cluster.query(host, script)
    if output.exit_code != 0:
        reason = (_stderr_lines(output) or [output.reason])[-1]
        cluster.reporter.note(f"{host}: the agent's cluster specification is not archived: {reason}")
        return None
    return HostFile(f"/{host}.specification.yml", FileKind.FILE, 0o600, content=output.stdout)


async def _read_hosts(
    cluster: Cluster, directories: Mapping[str, tuple[str, ...]]
) -> tuple[dict[str, _SavedHost], dict[str, str]]:
    """Read each host's directories. Return the files by host, and for each host that failed the reason."""
    files: dict[str, _SavedHost] = {}
    failed: dict[str, str] = {}
    results = await asyncio.gather(*(_read_host(cluster, host, paths) for host, paths in directories.items()))
    for host, result in zip(directories, results, strict=True):
        if isinstance(result, str):
            failed[host] = result
        else:
            files[host] = result
    return files, failed


async def _read_host(cluster: Cluster, host: str, directories: tuple[str, ...]) -> _SavedHost | str:
    """Read the directories, and then recursively the configuration files that their files refer to."""
    asked: set[str] = set()
    notes: list[str] = []
    saved = await _read_files(cluster, host, directories)
    for _ in range(_MAX_ROUNDS):
        if isinstance(saved, str):
            break
        needs = find_needs(cluster.inventory.host(host), saved.files)
        wanted = {*BALANCER_DIRECTORIES, *needs.optional, *(each.path for each in needs.missing_configuration)} - asked
        asked |= wanted
        if not wanted:
            break
        script = query_script("backup/further.sh", {"never": NEVER_SAVED, "paths": tuple(sorted(wanted))})
        output = await cluster.query(host, script)
        if output.exit_code != 0:
            return output.reason
        notes += _stderr_lines(output)
        roots = outermost_paths((*saved.roots, *output.text.splitlines()))
        if roots != saved.roots:
            saved = await _read_files(cluster, host, roots)
    if not isinstance(saved, str):
        needs = find_needs(cluster.inventory.host(host), saved.files)
        for line in (*truncate_list((*saved.notes, *notes)), *_describe_omissions(needs)):
            cluster.reporter.note(f"{host}: {printable(line)}")
    return saved


def _describe_omissions(needs: HostNeeds) -> Iterator[str]:
    if paths := sorted({*needs.left_out, *(each.path for each in needs.from_machine)}):
        yield f"left out as data, logs or system files: {join_names(paths, MAX_LISTED)}"
    if lacking := [str(each) for each in needs.missing_configuration]:
        yield f"warning: the archive lacks files that a rebuild needs: {join_names(lacking, MAX_LISTED)}"


async def _read_files(cluster: Cluster, host: str, directories: tuple[str, ...]) -> _SavedHost | str:
    """Return the files in a master's directories, or the reason why they cannot be read."""
    await warn_of_sudo_log(cluster, host)
    output = await cluster.query(host, query_script("backup/files.sh", {"paths": directories}), MAX_HOST_FILES_BYTES)
    if output.failure is Failure.TOO_LONG:
        return f"more than {format_size(MAX_HOST_FILES_BYTES)} below {', '.join(directories)}"
    stderr_lines = _stderr_lines(output)
    if output.exit_code != 0:
        return stderr_lines[-1] if stderr_lines else output.reason
    try:
        files = read_host_archive(output.stdout)
    except ValueError as error:
        return str(error)
    return next(find_unsafe_paths(files, directories), _SavedHost(directories, files, tuple(stderr_lines)))


def _stderr_lines(output: Output) -> list[str]:
    return strip_controls(output.stderr.decode("utf-8", "replace")).strip().splitlines()

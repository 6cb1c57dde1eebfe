"""The `rehearse --on HOST` command: restore a snapshot into a temporary etcd on a host, and verify what it serves.

All rehearsals on a host share one run id, and so one directory. A host lets only the newest process (attempt) use a
run's directory, so each rehearsal locks out the earlier ones and deletes their leftovers.

After the upload, a rehearsal does not depend on this process: the host stops it within its timeout and deletes the
uploaded files.
"""

import asyncio
import json
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.push_source import FileSource
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.rehearsal.binaries import RehearsalBinaries
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_attempt_name
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.refusals import refuse_ambiguous_etcd, refuse_locked
from orchestrator.core.hosts.host_facts import ApiServerFacts
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import ActionOutcome, ActionResult
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.plans.steps import step_script
from orchestrator.core.rehearsal import api as api_rehearsal
from orchestrator.core.rehearsal.result import WAL_RESERVE_BYTES, Rehearsal, read_rehearsal, restore_timeout_s
from orchestrator.core.runs.markers import attempt_number
from orchestrator.core.timeouts import SMALL_WRITE_S
from orchestrator.engine.observe import raise_if_unreachable, read_text
from orchestrator.errors import LockedError, OrchestratorError, RefusedError, suggest_retry
from orchestrator.etcd.members import ResponseError
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.kubernetes.contents import Contents, ContentsReader
from orchestrator.ports import HostReadError, Remote

REHEARSAL_RUN, PREPARE_STEP, SERVE_STEP, REMOVE_STEP = (
    "rehearsal",
    "rehearse.prepare",
    "rehearse.serve",
    "rehearse.remove",
)
"""The id of the run that all rehearsals share, and the names of its three steps."""
_SETTLE_S = 60.0
"""How long to wait for an earlier rehearsal. An abandoned rehearsal of a small snapshot ends within this time."""


async def rehearse_on_host(
    cluster: Cluster, host: str, source: ReadableSnapshot, binaries: RehearsalBinaries
) -> Rehearsal:
    """Upload the snapshot and the chosen binaries to a host, and rehearse there. Raises OrchestratorError."""
    cluster.reporter.note(f"reading {source.address}")
    reader = ContentsReader()
    facts = (await asyncio.to_thread(open_snapshot, source.path, reader, allow_unhashed=True)).facts
    remote, contents = await _connect_host(cluster, host), reader.result()
    host_values, server = await _observe_host(cluster, host)
    encryption = binaries.encryption.removeprefix(f"{host}:") or server.encryption
    api_values = (
        _api_values(contents, encryption, server.api_flags if server.is_installed else None)
        if binaries.needs_api
        else {}
    )
    workdir = _RemoteWorkdir(cluster, remote, await _start_attempt(remote))
    try:
        await _prepare(workdir, facts, host_values, binaries)
        await workdir.upload(source.path, "snapshot.db", facts.sha256)
    except BaseException:
        await workdir.remove()
        raise
    cluster.reporter.note(
        f"restoring and serving the snapshot on {host}" + (", with an API server" if api_values else "")
    )
    limit_s = (
        2 * restore_timeout_s(facts.size_bytes) + api_rehearsal.API_READY_TIMEOUT_S
        if api_values
        else restore_timeout_s(facts.size_bytes)
    )
    values = {**host_values, "unhashed": "false" if facts.hashed else "true", "seconds": f"{limit_s:.0f}"}
    log = await workdir.run_step(SERVE_STEP, 2 * limit_s, {**values, "options": (), **api_values})
    try:
        rehearsal = read_rehearsal(facts, host, log)
        return (
            replace(rehearsal, api=api_rehearsal.read_listings(contents, await workdir.read_listing()))
            if api_values
            else rehearsal
        )
    except (ResponseError, HostReadError) as error:
        raise OrchestratorError(f"{host}: {error}") from error


def _api_values(contents: Contents, encryption: str, api_flags: tuple[str, ...] | None) -> ScriptValues:
    """Return the script values for starting an API server and listing the objects.

    ``encryption`` is the path of an encryption configuration on the host. Raises UsageError if objects are encrypted
    and that path is empty.
    """
    if not encryption:
        api_rehearsal.refuse_encrypted(contents)
    return {
        "resources": " ".join(api_rehearsal.resources_to_list(contents)),
        "egress": json.dumps(api_rehearsal.BLOCKED_EGRESS_CONFIG),
        "options": api_rehearsal.server_options(contents.prefix, encryption, api_flags),
    }


async def _prepare(
    workdir: _RemoteWorkdir, facts: SnapshotFacts, host_values: ScriptValues, binaries: RehearsalBinaries
) -> None:
    """Upload the binaries, then check that the host can run them and has enough free disk space and memory.

    Raises OrchestratorError.
    """
    files = binaries.files_to_upload()
    for name, path in files.items():
        await workdir.upload(path, name)
    memory_bytes = facts.size_bytes + WAL_RESERVE_BYTES + api_rehearsal.API_MEMORY_BYTES * binaries.needs_api
    requirements = {
        "disk_kb": str((2 * facts.size_bytes + WAL_RESERVE_BYTES) >> 10),
        "memory_kb": str(memory_bytes >> 10),
    }
    api = "yes" if binaries.needs_api else ""
    await workdir.run_step(
        PREPARE_STEP, SMALL_WRITE_S, {**requirements, **host_values, "api": api, "brought": tuple(files)}
    )


class _RemoteWorkdir:
    """The rehearsal's directory on the host, as used by one attempt."""

    def __init__(self, cluster: Cluster, remote: Remote, attempt: str) -> None:
        self._cluster, self._remote, self._attempt = cluster, remote, attempt
        self._directory = f"{cluster.inventory.host(remote.name).paths.state}/{REHEARSAL_RUN}"

    async def upload(self, path: Path, name: str, sha256: str = "") -> None:
        """Upload a file to the directory. Raises OrchestratorError."""
        source, host = FileSource(path), self._remote.name
        self._cluster.reporter.note(f"copying {name} to {host}")
        outcome = await self._remote.push(
            source,
            f"{self._directory}/{name}",
            sha256,
            self._attempt,
            lambda done: self._cluster.reporter.transfer_progress(host, done, source.size_bytes),
        )
        self._require_success(outcome)

    async def run_step(self, step: str, limit_s: float, values: dict[str, str | tuple[str, ...]]) -> str:
        """Run one step on the host, and return its output. Raises OrchestratorError."""
        script = Script(file=step_script(step), values=values, timeout_s=limit_s)
        outcome = await self._remote.run_action(step, self._attempt, self._cluster.command(script))
        self._require_success(outcome)
        return outcome.log

    async def read_listing(self) -> str:
        """Return the API server's listing of the objects. Raises HostReadError."""
        return await read_text(self._remote, f"{self._directory}/steps/{SERVE_STEP}/{self._attempt}/listed")

    async def remove(self) -> None:
        """Delete the uploaded files. If this fails, the next rehearsal on the host deletes them."""
        await self._remote.run_action(
            REMOVE_STEP, self._attempt, self._cluster.command(Script(file=step_script(REMOVE_STEP)))
        )

    def _require_success(self, outcome: ActionOutcome) -> None:
        if outcome.result is ActionResult.FAILED:
            raise RefusedError(f"cannot rehearse on {self._remote.name}: {outcome.last_line}")
        if outcome.result is not ActionResult.DONE:
            raise OrchestratorError(
                f"the rehearsal on {self._remote.name} was interrupted: {outcome.last_line}", suggest_retry()
            )


async def _connect_host(cluster: Cluster, host: str) -> Remote:
    """Connect to a host, which may also be a worker or a bastion. Raises UnreachableError or LoginError."""
    await cluster.connect([host])
    if failure := cluster.connections.failures.get(host):
        raise_if_unreachable({host: failure}, "repair the connection, or choose another host")
    return cluster.remotes[host]


async def _observe_host(cluster: Cluster, host: str) -> tuple[ScriptValues, ApiServerFacts]:
    """Return a pair: variables for the rehearsal's shell scripts, and the facts of the host's own API server.

    The variables hold the member directory of the host's own etcd and the port of its API server. A variable is empty
    if the host lacks that component. Raises LockedError if an unfinished run has locked the host.
    """
    if cluster.inventory.host(host).role not in (Role.MASTER, Role.API):
        return {}, ApiServerFacts(is_installed=False)
    observation = await cluster.observe({host})
    refuse_locked(observation)
    refuse_ambiguous_etcd(observation)
    etcd, api = observation.facts_by_host[host].member.config, observation.facts_by_host[host].api
    values: ScriptValues = {
        "member": etcd.member_path if etcd else "",
        "api_port": str(api.port) if api.is_installed else "",
    }
    return values, api


async def _start_attempt(remote: Remote) -> str:
    """Lock out any earlier rehearsal, and return the name of the new attempt.

    Raises LockedError or OrchestratorError.
    """
    attempt = new_attempt_name(1)
    result = await remote.settle(REHEARSAL_RUN, attempt, _SETTLE_S)
    if result.fenced_by:
        attempt = new_attempt_name(attempt_number(result.fenced_by) + 1)
        result = await remote.settle(REHEARSAL_RUN, attempt, _SETTLE_S)
    if result.busy_with:
        raise LockedError(f"{remote.name} is busy with {result.busy_with}: wait until it finishes", suggest_retry())
    if not result.ok:
        raise OrchestratorError(
            f"cannot rehearse on {remote.name}: {result.detail or 'another rehearsal has started'}", suggest_retry()
        )
    return attempt

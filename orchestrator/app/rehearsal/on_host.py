"""`rehearse --on HOST`: a host restores the snapshot into a throw-away etcd, which serves it there.

All rehearsals on a host have one folder and are attempts at one run: each fences the earlier ones, and deletes what
they have left. Once the host has begun, it needs nobody: it ends within its time limit, and deletes what it was sent.
"""

from __future__ import annotations

import asyncio
import json
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.source import FileSource
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.rehearsal.binaries import RehearsalPrograms
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_attempt
from orchestrator.app.session.local_snapshot import Located
from orchestrator.app.session.refusals import refuse_ambiguous, refuse_claimed
from orchestrator.core.hosts.host_facts import ApiServerFacts
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.header import Values
from orchestrator.core.model.outcome import ActionOutcome, ActionResult
from orchestrator.core.plans.steps import script_of
from orchestrator.core.rehearsal import api as api_rehearsal
from orchestrator.core.rehearsal.result import LOG_BYTES, Rehearsal, read_rehearsal, within_s
from orchestrator.core.runs.markers import number
from orchestrator.core.timeouts import MARK_S
from orchestrator.engine.host_file import read_text
from orchestrator.engine.observe import refuse_silent
from orchestrator.errors import LockedError, OrchestratorError, RefusedError, suggest_retry
from orchestrator.etcd.members import AnswerError
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.kubernetes.contents import Contents, ContentsReader
from orchestrator.ports import HostReadError, Remote

RUN, PREPARE, SERVE, REMOVE = "rehearsal", "rehearse.prepare", "rehearse.serve", "rehearse.remove"
_SETTLE_S = 60.0
"""An earlier rehearsal whose laptop is gone ends by itself; a small one within that time."""


async def rehearse_on(cluster: Cluster, host: str, source: Located, chosen: RehearsalPrograms) -> Rehearsal:
    """Send the file and the chosen programs, and have the host serve it. Raises OrchestratorError."""
    cluster.reporter.note(f"reading {source.address}")
    reader = ContentsReader()
    facts = (await asyncio.to_thread(open_snapshot, source.path, reader, allow_unhashed=True)).facts
    remote, contents = await _log_in(cluster, host), reader.result()
    own, server = await _look_at_host(cluster, host)
    encryption = chosen.encryption.removeprefix(f"{host}:") or server.encryption
    api = (
        _api_values(contents, encryption, server.api_flags if server.is_installed else None) if chosen.needs_api else {}
    )
    there = _There(cluster, remote, await _settle(remote))
    try:
        await _prepare(there, facts, own, chosen)
        await there.send(source.path, "snapshot.db", facts.sha256)
    except BaseException:
        await there.remove()
        raise
    cluster.reporter.note(f"restoring and serving it on {host}" + (", with an API server" if api else ""))
    limit_s = 2 * within_s(facts.size_bytes) + api_rehearsal.READY_S if api else within_s(facts.size_bytes)
    values = {**own, "unhashed": "false" if facts.hashed else "true", "seconds": f"{limit_s:.0f}"}
    said = await there.act(SERVE, 2 * limit_s, {**values, "options": (), **api})
    try:
        found = read_rehearsal(facts, host, said)
        return replace(found, api=api_rehearsal.read_listed(contents, await there.listed())) if api else found
    except (AnswerError, HostReadError) as error:
        raise OrchestratorError(f"{host}: {error}") from error


def _api_values(contents: Contents, encryption: str, api_flags: tuple[str, ...] | None) -> Values:
    """What a host needs to start an API server, and to list the objects. Raises UsageError if it lacks the keys."""
    if not encryption:
        api_rehearsal.refuse_encrypted(contents)
    return {
        "resources": " ".join(api_rehearsal.resources_in(contents)),
        "egress": json.dumps(api_rehearsal.NOWHERE),
        "options": api_rehearsal.server_options(contents.prefix, encryption, api_flags),
    }


async def _prepare(there: _There, facts: SnapshotFacts, own: Values, chosen: RehearsalPrograms) -> None:
    """Send the programs, and have the host check them and its room. Raises OrchestratorError."""
    programs = chosen.to_send()
    for name, path in programs.items():
        await there.send(path, name)
    memory_bytes = facts.size_bytes + LOG_BYTES + api_rehearsal.MEMORY_BYTES * chosen.needs_api
    room = {"disk_kb": str((2 * facts.size_bytes + LOG_BYTES) >> 10), "memory_kb": str(memory_bytes >> 10)}
    api = "yes" if chosen.needs_api else ""
    await there.act(PREPARE, MARK_S, {**room, **own, "api": api, "brought": tuple(programs)})


class _There:
    """The folder of this attempt on the host."""

    def __init__(self, cluster: Cluster, remote: Remote, attempt: str) -> None:
        self._cluster, self._remote, self._attempt = cluster, remote, attempt
        self._folder = f"{cluster.inventory.host(remote.name).paths.state}/{RUN}"

    async def send(self, path: Path, name: str, sha256: str = "") -> None:
        """Copy a file there. Raises OrchestratorError."""
        source, host = FileSource(path), self._remote.name
        self._cluster.reporter.note(f"copying {path.name} to {host}")
        outcome = await self._remote.push(
            source,
            f"{self._folder}/{name}",
            sha256,
            self._attempt,
            lambda done: self._cluster.reporter.transfer_progress(host, done, source.size_bytes),
        )
        self._refuse(outcome)

    async def act(self, step: str, limit_s: float, values: dict[str, str | tuple[str, ...]]) -> str:
        """Run one step there, and return what it has printed. Raises OrchestratorError."""
        script = Script(file=script_of(step), values=values, timeout_s=limit_s)
        outcome = await self._remote.run_action(step, self._attempt, self._cluster.command(script))
        self._refuse(outcome)
        return outcome.log

    async def listed(self) -> str:
        """What the API server has listed. Raises HostError."""
        return await read_text(self._remote, f"{self._folder}/steps/{SERVE}/{self._attempt}/listed")

    async def remove(self) -> None:
        """Delete what was sent. If that fails, the next rehearsal on this host does it."""
        await self._remote.run_action(REMOVE, self._attempt, self._cluster.command(Script(file=script_of(REMOVE))))

    def _refuse(self, outcome: ActionOutcome) -> None:
        if outcome.result is ActionResult.FAILED:
            raise RefusedError(f"no rehearsal on {self._remote.name}: {outcome.last_line}")
        if outcome.result is not ActionResult.DONE:
            raise OrchestratorError(
                f"the rehearsal on {self._remote.name} was cut off: {outcome.last_line}", suggest_retry()
            )


async def _log_in(cluster: Cluster, host: str) -> Remote:
    """The host, which may be a worker or a bastion. Raises UnreachableError or LoginError."""
    await cluster.connect([host])
    if failure := cluster.opened.failures.get(host):
        refuse_silent({host: failure}, "repair the connection, or choose another host")
    return cluster.remotes[host]


async def _look_at_host(cluster: Cluster, host: str) -> tuple[Values, ApiServerFacts]:
    """The values by which a host finds its own etcd and API server, and that server's settings; empty
    for what it lacks. Raises LockedError if a run holds the host."""
    if cluster.inventory.host(host).role not in (Role.MASTER, Role.API):
        return {}, ApiServerFacts(is_installed=False)
    seen = await cluster.observe({host})
    refuse_claimed(seen)
    refuse_ambiguous(seen)
    etcd, api = seen.views[host].member.config, seen.views[host].api
    values: Values = {"member": etcd.member_path if etcd else "", "api_port": str(api.port) if api.is_installed else ""}
    return values, api


async def _settle(remote: Remote) -> str:
    """Fence an earlier rehearsal, and return the name of this attempt. Raises LockedError, OrchestratorError."""
    attempt = new_attempt(1)
    settled = await remote.settle(RUN, attempt, _SETTLE_S)
    if settled.fenced_by:
        attempt = new_attempt(number(settled.fenced_by) + 1)
        settled = await remote.settle(RUN, attempt, _SETTLE_S)
    if settled.busy_with:
        raise LockedError(f"{remote.name} is busy with {settled.busy_with}: wait until that has ended", suggest_retry())
    if not settled.ok:
        raise OrchestratorError(
            f"no rehearsal on {remote.name}: {settled.detail or 'another one has begun'}", suggest_retry()
        )
    return attempt

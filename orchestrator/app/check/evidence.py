"""Gather the evidence for a cluster in which something is broken. This changes nothing on the hosts."""

import asyncio
from collections.abc import Mapping
from dataclasses import replace

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.diagnosis.gather import ask, find_backups
from orchestrator.app.replay.changes import WalWrites, infer_writes
from orchestrator.app.replay.wal import open_wal
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_settings import SettingsReader
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.changes.actions import ActionFinder
from orchestrator.core.changes.changes import key_filter
from orchestrator.core.changes.edits import ObjectReader, find_edits
from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.evidence import queries
from orchestrator.core.diagnosis.evidence.changes import find_actions
from orchestrator.core.diagnosis.evidence.ranking import weigh_evidence
from orchestrator.core.diagnosis.evidence.traces import Lead, MirroredPod, Traces
from orchestrator.core.diagnosis.observations.file_states import read_file_states
from orchestrator.core.diagnosis.observations.stored_pods import read_stored_pods
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Indication
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.errors import OrchestratorError
from orchestrator.kubernetes.fields import without_keys

_TIMEOUT_S = 20
"""How long the verdict waits for the WAL, and for a backup."""
_ACTION_WINDOWS_S = (3600, 24 * 3600)
"""The WAL is read further back only if it has no recent changes by users."""
_MAX_BACKUP_BYTES = 256 << 20


async def gather_evidence(
    session: Session, observations: Observations, diagnosis: Diagnosis, named: SnapshotSettings | None
) -> tuple[Indication, ...]:
    """``named`` has the settings of the operator's `--snapshot`."""
    traces = Traces(observations, diagnosis.state, backup=named)
    if not queries.needs_evidence(traces, diagnosis.verdict):
        return ()
    cluster = await session.cluster(needs=())
    cluster.reporter.note("looking for differences and recent changes")
    files, mirrored = await asyncio.gather(
        ask(cluster, queries.file_queries(traces), read_file_states),
        ask(cluster, queries.mirror_queries(traces), read_mirrored_pods),
    )
    traces = replace(traces, files={**observations.files, **files}, mirrored=mirrored)
    has_cause = queries.has_confirmed_cause(diagnosis.state, diagnosis.verdict)
    if not has_cause and queries.needs_backup(traces):
        traces = await _with_backup(traces, session)
    if not has_cause and queries.needs_actions(traces):
        traces = await _with_actions(traces, session)
    return weigh_evidence(traces, diagnosis.text, has_cause=has_cause)


def read_mirrored_pods(facts: Mapping[str, str]) -> list[MirroredPod]:
    mirrored = []
    for stored in read_stored_pods(facts):
        reader = SettingsReader()
        reader.add_value(stored.key, stored.value)
        for (pod,) in reader.result().pods.values():
            mirrored.append(MirroredPod(stored.seen_s, pod))
    return mirrored


async def _with_backup(traces: Traces, session: Session) -> Traces:
    found = traces.observations.backups
    doubts = traces.observations.doubts
    if not found:
        found, doubts = await find_backups(await session.cluster(needs=()))
    # A backup's settings become commands to undo a change.
    backups = {address: backup for address, backup in found.items() if address not in doubts}
    if not backups:
        return traces
    address = max(backups, key=lambda address: backups[address].taken_at_s)
    unread = traces.with_gap(f"The newest backup was not compared; for that, add --snapshot {address}.")
    if backups[address].size_bytes > _MAX_BACKUP_BYTES or address.endswith(".age"):
        return unread
    reader = SettingsReader()
    try:
        async with asyncio.timeout(_TIMEOUT_S):
            source = await load_snapshot(SnapshotRequest.parse(address, None), session)
        open_snapshot(source.path, reader)
    except TimeoutError:
        return unread
    except OrchestratorError as error:
        return traces.with_gap(f"The newest backup was not compared: {error.message}.")
    return replace(traces, backup=reader.result())


async def _with_actions(traces: Traces, session: Session) -> Traces:
    try:
        async with asyncio.timeout(_TIMEOUT_S):
            return replace(traces, actions=await _read_actions(session, traces.observations.now_s))
    except TimeoutError:
        return traces.with_gap("The WAL took too long to read; `changes` lists recent API changes.")
    except OrchestratorError as error:
        return traces.with_gap(f"Recent API changes could not be read: {error.message}.")


async def _read_actions(session: Session, now_s: float) -> list[Lead]:
    """Unlike `changes`, do not take a snapshot for the earlier values: the cluster is already in trouble."""
    wal = await open_wal((), None, session, await session.cluster(needs=()))
    for window_s in _ACTION_WINDOWS_S:
        async with infer_writes(wal, key_filter(), session.new_spool(), now_s - window_s) as writes:
            if actions := await asyncio.to_thread(_actions_in, writes, now_s):
                return actions
    return []


def _actions_in(writes: WalWrites, now_s: float) -> list[Lead]:
    earlier = {key: value for key, value in writes.earlier.items() if value}
    edits = find_edits(writes.log.writes(), writes.prefix, ObjectReader(read_schema(), without_keys), earlier)
    return find_actions(ActionFinder().add_all(edits).actions, now_s)

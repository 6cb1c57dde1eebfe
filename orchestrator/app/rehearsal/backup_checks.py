"""Check a backup as `plan` would, so that a rehearsal does not pass what a restore refuses."""

from collections.abc import Iterable
from pathlib import Path

from orchestrator.adapters.objects.at_rest import EncryptionKeys
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.session.authorities import compare_ca
from orchestrator.app.session.checking import run_preflight
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.key_trial import EncryptedValues
from orchestrator.app.session.local_snapshot import ReadableSnapshot, reading_progress
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_checks import check_objects
from orchestrator.app.session.snapshot_scan import scan_snapshot
from orchestrator.app.session.terminal import interruptible
from orchestrator.core.checks.key_trial import check_chosen_keys
from orchestrator.core.checks.snapshot import check_has_objects, check_replay_is_confirmed
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, sort_findings, unchecked
from orchestrator.core.rehearsal.backup_checks import about_the_backup
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.kubernetes.contents import Contents, ContentsReader
from orchestrator.ports import Reporter

_UNCHECKED = "whether `plan` accepts this backup"


async def check_backup(source: ReadableSnapshot, keys: EncryptionKeys | None, session: Session) -> tuple[Finding, ...]:
    """``keys`` are those of `--encryption-config`. Raises SnapshotError if the file is damaged."""
    snapshot, contents = _read(source.path, session.reporter)
    findings = [*check_has_objects(contents), *check_replay_is_confirmed(snapshot)]
    if keys and contents.encryption:
        findings += check_chosen_keys(EncryptedValues.of(snapshot.keys, contents.prefix).unreadable_with(keys))
    if session.has_inventory:
        try:
            findings += await _check_against_masters(source, await session.cluster(needs=()))
        except OrchestratorError as error:  # the rehearsal itself may not need the masters
            findings.append(unchecked(Check.OTHER_CLUSTER, "", f"{_UNCHECKED}: {error.message}", ""))
    elif contents.encryption and not keys:
        what = "whether the masters' keys decrypt the snapshot"
        findings.append(unchecked(Check.ENCRYPTION_KEY, "", what, "add -i or --encryption-config"))
    return sort_findings(dict.fromkeys(findings))


def check_file_alone(source: ReadableSnapshot, reporter: Reporter) -> tuple[Finding, ...]:
    """Run the checks that need neither SSH nor keys. Raises SnapshotError if the file is damaged."""
    snapshot, contents = _read(source.path, reporter)
    return (*check_has_objects(contents), *check_replay_is_confirmed(snapshot))


def _read(path: Path, reporter: Reporter) -> tuple[ParsedSnapshot, Contents]:
    reader = ContentsReader()
    with interruptible(), reading_progress(path, reporter) as progress:
        snapshot = open_snapshot(path, reader, allow_unhashed=True, progress=progress)
    return snapshot, reader.result()


async def _check_against_masters(source: ReadableSnapshot, whole: Cluster) -> Iterable[Finding]:
    cluster = whole.skip_workers(whole.inventory.workers)
    overrides = frozenset({Check.UNHASHED})  # the result has a note on that
    scan = await scan_snapshot(cluster, source.path, overrides)
    preflight = await run_preflight(
        cluster,
        scan.facts,
        overrides,
        backup_metadata=source.metadata,
        nodes=scan.nodes,
        settings=scan.settings,
        all_must_answer=False,
    )
    observation = preflight.observation
    other_ca = await compare_ca(cluster, scan.outlines, observation.facts_by_host)
    objects = await check_objects(cluster, scan, observation.facts_by_host)
    findings = list(about_the_backup((*preflight.findings, *other_ca, *objects), observation.facts_by_host))
    for host in cluster.inventory.hosts_to_stop:
        if host.name not in observation.facts_by_host:
            what = f"{_UNCHECKED}: the host could not be examined"
            findings.append(unchecked(Check.OTHER_CLUSTER, host.name, what, "`check` says why"))
    return findings

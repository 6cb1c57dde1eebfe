"""The result of a rehearsal (a trial restore into a temporary etcd), as text and as JSON."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Literal, override

from orchestrator.core.checks import blockers
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.rehearsal.api import ApiRehearsal
from orchestrator.core.rehearsal.rebuild import RebuildTrial
from orchestrator.core.rehearsal.result import Rehearsal
from orchestrator.core.report.findings import group_findings
from orchestrator.core.report.output import Lines, Summary
from orchestrator.core.text import format_duration, format_size, join_names, pluralize, printable, truncate_list
from orchestrator.errors import OrchestratorError, RefusedError
from orchestrator.etcd.snapshot import UNHASHED_NOTE
from orchestrator.frozen import Document, Frozen, HashNumber


class StoreFingerprint(Frozen):
    """The revision and the HashKV that together identify the content of an etcd store."""

    revision: int
    hash_kv: HashNumber


class RehearsalDocument(Document):
    """The verdict and the measurements of a rehearsal.

    Attributes:
        path: The location of the snapshot.
        host: The host on which the rehearsal ran. It is empty for the laptop.
        is_good: Whether etcd serves the snapshot, no finding is a blocker, and the API server, if one was started, can
            read all of it.
        revision: The revision that the restored etcd reported.
        hash_kv: The HashKV that the restored etcd reported.
        expected: The revision and the HashKV that were computed from the snapshot file.
        restore_s: How long the restore took.
        start_s: How long etcd then took to respond.
        manual_outage_s: The estimated outage of a real restore with etcd's own tool (the manual strategy).
        aided_outage_s: The estimated outage of a real restore by the distribution's agent (the aided strategy).
        api: The result of the API server check, or null if no API server was started.
        findings: What a restore's checks say about the backup. Most of them need an inventory.
        rebuild: The checks of the backup's secrets archive, or null if it has none.
    """

    kind: Literal["rehearsal"] = "rehearsal"
    path: str
    host: str
    is_good: bool
    etcd_version: str
    revision: int
    hash_kv: HashNumber
    expected: StoreFingerprint
    live_keys: int
    size_bytes: int
    restore_s: float
    start_s: float
    manual_outage_s: int
    aided_outage_s: int
    api: ApiRehearsal | None
    findings: tuple[Finding, ...] = ()
    rebuild: RebuildTrial | None = None


def rehearsal_lines(rehearsal: Rehearsal) -> Iterator[tuple[str, str]]:
    """Yield labelled lines with the verdict first, followed by the measurements."""
    snapshot, served = rehearsal.snapshot, rehearsal.served_hash
    if rehearsal.is_good and rehearsal.fails_rebuild:
        yield (
            "result",
            "etcd restored the file and serves exactly its content, but the backup cannot rebuild the masters",
        )
    elif rehearsal.is_good:
        yield "result", "good: etcd restored the file and serves exactly its content"
    elif rehearsal.is_served and blockers(rehearsal.findings):
        yield "result", "NOT good: etcd serves the file, but a restore from it would fail"
    elif rehearsal.is_served:
        yield "result", "NOT good: etcd serves the file, but the API server cannot read all of it"
    else:
        yield "result", "NOT good: the data that etcd serves differs from the file"
        yield "expected", f"revision {snapshot.revision}, HashKV {snapshot.hash_kv}"
    yield "etcd", f"{rehearsal.etcd_version}, on {rehearsal.host or 'this laptop'}"
    yield "revision", str(served.revision)
    yield "HashKV", str(served.hash_kv)
    yield "content", f"{pluralize(snapshot.live_keys, 'key')}, {format_size(snapshot.size_bytes)}"
    restore_time, start_time = format_duration(rehearsal.restore_s), format_duration(rehearsal.start_s)
    yield "time", f"{restore_time} to restore, {start_time} until etcd responded"
    if rehearsal.is_good:
        outage = format_duration(rehearsal.outage_s("manual"))
        aided = format_duration(rehearsal.outage_s("aided"))
        if rehearsal.may_be_kublr and aided != outage:
            outage += f" ({aided} with Kublr's agent)"
        yield "downtime", f"control plane outage of about {outage} in a real restore, on equally fast masters"
    if rehearsal.api:
        yield from _api_lines(rehearsal.api)
    if rehearsal.is_good and not snapshot.hashed:
        yield "note", UNHASHED_NOTE
    yield from _finding_lines(rehearsal.findings)
    if rehearsal.rebuild:
        yield from _finding_lines(each for each in rehearsal.rebuild.findings if each not in rehearsal.findings)
        yield "rebuild", printable(_rebuild_verdict(rehearsal.rebuild))
    elif rehearsal.is_served:
        yield "rebuild", "not checked: no secrets archive was found beside this backup"


def _finding_lines(findings: Iterable[Finding]) -> Iterator[tuple[str, str]]:
    """Yield the worst finding last."""
    labels = {Severity.BLOCK: "blocker", Severity.WARN: "warning", Severity.INFO: "note"}
    for hosts, finding in reversed(list(group_findings(tuple(findings)))):
        text = "; ".join(filter(None, (finding.what, finding.remedy)))
        yield labels[finding.severity], printable(f"{finding.name} on {hosts}: {text}")


def _rebuild_verdict(trial: RebuildTrial) -> str:
    if trial.is_possible is None:
        return "not checked"
    if not trial.is_possible:
        return "NOT possible from this backup as it is"
    if trial.same_addresses_only:
        return f"possible on the same addresses only: {trial.same_addresses_only}"
    return f"possible, also on other addresses: the files of {join_names(trial.hosts)} pass the checks"


def rehearsal_error(address: str, rehearsal: Rehearsal) -> RefusedError | None:
    if blocking := blockers(rehearsal.findings):
        return RefusedError(f"{address} failed the rehearsal: {printable(blocking[0].what)}")
    if not rehearsal.is_good:
        reason = "etcd does not serve the snapshot's data; take another backup"
        return RefusedError(f"{address} failed the rehearsal: {reason}")
    if rehearsal.fails_rebuild:
        return RefusedError(
            f"{address} can be restored on masters that still have their files, but cannot rebuild them"
        )
    return None


def _api_lines(api: ApiRehearsal) -> Iterator[tuple[str, str]]:
    yield "API server", f"{api.version}, ready after {format_duration(api.ready_s)}"
    yield "listed", f"{pluralize(api.objects, 'object')} of {pluralize(api.resources, 'resource')}"
    for fault in truncate_list(api.faults):
        yield "fault", fault
    if api.unread:
        yield "not listed", f"{join_names(api.unread)}: they need a conversion webhook that runs in the cluster"


def rehearsal_json(path: str, rehearsal: Rehearsal) -> RehearsalDocument:
    """Build the document with the verdict and the measurements of a rehearsal."""
    snapshot, served = rehearsal.snapshot, rehearsal.served_hash
    return RehearsalDocument(
        path=path,
        host=rehearsal.host,
        is_good=rehearsal.is_good,
        etcd_version=rehearsal.etcd_version,
        revision=served.revision,
        hash_kv=served.hash_kv,
        expected=StoreFingerprint(revision=snapshot.revision, hash_kv=snapshot.hash_kv),
        live_keys=snapshot.live_keys,
        size_bytes=snapshot.size_bytes,
        restore_s=round(rehearsal.restore_s, 1),
        start_s=round(rehearsal.start_s, 1),
        manual_outage_s=rehearsal.outage_s("manual"),
        aided_outage_s=rehearsal.outage_s("aided"),
        api=rehearsal.api,
        findings=rehearsal.findings,
        rebuild=rehearsal.rebuild,
    )


@dataclass(frozen=True)
class RehearsalResult(Summary):
    """A rehearsal of the snapshot at ``address``. ``report`` is the path of its HTML page, if one was written."""

    address: str
    rehearsal: Rehearsal
    report: str = ""

    @property
    @override
    def error(self) -> OrchestratorError | None:
        return rehearsal_error(self.address, self.rehearsal)

    @override
    def lines(self) -> Lines:
        return (*rehearsal_lines(self.rehearsal), *([("report", self.report)] if self.report else ()))

    @override
    def document(self) -> RehearsalDocument:
        return rehearsal_json(self.address, self.rehearsal)

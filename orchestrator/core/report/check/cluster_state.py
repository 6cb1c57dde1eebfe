"""A cluster's state, as a table and as JSON."""

from collections.abc import Iterator

from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.state import ClusterState, Data, Flaw, Member, ServiceKind, Source, SourceKind
from orchestrator.core.diagnosis.verdict import Question, Remedy
from orchestrator.core.diagnosis.wording import candidate_labels
from orchestrator.core.text import format_utc
from orchestrator.frozen import Frozen

_UNKNOWN = "?"
_FLAWS = {
    Flaw.ABSENT: "no database",
    Flaw.DAMAGED: "damaged",
    Flaw.EMPTY: "empty",
    Flaw.NEW: "started empty",
    Flaw.DETACHED: "files deleted",
}


def state_rows(state: ClusterState) -> Iterator[tuple[str, ...]]:
    """Yield a header, a row for each member, and one for each host that has only an API server."""
    words = {True: "ready", False: "not ready", None: _UNKNOWN}
    api = {service.host: words[service.works] for service in state.services if service.kind is ServiceKind.API_SERVER}
    yield "master", "ssh", "etcd", "data", "API server"
    for member in state.members:
        api_server = api.pop(member.host, "-" if member.reachable else _UNKNOWN)
        yield member.host, _access(member), _etcd(member, state), _data(member, state), api_server
    examined = {service.host for service in state.services if service.kind is ServiceKind.CERTIFICATES}
    yield from ((host, "ok" if host in examined else "failed", "-", "-", word) for host, word in api.items())


def _access(member: Member) -> str:
    if member.is_lost:
        return "lost"
    return {True: "ok", False: "unreachable", None: "failed"}[member.reachable] if member.in_inventory else "no host"


def _etcd(member: Member, state: ClusterState) -> str:
    if member.serves:
        return "no writes" if member.skips_writes else "healthy"
    if not member.running:
        return {True: "down", False: "not set up", None: _UNKNOWN}[member.configured]
    if member.data is Data.FOREIGN:
        return "separate"
    if member.reaches_peers is False:
        return "isolated"
    return "no quorum" if state.has_quorum is False else "running"


def _data(member: Member, state: ClusterState) -> str:
    if member.data is Data.UNKNOWN or (state.split_sides and member.data is Data.FOREIGN):
        word = "present" if member.written_s else _UNKNOWN
    elif state.loss and member.serves:
        word = "emptied" if state.loss.at else _FLAWS[Flaw.NEW]
    elif member.data is Data.SOUND:
        word = "intact"
    else:
        word = member.data
    return f"{word}, rev {member.revision}" if member.revision else word


def candidate_rows(state: ClusterState) -> Iterator[tuple[str, ...]]:
    labels = candidate_labels(state)
    yield "data", "date", "Nodes", "objects", "note"
    for source in state.candidates:
        entry = _candidate_json(source, state)
        counts = (_UNKNOWN if count is None else str(count) for count in (entry.nodes, entry.objects))
        yield labels[source.address], entry.until_utc or _UNKNOWN, *counts, _note(entry, labels)


def _note(entry: CandidateEntry, labels: dict[str, str]) -> str:
    if entry.flaw:
        return f"unusable: {_FLAWS[entry.flaw]}" + (f", {entry.address}" if entry.kind is SourceKind.COPY else "")
    if entry.same_as:
        return f"same as {labels[entry.same_as]}"
    return entry.address


class MemberEntry(Frozen):
    """A master, or a member that only etcd lists.

    Attributes:
        reachable: Null if the host responded, but was too slow or refused the login.
        is_lost: Whether `--without` or `--gone` lists it, and nothing contradicts that.
        serves: Whether it is part of this cluster's working quorum.
    """

    host: str
    id: str | None
    reachable: bool | None
    is_lost: bool
    configured: bool | None
    running: bool | None
    cluster_id: str | None
    votes: bool
    serves: bool | None
    reaches_peers: bool | None
    data: Data
    revision: int | None
    written_at_utc: str | None


class ServiceEntry(Frozen):
    """Whether a service works, as seen on one host."""

    kind: ServiceKind
    host: str
    works: bool | None


class SourceEntry(Frozen):
    """Data to restore from. ``until_utc`` includes the WAL that continues it."""

    kind: SourceKind
    address: str
    is_ours: bool | None
    until_utc: str


class CandidateEntry(Frozen):
    """Data that was compared for a restore. The counts are null if it was not read.

    Attributes:
        objects: Excludes Events, Leases and other objects that a control plane renews by itself.
        same_as: The address of an earlier candidate that has the same objects.
    """

    kind: SourceKind
    address: str
    until_utc: str | None
    nodes: int | None
    objects: int | None
    flaw: Flaw | None
    same_as: str | None


class StateEntry(Frozen):
    """What was observed. Null means that something is not known.

    Attributes:
        sources: Searched for only if a restore may be needed.
        verdict: `none` if the cluster is healthy; otherwise a remedy, or a question that only the operator can answer.
    """

    members: tuple[MemberEntry, ...]
    has_quorum: bool | None
    data_agrees: bool | None
    services: tuple[ServiceEntry, ...]
    sources: tuple[SourceEntry, ...]
    verdict: Remedy | Question
    candidates: tuple[CandidateEntry, ...] = ()


def state_json(diagnosis: Diagnosis) -> StateEntry:
    state = diagnosis.state
    return StateEntry(
        members=tuple(map(_member_json, state.members)),
        has_quorum=state.has_quorum,
        data_agrees=state.data_agrees,
        services=tuple(ServiceEntry(kind=part.kind, host=part.host, works=part.works) for part in state.services),
        sources=tuple(map(_source_json, state.sources)),
        verdict=diagnosis.verdict.step,
        candidates=tuple(_candidate_json(source, state) for source in diagnosis.candidates),
    )


def _member_json(member: Member) -> MemberEntry:
    return MemberEntry(
        host=member.host,
        id=member.id or None,
        reachable=member.reachable,
        is_lost=member.is_lost,
        configured=member.configured,
        running=member.running,
        cluster_id=member.cluster_id or None,
        votes=member.votes,
        serves=member.serves,
        reaches_peers=member.reaches_peers,
        data=member.data,
        revision=member.revision or None,
        written_at_utc=format_utc(member.written_s) if member.written_s else None,
    )


def _source_json(source: Source) -> SourceEntry:
    until_utc = format_utc(source.newness[0])
    return SourceEntry(kind=source.kind, address=source.address, is_ours=source.is_ours, until_utc=until_utc)


def _candidate_json(source: Source, state: ClusterState) -> CandidateEntry:
    data_summary = source.data_summary
    first = next(filter(source.has_same_objects, state.candidates))
    same_as = None if first is source else first.address
    until_utc = format_utc(source.reach_s) if source.reach_s else None
    return CandidateEntry(
        kind=source.kind,
        address=source.address,
        until_utc=until_utc,
        nodes=len(data_summary.facts.nodes) if data_summary else None,
        objects=data_summary.objects if data_summary else None,
        flaw=source.flaw,
        same_as=same_as,
    )

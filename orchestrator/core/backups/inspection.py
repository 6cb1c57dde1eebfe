"""The output of `snapshot inspect` and `snapshot verify`, as text and as JSON."""

from collections import Counter
from collections.abc import Iterator
from datetime import datetime
from typing import Literal

from orchestrator.core.text import and_more, format_age, format_size, join_names, pluralize, printable
from orchestrator.etcd.details import Bump, SnapshotStats
from orchestrator.etcd.ids import predict_ids
from orchestrator.etcd.snapshot import UNHASHED_NOTE, SnapshotFacts
from orchestrator.etcd.verify import Trailer, Verification
from orchestrator.frozen import Document, Frozen
from orchestrator.kubernetes.contents import Contents

Lines = tuple[tuple[str, str], ...]
"""Labelled lines: (label, value) pairs in display order."""


class PredictedIds(Frozen):
    """The ids that etcd will have if etcdutl restores the snapshot with a given cluster token.

    Attributes:
        token: The cluster token.
        cluster: The cluster id.
        members: The id of each member, by member name.
    """

    token: str
    cluster: str
    members: dict[str, str]


class SnapshotDetails(SnapshotStats):
    """Further statistics of a snapshot file.

    ``storage_version`` and ``downgrade_to`` repeat the values in the ``snapshot`` field of the enclosing document.
    """

    storage_version: str | None
    downgrade_to: str | None


class Inspection(Document):
    """The description of a snapshot file.

    Attributes:
        snapshot: The main properties of the file, such as its size, revision and HashKV.
        contents: A summary of the Kubernetes objects in the file. It is empty if Kubernetes did not write the data.
        kubernetes_versions: The versions of the API servers: several in the middle of an upgrade, and none if unknown.
        ids: The cluster and member ids after a restore, if they were requested.
        bump: The revision and the HashKV after a restore with a revision bump, if they were requested.
    """

    kind: Literal["snapshot"] = "snapshot"
    path: str
    snapshot: SnapshotFacts
    details: SnapshotDetails
    contents: Contents
    kubernetes_versions: tuple[str, ...] = ()
    ids: PredictedIds | None = None
    bump: Bump | None = None


class VerificationDocument(Verification, Document):
    """The result of `snapshot verify`. ``is_sound`` is the overall verdict: whether the file can be restored."""

    kind: Literal["verification"] = "verification"


def ids_after_restore(initial_cluster: dict[str, tuple[str, ...]], token: str) -> PredictedIds:
    """Predict the ids that a restore with these members and this cluster token produces."""
    ids = predict_ids(initial_cluster, token)
    return PredictedIds(token=token, cluster=ids.cluster, members=dict(ids.members))


def verification_json(verification: Verification) -> VerificationDocument:
    return VerificationDocument(**{name: getattr(verification, name) for name in Verification.model_fields})


def describe_verdict(verification: Verification) -> str:
    if verification.is_whole:
        return "intact"
    if verification.is_sound:
        return "intact: every page is valid, but the file has no sha256"
    return "NOT intact: do not restore it"


def verification_lines(verification: Verification) -> Lines:
    """Return labelled lines for the result of a verification: at most six, plus one for each defect that is listed."""
    trailers = {
        Trailer.MATCHES: "matches the file",
        Trailer.ALTERED: "does NOT match: the file was altered after it was saved",
        Trailer.MISSING: "missing",
    }
    lines = [
        ("result", describe_verdict(verification)),
        ("size", f"{format_size(verification.size_bytes)} ({verification.size_bytes:,} bytes)"),
        ("sha256", trailers[verification.trailer]),
    ]
    if verification.pages:
        pages = f"{verification.pages_read:,} of {verification.pages:,}"
        page_size = format_size(verification.page_size_bytes or 0)
        lines.append(("pages", f"{pages} in use, all read ({page_size} each)"))
    lines += [("damage", text) for text in verification.damages]
    if rest := verification.damage_count - len(verification.damages):
        lines.append(("", and_more(rest)))
    revisions = pluralize(verification.readable_entries, "revision")
    readable = f"{revisions} of keys, up to revision {verification.readable_revision:,}"
    lines.append(("readable", readable if verification.readable_entries else "no keys"))
    if verification.is_sound and not verification.is_whole:
        lines.append(("note", UNHASHED_NOTE))
    return tuple(lines)


def etcd_lines(inspection: Inspection) -> Lines:
    """Return labelled lines with the snapshot's etcd statistics, under the names that etcd's own tools use."""
    snapshot, details = inspection.snapshot, inspection.details
    checksum_note = "" if snapshot.hashed else f" ({UNHASHED_NOTE})"
    compacted = "never" if snapshot.compacted_revision == -1 else f"at {snapshot.compacted_revision}"
    lines = [
        ("file", inspection.path),
        ("size", f"{format_size(snapshot.size_bytes)} ({snapshot.size_bytes:,} bytes)"),
        ("sha256", snapshot.sha256 + checksum_note),
        (
            "hash",
            f"{details.status_hash:x}, as `etcdutl snapshot status` prints it; it identifies this file, not its data",
        ),
        ("revision", f"{snapshot.last_entry_revision}, compacted {compacted}"),
        (
            "keys",
            f"{snapshot.live_keys:,} live (totalKey of etcd 3.6), {snapshot.total_entries:,} entries (3.4 and 3.5)",
        ),
        ("HashKV", f"{snapshot.hash_kv} at revision {snapshot.revision}, which every restored member must have"),
        ("etcd", _describe_versions(inspection)),
        (
            "members",
            join_names([f"{member.name or 'unnamed'} ({member.id})" for member in snapshot.members]) or "unknown",
        ),
        ("alarms", join_names(snapshot.alarms) or "none"),
        ("auth", _describe_auth(details)),
        ("leases", f"{details.leases:,}"),
    ]
    if inspection.ids:
        lines.append(("cluster id", f"{inspection.ids.cluster} with the token {inspection.ids.token}"))
        lines += [(name, f"member id {member}") for name, member in inspection.ids.members.items()]
    if bump := inspection.bump:
        lines.append(("bumped", f"by {bump.amount:,}: HashKV {bump.hash_kv} at revision {bump.revision}"))
    return tuple(lines)


def _describe_versions(inspection: Inspection) -> str:
    snapshot = inspection.snapshot
    parts = [f"cluster version {snapshot.cluster_version or 'unknown'}"]
    parts += [f"storage version {snapshot.storage_version}"] if snapshot.storage_version else []
    parts += [f"term {snapshot.term}"] if snapshot.term is not None else ["saved by an etcd before 3.5"]
    parts += [f"downgrade to {snapshot.downgrade_to} in progress"] if snapshot.downgrade_to else []
    return ", ".join(parts)


def _describe_auth(details: SnapshotStats) -> str:
    accounts = f"{pluralize(details.users, 'user')}, {pluralize(details.roles, 'role')}"
    return f"enabled, {accounts}" if details.auth_enabled else f"off{f', {accounts}' if details.users else ''}"


def kubernetes_lines(inspection: Inspection, now_s: float) -> Lines:
    """Return labelled lines about the Kubernetes objects in the snapshot, or no lines if it has none."""
    contents = inspection.contents
    if not contents.nodes and not contents.kube_system_uid:
        return ()
    drivers = Counter(volume.driver for volume in contents.volumes)
    sources = ", ".join(f"{number} {driver}" for driver, number in sorted(drivers.items()))
    definitions = [definition.name for definition in contents.definitions]
    none = "none that can be read" if contents.unreadable else "none"
    lines = [
        ("version", _describe_kubernetes(inspection.kubernetes_versions)),
        ("cluster", f"kube-system has UID {contents.kube_system_uid or 'unknown'}, keys below {contents.prefix}"),
        ("time", _describe_snapshot_time(contents, now_s)),
        ("Nodes", f"{len(contents.nodes)}: {join_names(contents.nodes)}"),
        ("API servers", join_names(contents.master_leases) or "no leases"),
        ("PVs", sources or none),
        ("PVCs", f"{len(contents.claims)}"),
        ("CRDs", f"{len(definitions)}: {join_names(definitions)}".rstrip(": ")),
        ("webhooks", join_names([f"{hook.name} ({hook.failure_policy})" for hook in contents.webhooks]) or none),
        ("Secrets", "; ".join(_describe_secrets(contents))),
    ]
    if contents.unreadable:
        lines.append(("unreadable", f"{pluralize(contents.unreadable, 'object')} could not be read"))
    return tuple(lines)


def _describe_kubernetes(versions: tuple[str, ...]) -> str:
    if not versions:
        return "unknown: no API server has a readable mirror pod"
    names = printable(join_names(versions))
    return names if len(versions) == 1 else f"{names}: taken in the middle of an upgrade"


def _describe_snapshot_time(contents: Contents, now_s: float) -> str:
    if not contents.newest_renewal_utc:
        return "unknown: no node leases"
    moment = datetime.fromisoformat(contents.newest_renewal_utc)
    ago = format_age(now_s - moment.timestamp())
    return f"{moment:%Y-%m-%d %H:%M:%S} UTC, {ago} ago, from the newest renewal of a node's lease"


def _describe_secrets(contents: Contents) -> Iterator[str]:
    for encryption in contents.encryption:
        if encryption.resource == "secrets":
            yield f"{encryption.objects:,} encrypted by {encryption.provider}, key {encryption.key or 'unnamed'}"
    yield f"{contents.plain_secrets:,} readable by anyone who has the file"


def resource_rows(contents: Contents) -> tuple[tuple[int, str, str], ...]:
    """Return a row of (object count, resource, counts by namespace) for each resource, largest first."""
    totals: Counter[str] = Counter()
    namespaces: dict[str, list[str]] = {}
    for row in contents.objects:
        totals[row.resource] += row.objects
        if row.namespace:
            namespaces.setdefault(row.resource, []).append(f"{row.namespace} {row.objects:,}")
    return tuple((number, name, join_names(namespaces.get(name, []))) for name, number in totals.most_common())

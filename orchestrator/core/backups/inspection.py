"""The documents of `snapshot inspect` and `snapshot verify`, and the words for them. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from datetime import datetime
from typing import Literal

from orchestrator.core.model.document import Document
from orchestrator.core.text import format_duration, format_size, join_names, pluralize
from orchestrator.etcd.details import Bump, Details
from orchestrator.etcd.ids import predict_ids
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.etcd.verify import Trailer, Verification
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.contents import Contents

Lines = tuple[tuple[str, str], ...]


class Ids(Frozen):
    """The ids after a restore with that token and these members, by etcdutl or by an agent that uses it."""

    token: str
    cluster: str
    members: dict[str, str]  # name -> id


class SnapshotDetails(Details):
    """The figures of a snapshot file. The two versions are also in `snapshot`."""

    storage_version: str | None
    downgrade_to: str | None


class Inspection(Document):
    """A snapshot file. ``contents`` are the Kubernetes objects in it, empty if the store is not Kubernetes's."""

    kind: Literal["snapshot"] = "snapshot"
    path: str
    snapshot: SnapshotFacts
    details: SnapshotDetails
    contents: Contents
    ids: Ids | None = None
    bump: Bump | None = None


class VerificationDocument(Verification, Document):
    """The verdict of `snapshot verify`; ``is_whole`` sums it up."""

    kind: Literal["verification"] = "verification"


def ids_of(initial_cluster: dict[str, tuple[str, ...]], token: str) -> Ids:
    found = predict_ids(initial_cluster, token)
    return Ids(token=token, cluster=found.cluster, members=dict(found.members))


def verification_json(found: Verification) -> VerificationDocument:
    """The verdict of `snapshot verify`."""
    return VerificationDocument(**{name: getattr(found, name) for name in Verification.model_fields})


def verification_lines(found: Verification) -> Lines:
    """Labels and values of a verification: at most six lines, plus one for each described damage."""
    trailers = {
        Trailer.FITS: "matches the file",
        Trailer.ALTERED: "does NOT match: the file was altered after it was saved",
        Trailer.MISSING: "missing at the end (a copied member/snap/db?): the file cannot be proven intact",
    }
    lines = [("result", "intact" if found.is_whole else "NOT intact: do not restore it")]
    lines += [
        ("size", f"{format_size(found.size_bytes)} ({found.size_bytes:,} bytes)"),
        ("sha256", trailers[found.trailer]),
    ]
    if found.pages:
        page = f"of {format_size(found.page_size_bytes or 0)}"
        lines.append(("pages", f"{found.pages_read:,} of {found.pages:,} {page} in use, all read"))
    lines += [("damage", text) for text in found.damages]
    if more := found.damage_count - len(found.damages):
        lines.append(("", f"and {more:,} more"))
    readable = f"{pluralize(found.readable_entries, 'revision')} of keys, up to revision {found.readable_revision:,}"
    lines.append(("readable", readable if found.readable_entries else "no keys"))
    return tuple(lines)


def etcd_lines(found: Inspection) -> Lines:
    """etcd's own figures. The hash and the numbers of keys have the names that etcd's tools use."""
    facts, details = found.snapshot, found.details
    hashed = "" if facts.hashed else " (none at the end of the file: it cannot be proven intact)"
    lines = [
        ("file", found.path),
        ("size", f"{format_size(facts.size_bytes)} ({facts.size_bytes:,} bytes)"),
        ("sha256", facts.sha256 + hashed),
        (
            "hash",
            f"{details.status_hash:x}, as `etcdutl snapshot status` prints it; it identifies this file, not its data",
        ),
        ("revision", f"{facts.last_entry_revision}, compacted at {facts.compacted_revision}".replace("at -1", "never")),
        ("keys", f"{facts.live_keys:,} live (totalKey of etcd 3.6), {facts.total_entries:,} entries (3.4 and 3.5)"),
        ("HashKV", f"{facts.hash_kv} at revision {facts.revision}, which every restored member must have"),
        ("etcd", _versions(found)),
        ("members", join_names([f"{member.name} ({member.id})" for member in facts.members]) or "unknown"),
        ("alarms", join_names(facts.alarms) or "none"),
        ("auth", _auth(details)),
        ("leases", f"{details.leases:,}"),
    ]
    if found.ids:
        lines.append(("cluster id", f"{found.ids.cluster} with the token {found.ids.token}"))
        lines += [(name, f"member id {member}") for name, member in found.ids.members.items()]
    if bump := found.bump:
        lines.append(("bumped", f"by {bump.amount:,}: HashKV {bump.hash_kv} at revision {bump.revision}"))
    return tuple(lines)


def _versions(found: Inspection) -> str:
    facts = found.snapshot
    words = [f"cluster version {facts.cluster_version or 'unknown'}"]
    words += [f"storage version {facts.storage_version}"] if facts.storage_version else []
    words += [f"term {facts.term}"] if facts.term is not None else ["saved by an etcd before 3.5"]
    words += [f"downgrade to {facts.downgrade_to} in progress"] if facts.downgrade_to else []
    return ", ".join(words)


def _auth(details: Details) -> str:
    accounts = f"{pluralize(details.users, 'user')}, {pluralize(details.roles, 'role')}"
    return f"enabled, {accounts}" if details.auth_enabled else f"off{f', {accounts}' if details.users else ''}"


def kubernetes_lines(found: Inspection, now_s: float) -> Lines:
    """The Kubernetes objects in the file; empty if there are none."""
    contents = found.contents
    if not contents.nodes and not contents.kube_system_uid:
        return ()
    drivers = Counter(volume.driver for volume in contents.volumes)
    sources = ", ".join(f"{number} {driver}" for driver, number in sorted(drivers.items()))
    lines = [
        ("cluster", f"kube-system has UID {contents.kube_system_uid or 'unknown'}, keys below {contents.prefix}"),
        ("time", _clock(contents, now_s)),
        ("nodes", f"{len(contents.nodes)}: {join_names(contents.nodes)}"),
        ("API servers", join_names(contents.master_leases) or "no leases"),
        ("volumes", sources or "none"),
        ("claims", f"{len(contents.claims)}"),
        ("CRDs", f"{len(contents.definitions)}: {join_names([it.name for it in contents.definitions])}".rstrip(": ")),
        ("webhooks", join_names([f"{it.name} ({it.failure_policy})" for it in contents.webhooks]) or "none"),
        ("Secrets", "; ".join(_secrets(contents))),
    ]
    if contents.unreadable:
        lines.append(("unreadable", f"{pluralize(contents.unreadable, 'object')} could not be read"))
    return tuple(lines)


def _clock(contents: Contents, now_s: float) -> str:
    if not contents.newest_renewal_utc:
        return "unknown: no node leases"
    moment = datetime.fromisoformat(contents.newest_renewal_utc)
    ago = format_duration(now_s - moment.timestamp())
    return f"{moment:%Y-%m-%d %H:%M:%S} UTC, {ago} ago, from the newest renewal of a node's lease"


def _secrets(contents: Contents) -> Iterator[str]:
    for it in contents.encryption:
        if it.resource == "secrets":
            yield f"{it.objects:,} encrypted by {it.provider}, key {it.key or 'unnamed'}"
    yield f"{contents.plain_secrets:,} readable by anyone who has the file"


def resource_rows(contents: Contents) -> tuple[tuple[int, str, str], ...]:
    """Rows of (objects, resource, namespaces), most objects first."""
    totals: Counter[str] = Counter()
    spaces: dict[str, list[str]] = {}
    for row in contents.objects:
        totals[row.resource] += row.objects
        if row.namespace:
            spaces.setdefault(row.resource, []).append(f"{row.namespace} {row.objects:,}")
    return tuple((number, name, join_names(spaces.get(name, []))) for name, number in totals.most_common())

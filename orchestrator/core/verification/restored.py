"""Verify that the etcd members were restored from the snapshot.

A health check is not enough: a cluster that ignored the restore is also healthy, has a quorum and agrees with itself.
Each member must pass two checks:

- Its HashKV at the snapshot's last revision equals the HashKV that was computed from the snapshot file.
- Its raft log is new: the member uses none of the data files from before the restore.

Together, the members must have one cluster id, equal hashes and a quorum. No file may be left that would trigger
another restore at the next start.

If a member starts late, the API servers may already have compacted the snapshot's revision. That member can never
report its hash at this revision. It still counts as restored if its raft log is new and its current hash equals the
hash of a member that passed both checks. This is enough, because a HashKV covers every key, including everything that
raft has added since the restore.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from copy import replace
from dataclasses import dataclass

from orchestrator.core.hosts.logs import log_message
from orchestrator.core.model.frozen_text import KUBELET_EXIT
from orchestrator.core.model.outcome import ProbeAnswer, ProbeVerdict
from orchestrator.core.model.restored_state import RestoredState, VerifiedHash
from orchestrator.core.verification.snapshot_hashes import missing_hash_reason
from orchestrator.etcd.members import HashKv, ResponseError, parse_hash_kv, parse_health

MAX_REASON_CHARS = 200


@dataclass(frozen=True, slots=True)
class RestoreOutput:
    """The output of ``templates/host/start/is_restored.sh`` on one host.

    The hash and health fields are HTTP response bodies. File lists have a `device inode birth size path` line per file.

    Attributes:
        hashkv: The HashKV at the snapshot's revision.
        hashkv_now: The HashKV at the member's newest revision.
        files: The member's current data files.
        old_files: The member's data files before the restore.
        armed: The files that would trigger another restore at the next start.
        hashkv_at_start: The HashKV at the snapshot's revision, if it was recorded right after the member started.
        hashkv_round: The HashKV at ``round_revision``. The script requests this hash if etcd cannot hash the
            snapshot's revision, so that the member can be compared with the others.
        round_revision: The member's newest revision, rounded down so that all members use the same one.
        members: The ids of all members of this member's cluster.
        fatal_log_line: The log line in which etcd says why it exited, if it did.
    """

    hashkv: str
    hashkv_now: str
    cluster_id: str
    health: str
    files: str
    old_files: str
    armed: str
    hashkv_at_start: str = ""
    hashkv_round: str = ""
    round_revision: int = 0
    members: frozenset[str] = frozenset()
    fatal_log_line: str = ""


def evaluate_member(host: str, member: RestoreOutput, expected: RestoredState) -> ProbeVerdict:
    """Evaluate whether one member has the snapshot's hash and a new raft log.

    If the snapshot's revision is already compacted, the hash cannot be checked. The verdict is then yes, with a
    ``no_hash_reason`` and no ``verified_hash``, and ``evaluate_cluster`` compares the member with the others. The
    verdict is the same if the hash has yet to be computed from a snapshot, and ``evaluate_cluster`` waits for that
    hash.
    """

    def verdict(answer: ProbeAnswer, reason: str) -> ProbeVerdict:
        return ProbeVerdict(answer, {host: reason})

    if not member.hashkv_now:
        return verdict(ProbeAnswer.NO, explain_no_response(member.fatal_log_line))
    if not member.old_files:
        return verdict(
            ProbeAnswer.WRONG, "the list of the replaced files is missing: cannot verify that its raft log is new"
        )
    if old := find_old_files(member.files, member.old_files):
        return verdict(
            ProbeAnswer.WRONG, f"it ignored the restore, and still runs on the data from before it ({old[0]})"
        )
    if not has_member_files(member.files):
        return verdict(ProbeAnswer.NO, "its database or its WAL was not found: cannot verify that its raft log is new")
    if expected.cluster_id and member.cluster_id and member.cluster_id != expected.cluster_id:
        mismatch = f"its cluster id is {member.cluster_id}, but this restore's is {expected.cluster_id}"
        return verdict(ProbeAnswer.WRONG, f"{mismatch}: it runs on other data")
    if reason := missing_hash_reason(member.hashkv_now):
        return ProbeVerdict(ProbeAnswer.YES, no_hash_reason=reason)
    try:
        newest = parse_hash_kv(member.hashkv_now)
    except ResponseError as error:
        return verdict(ProbeAnswer.WRONG, str(error))
    try:
        hashkv = newest if newest.revision <= expected.revision else _hash_at_snapshot(member, expected)
    except ResponseError as error:
        return ProbeVerdict(ProbeAnswer.YES, no_hash_reason=str(error))
    return _evaluate_hash(host, hashkv, expected, member.cluster_id)


def _hash_at_snapshot(member: RestoreOutput, expected: RestoredState) -> HashKv:
    """Return the member's hash at the snapshot's revision. Raises ResponseError if it has no comparable hash.

    If the API servers have compacted the store, the hash that was recorded at the member's start is used. That is
    enough, because the member received every later revision through raft.
    """
    reason = ""
    for body in (member.hashkv, member.hashkv_at_start):
        try:
            hashkv = parse_hash_kv(body)
        except ResponseError as error:
            reason = reason or f"its HashKV at revision {expected.revision} is no longer available: {error}"
            continue
        if hashkv.compacted_revision == expected.compacted_revision:
            return hashkv
        reason = reason or (
            f"it was compacted at {hashkv.compacted_revision}, the snapshot at {expected.compacted_revision}: "
            "their HashKVs cannot be compared"
        )
    raise ResponseError(reason)


def _evaluate_hash(host: str, hashkv: HashKv, expected: RestoredState, cluster_id: str) -> ProbeVerdict:
    if hashkv.revision < expected.revision:
        reason = f"the member is at revision {hashkv.revision}, the snapshot at {expected.revision}"
        return ProbeVerdict(ProbeAnswer.WRONG, {host: reason})
    if hashkv.hash_kv != expected.hash_kv:
        reason = f"its HashKV at revision {expected.revision} is {hashkv.hash_kv}, not {expected.hash_kv}"
        return ProbeVerdict(ProbeAnswer.WRONG, {host: reason})
    return ProbeVerdict(
        ProbeAnswer.YES,
        verified_hash=VerifiedHash(cluster_id, hashkv.revision, hashkv.hash_kv, hashkv.compacted_revision),
    )


def find_old_files(files: str, files_before: str) -> tuple[str, ...]:
    """Return the paths in ``files`` that have the same inode and birth time as a file in ``files_before``.

    Both lists have a `device inode birth size path` line per file. The device number is ignored, because it may change
    at a reboot. If the file system has no birth times (0), the inode alone decides. That is safe because the old inodes
    cannot be reused: the old data, or a hard link to it, still exists. The database and the WAL may be on different
    disks, so a database is compared only with old databases, and a WAL file only with old WAL files.
    """
    old_identities = _identities(files_before)
    return tuple(path for identity, path in _identities(files).items() if identity in old_identities)


def _identities(files: str) -> dict[tuple[str, str, bool], str]:
    """Return the paths of the database and the WAL files, keyed by inode, birth time, and whether it is a WAL file."""
    paths = {}
    for line in files.splitlines():
        if line.count(" ") < 4:
            continue
        _device, inode, birth, _size, path = line.split(" ", 4)
        is_wal = path.endswith(".wal")
        if is_wal or path.endswith("/snap/db"):
            paths[inode, birth, is_wal] = path
    return paths


def has_member_files(files: str) -> bool:
    """Return whether the list has both a database and a WAL file. An incomplete list cannot be verified."""
    paths = _identities(files).values()
    has_database = any(path.endswith("/snap/db") for path in paths)
    has_wal = any(path.endswith(".wal") for path in paths)
    return has_database and has_wal


def reasons_by_host[Member](members: Mapping[str, Member], explain: Callable[[Member], str | None]) -> dict[str, str]:
    """Return what ``explain`` says about each member, without the members about which it says nothing."""
    reasons = {}
    for host, member in members.items():
        if reason := explain(member):
            reasons[host] = reason
    return reasons


def evaluate_cluster(outputs: dict[str, RestoreOutput], expected: RestoredState) -> ProbeVerdict:
    """Evaluate the restored cluster as a whole, and repeat the checks of each member."""
    verdicts = {host: evaluate_member(host, member, expected) for host, member in outputs.items()}
    reasons = {host: reason for verdict in verdicts.values() for host, reason in verdict.reasons.items()}
    if any(verdict.answer is ProbeAnswer.WRONG for verdict in verdicts.values()):
        return ProbeVerdict(ProbeAnswer.WRONG, reasons)
    if reasons:
        return ProbeVerdict(ProbeAnswer.NO, reasons)
    if objection := _check_membership(outputs):
        return objection
    if reasons := _missing_hashes(outputs):
        return ProbeVerdict(ProbeAnswer.NO, reasons)
    late = {host: verdict.no_hash_reason for host, verdict in verdicts.items() if verdict.no_hash_reason}
    if len(late) == len(outputs):  # no member has shown the snapshot's hash, so there is no reference
        return ProbeVerdict(ProbeAnswer.WRONG, late)
    hashes = {host: _hashes(member, expected) for host, member in outputs.items()}
    (cluster_id,) = {member.cluster_id for member in outputs.values()}
    # Compare the current hashes too: equal hashes at the snapshot's revision do not show that the members still agree.
    comparison = evaluate_hashes(hashes, cluster_id)
    reasons = comparison.reasons | reasons_by_host(outputs, _pending_reason)
    if reasons or comparison.verified_hash is None:
        return ProbeVerdict(ProbeAnswer.NO, reasons)
    members = {host: verdict.verified_hash or comparison.verified_hash for host, verdict in verdicts.items()}
    verified_hash = VerifiedHash(
        cluster_id, expected.revision, expected.hash_kv, expected.compacted_revision, members, late
    )
    return ProbeVerdict(ProbeAnswer.YES, verified_hash=verified_hash)


def _check_membership(outputs: Mapping[str, RestoreOutput]) -> ProbeVerdict | None:
    """Return None if the members form one cluster, and otherwise the verdict that says why not."""
    # A missing cluster id may only mean that the request timed out, so it is not a failure.
    unknown = [host for host, member in outputs.items() if not member.cluster_id]
    if unknown:
        return ProbeVerdict(ProbeAnswer.NO, dict.fromkeys(unknown, "it does not list the members of its cluster"))
    cluster_ids = {member.cluster_id for member in outputs.values()}
    if len(cluster_ids) > 1:
        reason = f"different cluster ids: {', '.join(sorted(cluster_ids))}"
        return ProbeVerdict(ProbeAnswer.WRONG, dict.fromkeys(outputs, reason))
    all_healthy = all(reports_healthy(member.health) for member in outputs.values())
    member_lists = {member.members for member in outputs.values()}
    if all_healthy and len(member_lists) > 1:
        mismatches = {
            host: f"the masters list different members: this one lists {len(member.members)}"
            for host, member in outputs.items()
        }
        return ProbeVerdict(ProbeAnswer.WRONG, mismatches)
    return None


def _missing_hashes(outputs: Mapping[str, RestoreOutput]) -> dict[str, str]:
    """Return the hosts that keep a hash from being computed from a snapshot, each with the reason."""
    missing = reasons_by_host(outputs, lambda member: missing_hash_reason(member.hashkv_now))
    if not missing:
        return {}
    return reasons_by_host(outputs, _pending_reason) or missing


def _hashes(member: RestoreOutput, expected: RestoredState) -> tuple[HashKv, ...]:
    # If one request gives both hashes, the script prints the same response as `hashkv` and as `hashkv_now`.
    newest = "" if member.hashkv_now == member.hashkv else member.hashkv_now
    return read_hashes((member.hashkv, expected.revision), (newest, 0), (member.hashkv_round, member.round_revision))


def _pending_reason(member: RestoreOutput) -> str | None:
    if member.armed:
        return f"{member.armed.split()[0]} is still in the data volume"
    if not reports_healthy(member.health):
        return "no quorum yet"
    return None


def reports_healthy(health: str) -> bool:
    try:
        return parse_health(health).healthy
    except ResponseError:
        return False


def read_hashes(*responses: tuple[str, int]) -> tuple[HashKv, ...]:
    """Parse HashKV responses, and skip those that contain no hash.

    Each argument pairs a response body with the revision that was requested, or 0 for the newest. The body does not say
    which revision was hashed: its header always has the newest revision (etcd 3.5, server/etcdserver/corrupt.go,
    hashKVHandler).
    """
    hashes = []
    for body, requested_revision in responses:
        with suppress(ResponseError):
            response = parse_hash_kv(body)
            hashes.append(replace(response, revision=requested_revision or response.revision))
    return tuple(hashes)


def evaluate_hashes(hashes: Mapping[str, tuple[HashKv, ...]], cluster_id: str) -> ProbeVerdict:
    """Evaluate whether all members have the same hash.

    Hashes are comparable only if both their revision and their compacted revision are equal. While clients are writing,
    each member is usually at a different newest revision when it is queried. So each also reports its hash at that
    revision rounded down to a multiple of 100 (`templates/host/lib/etcd/hashkv.sh`), as a common point of comparison.
    """
    by_host = {
        host: {(entry.revision, entry.compacted_revision): entry.hash_kv for entry in host_hashes}
        for host, host_hashes in hashes.items()
    }
    common = set.intersection(*(set(host_hashes) for host_hashes in by_host.values()))
    if not common:
        return ProbeVerdict(ProbeAnswer.NO, dict.fromkeys(hashes, "not yet at the others' revision"))
    revision, compacted = max(common)
    values = {host: host_hashes[revision, compacted] for host, host_hashes in by_host.items()}
    if len(set(values.values())) > 1:
        reasons = {host: f"its HashKV at revision {revision} is {value}" for host, value in values.items()}
        return ProbeVerdict(ProbeAnswer.NO, reasons)
    return ProbeVerdict(
        ProbeAnswer.YES, verified_hash=VerifiedHash(cluster_id, revision, next(iter(values.values())), compacted)
    )


def explain_no_response(fatal_log_line: str) -> str:
    """Return the reason to show for a member that does not respond.

    ``fatal_log_line`` is the newest fatal line in the member's log. It is empty if there is none.
    """
    if KUBELET_EXIT.match(fatal_log_line):
        return " ".join(fatal_log_line.split())
    message = " ".join(log_message(fatal_log_line).split())
    if message:
        return f"etcd has exited: {message[:MAX_REASON_CHARS]}"
    return "no response on the peer port yet"

"""The proof that a member was restored. Pure: from one host's output to a verdict.

A cluster that ignored the restore is healthy, has a quorum and agrees with itself, so health proves nothing here.
What counts for each member: (a) its HashKV at the snapshot's last revision equals the one computed from the
snapshot file; (b) its raft log is new: no file of the old data is still in use. For all members together: (c) one
cluster id, equal hashes, a quorum; (d) nothing is left that would restore again at the next start.

If a member starts late, the API servers may have compacted already: then it can never show its hash at the
snapshot's revision. Its data follows from the other members': with (b), and equal to a member that has shown (a),
it holds the same data, because a HashKV covers every key and everything that raft has added since.
"""

from __future__ import annotations

from dataclasses import dataclass

from orchestrator.core.model.outcome import Answer, ProbeVerdict
from orchestrator.core.model.proof import Proof
from orchestrator.core.model.restored import Restored
from orchestrator.core.proof.hashkv import judge_hashes, read_hashes
from orchestrator.core.proof.last_words import no_answer
from orchestrator.etcd.members import AnswerError, HashKv, parse_hash_kv, parse_health


@dataclass(frozen=True, slots=True)
class Shown:
    """The output of ``templates/host/start/is_restored.sh`` on one host: HTTP bodies, and files as lines of numbers.

    ``hashkv`` is the answer for the snapshot's revision, ``hashkv_now`` for the member's newest, ``witnessed`` for
    the snapshot's revision directly after the start, if it was recorded. ``hashkv_round`` is the answer for
    ``round_revision``, asked for comparison with the others if the snapshot's revision is refused. ``members`` are the
    ids of its cluster's members. ``last_words`` is the line in which etcd says why it has ended, if it has.
    """

    hashkv: str
    hashkv_now: str
    cluster_id: str
    health: str
    files: str
    kept: str
    armed: str
    witnessed: str = ""
    hashkv_round: str = ""
    round_revision: int = 0
    members: frozenset[str] = frozenset()
    last_words: str = ""


def judge_member(host: str, shown: Shown, expected: Restored) -> ProbeVerdict:
    """Judge (a) and (b) for one member. If it is too late for (a), the verdict has a ``late_reason`` and no proof."""

    def verdict(answer: Answer, reason: str) -> ProbeVerdict:
        return ProbeVerdict(answer, {host: reason})

    if not shown.hashkv_now:
        return verdict(Answer.NO, no_answer(shown.last_words))
    if not shown.kept:
        return verdict(Answer.WRONG, "the list of the old files is missing: its raft log cannot be proven new")
    if old := old_files(shown.files, shown.kept):
        return verdict(Answer.WRONG, f"it still runs on the old data ({old[0]}): it ignored the restore")
    if not has_member_files(shown.files):
        return verdict(Answer.NO, "its database and its log are not both listed: its raft log cannot be proven new")
    if expected.cluster_id and shown.cluster_id and shown.cluster_id != expected.cluster_id:
        what = f"its cluster id is {shown.cluster_id}, but this restore's is {expected.cluster_id}"
        return verdict(Answer.WRONG, f"{what}: it runs on other data")
    try:
        newest = parse_hash_kv(shown.hashkv_now)
    except AnswerError as error:
        return verdict(Answer.WRONG, str(error))
    try:
        hashkv = newest if newest.revision <= expected.revision else _hash_at(shown, expected)
    except AnswerError as error:
        return ProbeVerdict(Answer.YES, late_reason=str(error))
    return _judge_hash(host, hashkv, expected, shown.cluster_id)


def _hash_at(shown: Shown, expected: Restored) -> HashKv:
    """Return the member's hash at the snapshot's revision. Raises AnswerError if no answer is comparable.

    The recorded hash counts if the API servers have compacted since: raft has brought the member every later
    revision.
    """
    why = ""
    for answer in (shown.hashkv, shown.witnessed):
        try:
            found = parse_hash_kv(answer)
        except AnswerError as error:
            why = why or f"its HashKV at revision {expected.revision} is no longer available: {error}"
            continue
        if found.compacted_revision == expected.compacted_revision:
            return found
        why = why or (
            f"it was compacted at {found.compacted_revision}, the snapshot at {expected.compacted_revision}: "
            "their HashKVs cannot be compared"
        )
    raise AnswerError(why)


def _judge_hash(host: str, hashkv: HashKv, expected: Restored, cluster_id: str) -> ProbeVerdict:
    if hashkv.revision < expected.revision:
        reason = f"the member is at revision {hashkv.revision}, the snapshot at {expected.revision}"
        return ProbeVerdict(Answer.WRONG, {host: reason})
    if hashkv.hash_kv != expected.hash_kv:
        reason = f"its HashKV at revision {expected.revision} is {hashkv.hash_kv}, not {expected.hash_kv}"
        return ProbeVerdict(Answer.WRONG, {host: reason})
    return ProbeVerdict(Answer.YES, proof=Proof(cluster_id, hashkv.revision, hashkv.hash_kv, hashkv.compacted_revision))


def old_files(files: str, kept: str) -> tuple[str, ...]:
    """Return the paths of files that exist now and existed before: the same inode and birth time.

    Both texts have lines `device inode birth size path`. The device number may change at a reboot, so it is
    ignored. Without birth times (0) the inode decides: the old ones stay in use, as the old data itself or by a link.
    Database and log may be on two disks, so each is compared with its own kind.
    """
    before = _identities(kept)
    return tuple(path for identity, path in _identities(files).items() if identity in before)


def _identities(files: str) -> dict[tuple[str, str, bool], str]:
    """Return the paths of database and logs by inode, birth time, and whether it is a log."""
    rows = (line.split(" ", 4) for line in files.splitlines() if line.count(" ") >= 4)
    return {
        (inode, birth, path.endswith(".wal")): path
        for _, inode, birth, _, path in rows
        if path.endswith(("/snap/db", ".wal"))
    }


def has_member_files(files: str) -> bool:
    """Whether the list has a database and a log: an empty or incomplete one proves nothing."""
    paths = [line.split(" ", 4)[4] for line in files.splitlines() if line.count(" ") >= 4]
    return any(path.endswith("/snap/db") for path in paths) and any(path.endswith(".wal") for path in paths)


def judge_together(shown: dict[str, Shown], expected: Restored) -> ProbeVerdict:
    """Judge (c) and (d) over all members, and (a) and (b) again for each."""
    verdicts = {host: judge_member(host, answer, expected) for host, answer in shown.items()}
    reasons = {host: reason for verdict in verdicts.values() for host, reason in verdict.reasons.items()}
    if any(verdict.answer is Answer.WRONG for verdict in verdicts.values()):
        return ProbeVerdict(Answer.WRONG, reasons)
    if reasons:
        return ProbeVerdict(Answer.NO, reasons)
    if unknown := [host for host, it in shown.items() if not it.cluster_id]:  # a question that timed out proves nothing
        return ProbeVerdict(Answer.NO, dict.fromkeys(unknown, "it does not list the members of its cluster"))
    clusters = {answer.cluster_id for answer in shown.values()}
    if len(clusters) > 1:
        return ProbeVerdict(Answer.WRONG, dict.fromkeys(shown, f"different cluster ids: {', '.join(sorted(clusters))}"))
    if all(_healthy(it.health) for it in shown.values()) and len({it.members for it in shown.values()}) > 1:
        apart = {
            host: f"its cluster has other members than the others': {len(it.members)}" for host, it in shown.items()
        }
        return ProbeVerdict(Answer.WRONG, apart)
    late = {host: verdict.late_reason for host, verdict in verdicts.items() if verdict.late_reason}
    if len(late) == len(shown):
        return ProbeVerdict(Answer.WRONG, late)
    hashes = {host: _hashes(it, expected) for host, it in shown.items()}
    cluster_id = clusters.pop()
    equal = judge_hashes(hashes, cluster_id)  # what each showed after its start does not prove that they still agree
    reasons = equal.reasons | {host: reason for host, it in shown.items() if (reason := _why_not_yet(it))}
    if reasons or equal.proof is None:
        return ProbeVerdict(Answer.NO, reasons)
    members = {host: verdict.proof or equal.proof for host, verdict in verdicts.items()}
    return ProbeVerdict(
        Answer.YES, proof=Proof(cluster_id, expected.revision, expected.hash_kv, members=members, late=late)
    )


def _hashes(it: Shown, expected: Restored) -> tuple[HashKv, ...]:
    newest = "" if it.hashkv_now == it.hashkv else it.hashkv_now  # the script asks only once if one answer is enough
    return read_hashes((it.hashkv, expected.revision), (newest, 0), (it.hashkv_round, it.round_revision))


def _why_not_yet(it: Shown) -> str:
    if it.armed:
        return f"{it.armed.split()[0]} is still in the data volume"
    return "" if _healthy(it.health) else "no quorum yet"


def _healthy(health: str) -> bool:
    try:
        return parse_health(health).healthy
    except AnswerError:
        return False

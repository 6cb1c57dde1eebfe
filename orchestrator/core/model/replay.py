"""The record of a point-in-time recovery: what was replayed, how far, and which checks passed."""

from orchestrator.core.text import pluralize
from orchestrator.frozen import Frozen

UNCONFIRMED_TRANSACTION = int.from_bytes(b"replay", "big")
"""bbolt's transaction number in a replayed file that no real etcd has confirmed.

etcd and etcdutl ignore the number, and change it when they open the file. So the mark never reaches a cluster.
"""
CONFIRMED_TRANSACTION = 3
"""The number in any other file that this tool writes. Any would work; a fixed one makes the file reproducible."""


class ReplayCheck(Frozen):
    """One check of a replay. A failure aborts the replay, so a recorded check either passed or could not run."""

    name: str
    has_passed: bool
    detail: str


class ReplayFacts(Frozen):
    """How a snapshot was made from an older one, the base, and from etcd's write-ahead log (WAL).

    The same base and ``raft_index`` give the same file from any member's WAL. Times are those of the last renewal of a
    control plane Lease, and None if there is none.

    Attributes:
        base: The location of the base.
        point: How the value of `--at` was understood.
        sources: The directories whose entries were applied.
        wal_directories: The values of `--wal`; empty if the WAL came from the masters, or from beside the base.
        raft_index: The last Raft entry that was applied.
        end_revision: The revision up to which the WAL was read; the revisions after ``revision`` were not applied.
        end_note: Why writes after ``end_revision`` may exist; empty if none do.
        ends_in_live_wal: Whether the replay ended in a member's own WAL, not in an archive or a run's kept data.
        is_confirmed: Whether a real etcd has replayed the same entries, with the same result.
    """

    base: str
    base_sha256: str
    base_revision: int
    point: str
    sources: tuple[str, ...]
    wal_directories: tuple[str, ...] = ()
    raft_index: int
    revision: int
    time_utc: str | None
    end_revision: int
    end_time_utc: str | None
    end_note: str = ""
    ends_in_live_wal: bool = False
    checks: tuple[ReplayCheck, ...] = ()
    is_confirmed: bool = False


def describe_revision(revision: int, time_utc: str | None) -> str:
    time = f"about {time_utc}" if time_utc else "time unknown"
    return f"revision {revision}, {time}"


def describe_left_out(replay: ReplayFacts) -> list[str]:
    texts = []
    if later := replay.end_revision - replay.revision:
        end = describe_revision(replay.end_revision, replay.end_time_utc)
        texts.append(f"{pluralize(later, 'later revision')}, up to {end}")
    if replay.end_note:
        texts.append(replay.end_note)
    return texts or ["nothing in the WAL"]

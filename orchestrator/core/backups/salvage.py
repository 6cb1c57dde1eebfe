"""What to salvage when no quorum answers and there is no backup: which member's log holds most. Pure."""

from __future__ import annotations

import hashlib
from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.backups.catalog import BackupMetadata
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.packed import unpack
from orchestrator.core.model.call import Script
from orchestrator.core.text import format_size, format_utc, pluralize
from orchestrator.errors import RefusedError
from orchestrator.etcd.members import AnswerError
from orchestrator.etcd.wal import LogEnd, WalError, commit_newest, read_log_end

_NAME_BYTES = 255
LOG_BYTES_MAX = 72 << 20
"""etcd starts a new file after 64 MB, and an entry has a few MB at most."""


@dataclass(frozen=True, slots=True)
class Candidate:
    """A master with data of a member. ``log`` is the last file of its log, ``written_s`` the time of its last change in
    seconds since 1970, 0 if unknown. ``sha256`` is that of the file as it was read."""

    host: str
    log: str
    end: LogEnd
    written_s: int = 0
    sha256: str = ""

    @property
    def words(self) -> str:
        written = f", written {format_utc(self.written_s)}" if self.written_s else ""
        return f"term {self.end.term}, index {self.end.index}{written}"


def look_at_log(etcd: EtcdConfig) -> Script:
    """Make the look at the end of a member's log."""
    values = {"wal": etcd.wal_dir or f"{etcd.member_path}/wal"}
    return Script(file="observe/log_end.sh", values=values, timeout_s=timeouts.KEYS_S)


def read_candidate(view: HostFacts, stdout: bytes) -> Candidate:
    """Parse the answer to that look. Raises WalError."""
    name = stdout[:_NAME_BYTES].partition(b"\n")[0]
    log = name.decode("ascii", "replace")
    digest = hashlib.sha256()

    def hashed() -> Iterator[bytes]:
        for piece in unpack(memoryview(stdout)[len(name) + 1 :], 2 * LOG_BYTES_MAX):
            digest.update(piece)
            yield piece

    try:
        end = read_log_end(log, hashed())
    except AnswerError as error:
        raise WalError(f"its log did not arrive whole: {error}") from error
    if end.is_damaged:
        raise WalError(f"{log} is damaged at byte {end.offset}, after index {end.index}; it may have had newer writes")
    return Candidate(view.host, log, end, view.volume.data_written_s, digest.hexdigest())


def by_length(candidates: Sequence[Candidate]) -> tuple[Candidate, ...]:
    """The candidates, the one that Raft would elect first: the highest term of the newest entry, then its index.

    Its log has every write that a quorum had ("In Search of an Understandable Consensus Algorithm", 5.4.1). That holds
    within one history. Raises RefusedError if the masters have several.
    """
    histories: dict[str, list[str]] = {}
    for it in candidates:
        histories.setdefault(it.end.cluster_id, []).append(it.host)
    if len(histories) > 1:
        found = "; ".join(f"{', '.join(hosts)}: cluster {history}" for history, hosts in histories.items())
        text = f"the masters hold data of different clusters ({found}): choose a master with --from"
        raise RefusedError(text)
    return tuple(sorted(candidates, key=lambda it: (it.end.term, it.end.index), reverse=True))


def salvage_values(candidate: Candidate, etcd: EtcdConfig, program: str) -> Mapping[str, str]:
    """Make the values of `backup/salvage.sh`."""
    return {
        "program": program,
        "name": etcd.member,
        "member": etcd.member_path,
        "wal": etcd.wal_dir,
        "log": candidate.log,
        "sha256": candidate.sha256,
        "quota": str(etcd.quota_bytes),
        "offset": str(candidate.end.offset),
        "record": b64encode(commit_newest(candidate.end)).decode(),
        "seconds": str(timeouts.COPY_S),
    }


def may_be_missing(facts: BackupMetadata) -> str:
    """Say what a snapshot may lack that is a member's database without its log."""
    return (
        f"this is the database of {facts.host} at index {facts.snapshot.consistent_index}, without its log: it lacks "
        "the writes that this member had not applied and saved, at least those of its last 100 ms"
    )


def salvage_lines(
    path: str,
    facts: BackupMetadata,
    candidates: Sequence[Candidate],
    failed: Mapping[str, str],
    silent: Mapping[str, str],
) -> tuple[tuple[str, str], ...]:
    """Labels and values: what was saved, and what each master had."""
    saved = facts.snapshot
    lines = [
        ("saved", f"{path} ({format_size(saved.size_bytes)}), every page and its sha256 checked"),
        ("content", f"revision {saved.revision}, {pluralize(saved.live_keys, 'key')}, HashKV {saved.hash_kv}"),
    ]
    for it in candidates:
        taken = "taken: " if it.host == facts.host else ""
        lines.append((it.host, f"{taken}{it.words}{f'; {failed[it.host]}' if it.host in failed else ''}"))
    known = {it.host for it in candidates}
    if facts.host in failed:
        lines.append(("may be missing", may_be_missing(facts)))
    lines += [(host, f"no usable log: {why}") for host, why in failed.items() if host not in known]
    lines += [(host, f"not asked, and it may have newer writes: {why}") for host, why in silent.items()]
    return tuple(lines)

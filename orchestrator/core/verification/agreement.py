"""Verify that the etcd members agree with one another, for example after a rollback.

This check is used when no snapshot defines what the members must contain. The input is the output of
``templates/host/start/is_equal.sh`` on each master.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.core.hosts.queries import parse_http
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.outcome import ProbeAnswer, ProbeVerdict
from orchestrator.core.text import to_int
from orchestrator.core.verification.restored import (
    evaluate_hashes,
    explain_no_response,
    find_old_files,
    read_hashes,
    reasons_by_host,
    reports_healthy,
)
from orchestrator.core.verification.snapshot_hashes import missing_hash_reason
from orchestrator.etcd.members import HashKv


@dataclass(frozen=True, slots=True)
class AgreementOutput:
    """The output of ``is_equal.sh`` for one member.

    Attributes:
        hashes: The member's HashKV at its newest revision, and at that revision rounded down. Rounding gives the
            members a common revision while clients are writing.
        healthy: Whether the member's `/health` reports success, which requires a quorum.
        files: The member's data files, with one `device inode birth size path` line per file.
        returned: The files that a rollback restored, in the same format. The value is empty if nothing was restored,
            and `none` if there was no old data.
        armed: The files that would trigger a restore at the member's next start.
        fatal_log_line: The log line in which etcd says why it exited, if it did.
        no_hash_reason: Why its hashes were not computed from a snapshot, if they have to be.
    """

    hashes: tuple[HashKv, ...]
    cluster_id: str
    healthy: bool
    files: str = ""
    returned: str = ""
    armed: str = ""
    fatal_log_line: str = ""
    no_hash_reason: str = ""


def read_agreement_output(text: str) -> AgreementOutput:
    """Parse the output of ``is_equal.sh``. Unreadable parts are left out."""
    facts = parse_facts(text)
    newest = parse_http(facts.get("hashkv_now", "")).body
    at_round = parse_http(facts.get("hashkv_round", "")).body
    return AgreementOutput(
        hashes=read_hashes((newest, 0), (at_round, to_int(facts.get("round", "")))),
        cluster_id=parse_http(facts.get("members", "")).headers.get("x-etcd-cluster-id", ""),
        healthy=reports_healthy(parse_http(facts.get("health", "")).body),
        files=facts.get("files", ""),
        returned=facts.get("returned", "").strip(),
        armed=facts.get("armed", "").strip(),
        fatal_log_line=facts.get("last_words", ""),
        no_hash_reason=missing_hash_reason(newest or at_round),
    )


def evaluate_started(host: str, member: AgreementOutput) -> ProbeVerdict:
    if member.cluster_id:
        return ProbeVerdict(ProbeAnswer.YES)
    return ProbeVerdict(ProbeAnswer.NO, {host: explain_no_response(member.fatal_log_line)})


def evaluate_equal(
    members: Mapping[str, AgreementOutput], expect: Mapping[str, str], *, hashed: bool = True
) -> ProbeVerdict:
    """Evaluate whether the members agree.

    The verdict is yes if all of the following hold:

    - Every member responds and has a quorum.
    - All members report the same cluster id, which equals ``expect["cluster_id"]`` if that is set.
    - All members report the same HashKV at a common revision.
    - If a rollback restored files, each member runs on those files.
    - No file is left that would trigger a restore at the next start.

    If ``hashed`` is false, the output has no hashes, and yes only means that the members are ready to be compared.
    """
    expected_id = expect.get("cluster_id", "")
    if wrong := reasons_by_host(members, lambda member: _failure_reason(member, expected_id)):
        return ProbeVerdict(ProbeAnswer.WRONG, wrong)
    if pending := reasons_by_host(members, _pending_reason):
        return ProbeVerdict(ProbeAnswer.NO, pending)
    cluster_ids = {member.cluster_id for member in members.values()}
    if len(cluster_ids) > 1:
        reason = f"different cluster ids: {', '.join(sorted(cluster_ids))}"
        return ProbeVerdict(ProbeAnswer.WRONG, dict.fromkeys(members, reason))
    if not hashed:
        return ProbeVerdict(ProbeAnswer.YES)
    if without_hash := reasons_by_host(members, _no_hash_reason):
        return ProbeVerdict(ProbeAnswer.NO, without_hash)
    return evaluate_hashes({host: member.hashes for host, member in members.items()}, cluster_ids.pop())


def _failure_reason(member: AgreementOutput, cluster_id: str) -> str | None:
    """Describe a problem of the member that waiting cannot fix."""
    if cluster_id and member.cluster_id and member.cluster_id != cluster_id:
        return f"its cluster id is {member.cluster_id}, but before the restore it was {cluster_id}"
    has_returned_files = member.returned not in ("", "none")
    if member.hashes and has_returned_files and not find_old_files(member.files, member.returned):
        return "etcd is not using the rolled-back data files: something has restored it again"
    return None


def _pending_reason(member: AgreementOutput) -> str | None:
    if not member.cluster_id:
        return explain_no_response(member.fatal_log_line)
    if member.armed:
        return f"{member.armed.split()[0]} is still in the data volume"
    if not member.healthy:
        return "no quorum yet"
    return None


def _no_hash_reason(member: AgreementOutput) -> str | None:
    if member.hashes:
        return None
    return member.no_hash_reason or explain_no_response(member.fatal_log_line)

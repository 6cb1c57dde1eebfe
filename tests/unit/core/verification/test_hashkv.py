"""Comparing the HashKV responses of several members."""

import json

from orchestrator.core.model.outcome import ProbeAnswer
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.verification.restored import evaluate_hashes, read_hashes
from orchestrator.etcd.members import HashKv


def response(newest: int, hash_kv: int, compacted: int = 5) -> str:
    """Return a HashKV response. As in etcd, its header has the newest revision, whichever one was requested."""
    return json.dumps({"header": {"revision": newest}, "hash": hash_kv, "compact_revision": compacted})


def member_hashes(newest: int, hash_now: int, hash_round: int, compacted: int = 5) -> tuple[HashKv, ...]:
    round_revision = newest - newest % 100
    return read_hashes(
        (response(newest, hash_now, compacted), 0), (response(newest, hash_round, compacted), round_revision)
    )


def test_members_under_writes_agree_at_round_revision() -> None:
    verdict = evaluate_hashes(
        {"a": member_hashes(1217, 1, 9), "b": member_hashes(1219, 2, 9), "c": member_hashes(1240, 3, 9)}, "cdf8"
    )
    assert verdict.answer is ProbeAnswer.YES
    assert verdict.verified_hash == VerifiedHash("cdf8", revision=1200, hash_kv=9, compacted_revision=5)


def test_newest_common_revision_decides() -> None:
    verdict = evaluate_hashes({"a": member_hashes(1217, 1, 9), "b": member_hashes(1217, 1, 9)}, "cdf8")
    assert verdict.verified_hash and verdict.verified_hash.revision == 1217
    assert (
        evaluate_hashes({"a": member_hashes(1217, 1, 9), "b": member_hashes(1217, 2, 9)}, "cdf8").answer
        is ProbeAnswer.NO
    )


def test_different_hashes_at_round_revision_disagree() -> None:
    verdict = evaluate_hashes({"a": member_hashes(1217, 1, 9), "b": member_hashes(1219, 2, 8)}, "cdf8")
    assert verdict.answer is ProbeAnswer.NO
    assert verdict.reasons == {"a": "its HashKV at revision 1200 is 9", "b": "its HashKV at revision 1200 is 8"}


def test_different_compactions_are_not_comparable() -> None:
    verdict = evaluate_hashes({"a": member_hashes(1217, 1, 9), "b": member_hashes(1219, 2, 9, compacted=1100)}, "cdf8")
    assert (verdict.answer, verdict.reasons["a"]) == (ProbeAnswer.NO, "not yet at the others' revision")


def test_responses_without_hash_are_ignored() -> None:
    refused = '{"error":"etcdserver: mvcc: required revision has been compacted"}'
    assert read_hashes((response(1217, 1), 0), (refused, 1200)) == read_hashes((response(1217, 1), 0))
    assert read_hashes(("", 0), ("not JSON", 7)) == ()

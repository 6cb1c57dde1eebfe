"""Verifying that a member was restored: which output is accepted and, above all, which is rejected."""

import json
from dataclasses import replace
from typing import Any

import pytest

from orchestrator.core.model.outcome import ProbeAnswer
from orchestrator.core.model.restored_state import RestoredState
from orchestrator.core.verification.restored import RestoreOutput, evaluate_cluster, evaluate_member, find_old_files

EXPECTED = RestoredState(revision=48213, compacted_revision=41000, hash_kv=2893040912)
MEMBER = "/mnt/master-pd/etcd/member"
OLD = f"2049 11 1700000001 64000000 {MEMBER}/wal/0.wal\n2049 12 1700000002 4096 {MEMBER}/snap/db\n"
NEW = f"2049 21 1700009001 64000000 {MEMBER}/wal/0.wal\n2049 22 1700009002 4096 {MEMBER}/snap/db\n"
HEALTHY, NO_QUORUM = '{"health":"true","reason":""}', '{"health":"false","reason":"RAFT NO LEADER"}'


def hashkv(revision: int = 48213, hash_kv: int = 2893040912, compacted: int = 41000) -> str:
    return json.dumps({"header": {"revision": revision}, "hash": hash_kv, "compact_revision": compacted})


RESTORED = RestoreOutput(
    hashkv=hashkv(),
    hashkv_now=hashkv(48290, hash_kv=7),
    cluster_id="cdf818194e3a8c32",
    health=HEALTHY,
    files=NEW,
    old_files=OLD,
    armed="",
)


def evaluate_with(**change: Any) -> tuple[ProbeAnswer, str]:
    verdict = evaluate_member("master-1", replace(RESTORED, **change), EXPECTED)
    return verdict.answer, verdict.reasons.get("master-1", "")


def is_late(**change: Any) -> bool:
    """Return whether the member alone is neither verified nor refuted."""
    verdict = evaluate_member("master-1", replace(RESTORED, **change), EXPECTED)
    return verdict.answer is ProbeAnswer.YES and bool(verdict.no_hash_reason) and verdict.verified_hash is None


def test_restored_member_is_verified() -> None:
    verdict = evaluate_member("master-1", RESTORED, EXPECTED)
    assert (verdict.answer, verdict.reasons) == (ProbeAnswer.YES, {})
    assert verdict.verified_hash and verdict.verified_hash.as_texts() == {
        "revision": "48213",
        "hash_kv": "2893040912",
        "compacted_revision": "41000",
        "cluster_id": "cdf818194e3a8c32",
    }


def test_idle_cluster_at_snapshot_revision() -> None:
    # etcd rejects a query at the compacted revision, but on an idle cluster the newest revision has the same hash.
    refused = '{"error":"etcdserver: mvcc: required revision has been compacted"}'
    assert evaluate_with(hashkv=refused, hashkv_now=hashkv()) == (ProbeAnswer.YES, "")
    assert evaluate_with(hashkv=refused, hashkv_now=hashkv(hash_kv=1))[0] is ProbeAnswer.WRONG


def test_unresponsive_member_is_waited_for() -> None:
    assert evaluate_with(hashkv="", hashkv_now="") == (ProbeAnswer.NO, "no response on the peer port yet")


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({"hashkv": hashkv(hash_kv=1)}, "its HashKV at revision 48213 is 1, not 2893040912"),
        ({"hashkv_now": hashkv(48212)}, "the member is at revision 48212, the snapshot at 48213"),
        ({"hashkv_now": "not JSON"}, "invalid response from etcd on /members/hashkv"),
        ({"old_files": ""}, "the list of the replaced files is missing"),
    ],
)
def test_permanent_faults_are_wrong(change: dict[str, str], expected: str) -> None:
    answer, reason = evaluate_with(**change)
    assert answer is ProbeAnswer.WRONG
    assert reason.startswith(expected)


@pytest.mark.parametrize("response", ["required revision has been compacted", hashkv(compacted=47000)])
def test_hash_recorded_at_start_counts_after_compaction(response: str) -> None:
    """After the API servers have compacted, no member can show the hash at the snapshot's revision again."""
    assert not is_late(hashkv=response, hashkv_at_start=hashkv())
    assert evaluate_with(hashkv=response, hashkv_at_start=hashkv(hash_kv=1))[0] is ProbeAnswer.WRONG
    assert is_late(hashkv=response, hashkv_at_start=hashkv(compacted=40000))
    assert evaluate_with(hashkv=response, hashkv_at_start=hashkv(), files=OLD)[0] is ProbeAnswer.WRONG
    assert evaluate_with(hashkv=hashkv(hash_kv=1), hashkv_at_start=hashkv())[0] is ProbeAnswer.WRONG


@pytest.mark.parametrize("response", ["required revision has been compacted", hashkv(compacted=47000)])
def test_late_member_is_deferred_to_cluster_comparison(response: str) -> None:
    assert is_late(hashkv=response)
    assert evaluate_with(hashkv=response, files=OLD)[0] is ProbeAnswer.WRONG


@pytest.mark.parametrize("files", [OLD, OLD.splitlines()[0] + "\n", NEW + OLD.splitlines()[1]])
def test_member_on_old_data_was_not_restored(files: str) -> None:
    """The member is healthy and even has the right hash, because an idle cluster equals its snapshot."""
    answer, reason = evaluate_with(files=files)
    assert answer is ProbeAnswer.WRONG
    assert "still runs on the data from before it" in reason
    assert MEMBER in reason


def test_master_without_old_data() -> None:
    assert evaluate_with(old_files="none\n") == (ProbeAnswer.YES, "")


# --- Old files ------------------------------------------------------------------------------------------


def test_old_files_are_identified_by_inode_and_birth_time() -> None:
    assert find_old_files(OLD, OLD) == (f"{MEMBER}/wal/0.wal", f"{MEMBER}/snap/db")
    assert find_old_files(NEW, OLD) == ()
    assert find_old_files(OLD.replace("2049 ", "2050 "), OLD) == find_old_files(OLD, OLD), (
        "a reboot may number devices anew"
    )
    assert find_old_files(OLD.replace("1700000001", "1700009001"), OLD) == (f"{MEMBER}/snap/db",)


def test_grown_or_renamed_file_is_still_old() -> None:
    assert find_old_files(OLD.replace(" 64000000 ", " 128000000 "), OLD) == (f"{MEMBER}/wal/0.wal", f"{MEMBER}/snap/db")
    assert find_old_files(OLD.replace("0.wal", "1.wal"), OLD)[0] == f"{MEMBER}/wal/1.wal"


def test_inode_decides_without_birth_times() -> None:
    before = f"2049 11 0 64000000 {MEMBER}/wal/0.wal\n"
    assert find_old_files(f"2049 11 0 64000000 {MEMBER}/wal/0.wal\n", before) == (f"{MEMBER}/wal/0.wal",)
    assert find_old_files(f"2049 13 0 64000000 {MEMBER}/wal/0.wal\n", before) == ()


def test_only_database_and_wal_count() -> None:
    other = f"2049 31 5 10 {MEMBER}/snap/0000000000000007-0000000000a1b2c3.snap\n"
    assert find_old_files(other, other) == ()


def test_path_with_spaces() -> None:
    line = "2049 11 5 64000000 /mnt/a disk/member/wal/0 0.wal\n"
    assert find_old_files(line, line) == ("/mnt/a disk/member/wal/0 0.wal",)


@pytest.mark.parametrize("files", ["", *NEW.splitlines(keepends=True)], ids=["nothing", "WAL only", "database only"])
def test_member_with_incomplete_file_list_is_not_verified(files: str) -> None:
    answer, reason = evaluate_with(files=files)
    assert answer is ProbeAnswer.NO
    assert "cannot verify that its raft log is new" in reason
    assert evaluate_cluster(cluster_outputs(master_2=replace(RESTORED, files=files)), EXPECTED).answer is ProbeAnswer.NO


def test_truncated_lines_are_ignored() -> None:
    assert find_old_files("2049 11 17", OLD) == ()
    assert find_old_files(OLD, "none\n") == ()


# --- All members together -------------------------------------------------------------------------------

HOSTS = ("master-1", "master-2", "master-3")


def cluster_outputs(**changed: RestoreOutput) -> dict[str, RestoreOutput]:
    return dict.fromkeys(HOSTS, RESTORED) | {name.replace("_", "-"): output for name, output in changed.items()}


def test_all_members_agree() -> None:
    verdict = evaluate_cluster(cluster_outputs(), EXPECTED)
    assert (verdict.answer, verdict.reasons) == (ProbeAnswer.YES, {})
    assert verdict.verified_hash
    texts = verdict.verified_hash.as_texts()
    assert texts["cluster_id"] == "cdf818194e3a8c32"
    assert texts["hash_kv"] == "2893040912"
    assert texts["master-3 revision"] == "48213"


def test_one_unrestored_member_is_wrong() -> None:
    verdict = evaluate_cluster(cluster_outputs(master_2=replace(RESTORED, files=OLD)), EXPECTED)
    assert verdict.answer is ProbeAnswer.WRONG
    assert set(verdict.reasons) == {"master-2"}


def test_wrong_member_outweighs_unresponsive_one() -> None:
    late = replace(RESTORED, hashkv="", hashkv_now="")
    verdict = evaluate_cluster(cluster_outputs(master_1=late, master_2=replace(RESTORED, files=OLD)), EXPECTED)
    assert verdict.answer is ProbeAnswer.WRONG
    assert set(verdict.reasons) == {"master-1", "master-2"}
    assert evaluate_cluster(cluster_outputs(master_1=late), EXPECTED).answer is ProbeAnswer.NO


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({"armed": "restore.db\ncommand\n"}, "restore.db is still in the data volume"),
        ({"armed": "command\n"}, "command is still in the data volume"),
        ({"health": NO_QUORUM}, "no quorum yet"),
        ({"health": ""}, "no quorum yet"),
    ],
)
def test_transient_faults_are_waited_for(change: dict[str, Any], expected: str) -> None:
    verdict = evaluate_cluster(cluster_outputs(master_3=replace(RESTORED, **change)), EXPECTED)
    assert (verdict.answer, verdict.reasons) == (ProbeAnswer.NO, {"master-3": expected})


def test_separate_single_member_clusters_are_wrong() -> None:
    """With --force-new-cluster each member is healthy alone, with the same cluster id and the same data."""
    alone = {host: replace(RESTORED, members=frozenset((host,))) for host in ("master-1", "master-2")}
    verdict = evaluate_cluster(alone, EXPECTED)
    assert verdict.answer is ProbeAnswer.WRONG
    assert "list different members" in verdict.reasons["master-1"]
    without_quorum = {host: replace(output, health=NO_QUORUM) for host, output in alone.items()}
    assert evaluate_cluster(without_quorum, EXPECTED).answer is ProbeAnswer.NO, "the member lists are not complete yet"


def test_member_without_cluster_id_is_not_verified_yet() -> None:
    for changed in ({"master_2": replace(RESTORED, cluster_id="")}, {}):
        outputs = (
            cluster_outputs(**changed)
            if changed
            else {name: replace(member, cluster_id="") for name, member in cluster_outputs().items()}
        )
        assert evaluate_cluster(outputs, EXPECTED).answer is ProbeAnswer.NO


def test_two_cluster_ids_are_wrong() -> None:
    verdict = evaluate_cluster(cluster_outputs(master_2=replace(RESTORED, cluster_id="ffff")), EXPECTED)
    assert verdict.answer is ProbeAnswer.WRONG
    assert verdict.reasons == dict.fromkeys(HOSTS, "different cluster ids: cdf818194e3a8c32, ffff")


REFUSED = '{"error":"etcdserver: mvcc: required revision has been compacted"}'
COMPACTED = replace(
    RESTORED,
    hashkv=REFUSED,
    hashkv_now=hashkv(50017, hash_kv=5, compacted=49000),
    hashkv_round=hashkv(50017, hash_kv=6, compacted=49000),
    round_revision=50000,
)
"""The API servers have compacted past the snapshot's revision."""
WITNESSED = replace(COMPACTED, hashkv_at_start=hashkv())


def test_late_member_equal_to_verified_one_is_verified() -> None:
    later = hashkv(50023, hash_kv=8, compacted=49000)
    late = replace(COMPACTED, hashkv_now=later, hashkv_round=hashkv(50023, hash_kv=6, compacted=49000))
    verdict = evaluate_cluster({"a": WITNESSED, "b": late, "c": late}, EXPECTED)
    assert (verdict.answer, verdict.reasons) == (ProbeAnswer.YES, {})
    assert verdict.verified_hash
    texts = verdict.verified_hash.as_texts()
    assert texts["a revision"] == "48213"
    assert (texts["b revision"], texts["b hash_kv"]) == ("50000", "6")
    assert list(texts)[:13] == [
        *("cluster_id", "revision", "hash_kv", "compacted_revision"),
        *("a revision", "a hash_kv", "a compacted_revision", "a cluster_id"),
        *("b revision", "b hash_kv", "b compacted_revision", "b late", "b cluster_id"),
    ]
    assert texts["b late"].startswith("its HashKV at revision 48213 is no longer available")


def test_different_late_member_is_not_verified() -> None:
    other = replace(
        COMPACTED, hashkv_round=hashkv(50017, hash_kv=7, compacted=49000), hashkv_now=hashkv(50018, 5, 49000)
    )
    verdict = evaluate_cluster({"a": WITNESSED, "b": other}, EXPECTED)
    assert verdict.answer is not ProbeAnswer.YES
    assert verdict.reasons["b"] == "its HashKV at revision 50000 is 7"


def test_late_member_is_queried_again_until_compactions_match() -> None:
    behind = replace(
        COMPACTED, hashkv_round=hashkv(50017, hash_kv=6, compacted=48900), hashkv_now=hashkv(50017, 5, 48900)
    )
    verdict = evaluate_cluster({"a": WITNESSED, "b": behind}, EXPECTED)
    assert (verdict.answer, verdict.reasons["b"]) == (ProbeAnswer.NO, "not yet at the others' revision")
    # A member that still shows its hash at the snapshot's revision has not applied the compaction yet.
    assert evaluate_cluster({"a": RESTORED, "b": COMPACTED}, EXPECTED).answer is ProbeAnswer.NO


def test_late_members_alone_are_not_verified() -> None:
    verdict = evaluate_cluster({"a": COMPACTED, "b": COMPACTED}, EXPECTED)
    assert verdict.answer is ProbeAnswer.WRONG
    assert set(verdict.reasons) == {"a", "b"}
    # Equal hashes at one revision are inconclusive too: both may have restored another file.
    early = replace(RESTORED, hashkv=hashkv(compacted=47000))
    assert evaluate_cluster({"a": early, "b": early}, EXPECTED).answer is ProbeAnswer.WRONG


def test_diverged_members_are_not_verified_by_hashes_recorded_at_start() -> None:
    """Every member had the right hash at its start, but one has diverged since."""
    refused = '{"error":"etcdserver: mvcc: required revision has been compacted"}'

    def output_with_hash(hash_kv: int) -> RestoreOutput:
        newest = hashkv(48290, hash_kv=hash_kv, compacted=48250)
        return replace(RESTORED, hashkv=refused, hashkv_now=newest, hashkv_at_start=hashkv())

    assert evaluate_cluster(dict.fromkeys(("a", "b", "c"), output_with_hash(111)), EXPECTED).answer is ProbeAnswer.YES
    verdict = evaluate_cluster(
        {"a": output_with_hash(111), "b": output_with_hash(111), "c": output_with_hash(999)}, EXPECTED
    )
    assert verdict.answer is ProbeAnswer.NO
    assert "its HashKV at revision 48290 is 999" in verdict.reasons["c"]

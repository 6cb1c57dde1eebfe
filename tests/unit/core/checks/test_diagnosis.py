"""`check` ends with one diagnosis and the least destructive command."""

from dataclasses import replace

import pytest

from orchestrator.core.checks import check_all
from orchestrator.core.checks.diagnosis import diagnose
from orchestrator.core.checks.health import compare_hashes, skipped_comparison_finding
from orchestrator.core.checks.join import check_join
from orchestrator.core.hosts.trust import Certificate, Trust
from orchestrator.errors import suggest_command
from orchestrator.etcd.members import HashKv, ResponseError
from tests.support.builders import altered, inventory, masters


def diagnosis(views, *more, plan=None):
    found = diagnose(inventory(), views, (*check_all(inventory(), None, views, frozenset()), *more), plan)
    return found.sentence, found.command.to_shell("i.yml", ("check",))


def alarmed(alarm):
    views = masters(quorum=True)
    return {name: altered(view, live=replace(view.member.live, alarms=(alarm,))) for name, view in views.items()}


def compared(*hashes):
    answers = [HashKv(revision=9, compacted_revision=1, hash_kv=it) if isinstance(it, int) else it for it in hashes]
    return list(compare_hashes(dict(zip(masters(), answers, strict=True)), 9))


def test_healthy_cluster_needs_no_restore():
    assert diagnosis(masters(quorum=True))[0].startswith("No restore is needed: 3 members serve")


def test_lost_quorum_leads_to_the_snapshot_or_to_salvage():
    assert diagnosis(masters())[1] == "orchestrator salvage -i i.yml --to salvaged.db"
    assert diagnosis(masters(), plan=suggest_command("plan", "--snapshot", "a.db"))[1].endswith(
        "plan -i i.yml --snapshot a.db"
    )


def test_silent_master_gives_no_diagnosis():
    views = masters(quorum=True)
    del views["master-2"]
    assert diagnosis(views)[0] == "Unknown: etcd on master-2 could not be examined."


def test_full_database_is_compacted_not_restored():
    sentence, command = diagnosis(alarmed("NOSPACE"))
    assert "out of space" in sentence
    assert command.index("compact --physical 51022") < command.index("defrag --cluster") < command.index("alarm disarm")
    assert not any("healthy" in it.what for it in check_all(inventory(), None, alarmed("NOSPACE"), frozenset()))


@pytest.mark.parametrize("views", [masters(quorum=True), alarmed("CORRUPT")])
def test_odd_member_is_named(views):
    assert diagnosis(views, *compared(1, 2, 1))[1] == "orchestrator join -i i.yml master-2 --override member-healthy"


def test_no_member_is_blamed_without_a_majority():
    assert "no majority" in diagnosis(masters(quorum=True), *compared(1, 2, ResponseError("no answer")))[0]
    assert [finding.checked for finding in compared(1, 1, ResponseError("no answer"))] == [False]


def test_large_databases_are_compared_only_on_request():
    views = {name: altered(view, database_bytes=452 << 20) for name, view in masters(quorum=True).items()}
    skipped = skipped_comparison_finding(views, is_requested=False)
    assert "not compared" in diagnosis(views, skipped)[0]
    assert skipped_comparison_finding(views, is_requested=True) is None


def test_expired_certificates_are_one_finding_with_the_command_that_renews_them():
    trust = Trust(certificates=tuple(Certificate(f"/{name}.crt", "expired", "Jan 1", frozenset()) for name in "ab"))
    changes = {"trust": trust, "renewal": ("kubeadm", "certs", "renew", "all"), "refusal": "https://x: expired"}
    views = {name: altered(view, **changes) for name, view in masters().items()}
    (blocker,) = [it for it in check_all(inventory(), None, views, frozenset()) if it.severity == "block"]
    assert (blocker.hosts, blocker.what) == (tuple(views), "expired certificates: /a.crt (Jan 1) and 5 more")
    assert "kubeadm certs renew all" in diagnosis(views)[1]


def test_separate_clusters_are_not_a_healthy_one():
    views = masters(quorum=True)
    views = {name: altered(view, live=replace(view.member.live, cluster_id=name)) for name, view in views.items()}
    assert diagnosis(views)[0].startswith("The masters are not one cluster")


def test_empty_new_cluster_is_not_copied_to_the_others():
    views = masters()
    alone = replace(masters(quorum=True)["master-1"].member.live, members={"etcd0": ("https://etcd0:2380",)})
    views["master-1"] = altered(views["master-1"], live=alone)
    assert diagnosis(views)[0].startswith("The masters are not one cluster")
    assert "may be a new, empty cluster" in check_join(views, "master-2", aided=False)[0].what


def test_members_that_refuse_us_are_not_a_lost_quorum():
    live = replace(masters(quorum=True)["master-1"].member.live, answers_clients=False, has_quorum=False)
    assert diagnosis({name: altered(view, live=live) for name, view in masters().items()})[0].startswith("Unknown")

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


def diagnosis(facts, *extra_findings, plan=None):
    result = diagnose(inventory(), facts, (*check_all(inventory(), None, facts, frozenset()), *extra_findings), plan)
    return result.sentence, result.command.to_shell("i.yml", ("check",))


def with_alarm(alarm):
    facts = masters(quorum=True)
    return {
        name: altered(host_facts, live=replace(host_facts.member.live, alarms=(alarm,)))
        for name, host_facts in facts.items()
    }


def hash_findings(*hashes):
    responses = [
        HashKv(revision=9, compacted_revision=1, hash_kv=value) if isinstance(value, int) else value for value in hashes
    ]
    return list(compare_hashes(dict(zip(masters(), responses, strict=True)), 9))


def test_healthy_cluster_needs_no_restore():
    assert diagnosis(masters(quorum=True))[0].startswith("No restore is needed: 3 members serve")


def test_lost_quorum_suggests_salvage_or_restore():
    assert diagnosis(masters())[1] == "orchestrator salvage -i i.yml --to salvaged.db"
    assert diagnosis(masters(), plan=suggest_command("plan", "--snapshot", "a.db"))[1].endswith(
        "plan -i i.yml --snapshot a.db"
    )


def test_unreachable_master_gives_no_diagnosis():
    facts = masters(quorum=True)
    del facts["master-2"]
    assert diagnosis(facts)[0] == "Unknown: etcd on master-2 could not be examined."


def test_full_database_is_compacted_not_restored():
    sentence, command = diagnosis(with_alarm("NOSPACE"))
    assert "out of space" in sentence
    assert command.index("compact --physical 51022") < command.index("defrag --cluster") < command.index("alarm disarm")
    assert not any(
        "healthy" in finding.what for finding in check_all(inventory(), None, with_alarm("NOSPACE"), frozenset())
    )


@pytest.mark.parametrize("facts", [masters(quorum=True), with_alarm("CORRUPT")])
def test_diverged_member_gets_a_join_command(facts):
    assert (
        diagnosis(facts, *hash_findings(1, 2, 1))[1] == "orchestrator join -i i.yml master-2 --override member-healthy"
    )


def test_no_member_is_blamed_without_a_majority():
    assert "no majority" in diagnosis(masters(quorum=True), *hash_findings(1, 2, ResponseError("no response")))[0]
    assert [finding.checked for finding in hash_findings(1, 1, ResponseError("no response"))] == [False]


def test_large_databases_are_compared_only_on_request():
    facts = {name: altered(host_facts, database_bytes=452 << 20) for name, host_facts in masters(quorum=True).items()}
    skipped = skipped_comparison_finding(facts, is_requested=False)
    assert "not compared" in diagnosis(facts, skipped)[0]
    assert skipped_comparison_finding(facts, is_requested=True) is None


def test_expired_certificates_are_one_finding_with_the_command_that_renews_them():
    trust = Trust(certificates=tuple(Certificate(f"/{name}.crt", "expired", "Jan 1", frozenset()) for name in "ab"))
    changes = {"trust": trust, "renewal": ("kubeadm", "certs", "renew", "all"), "refusal": "https://x: expired"}
    facts = {name: altered(host_facts, **changes) for name, host_facts in masters().items()}
    (blocker,) = [
        finding for finding in check_all(inventory(), None, facts, frozenset()) if finding.severity == "block"
    ]
    assert (blocker.hosts, blocker.what) == (tuple(facts), "expired certificates: /a.crt (Jan 1) and 5 more")
    assert "kubeadm certs renew all" in diagnosis(facts)[1]


def test_separate_clusters_are_not_diagnosed_as_healthy():
    facts = masters(quorum=True)
    facts = {
        name: altered(host_facts, live=replace(host_facts.member.live, cluster_id=name))
        for name, host_facts in facts.items()
    }
    assert diagnosis(facts)[0].startswith("The masters are not one cluster")


def test_empty_new_cluster_is_not_copied_to_the_others():
    facts = masters()
    single_member = replace(masters(quorum=True)["master-1"].member.live, members={"etcd0": ("https://etcd0:2380",)})
    facts["master-1"] = altered(facts["master-1"], live=single_member)
    assert diagnosis(facts)[0].startswith("The masters are not one cluster")
    assert "may be a new, empty cluster" in check_join(facts, "master-2", aided=False)[0].what


def test_members_that_reject_clients_are_not_a_lost_quorum():
    live = replace(masters(quorum=True)["master-1"].member.live, answers_clients=False, has_quorum=False)
    assert diagnosis({name: altered(host_facts, live=live) for name, host_facts in masters().items()})[0].startswith(
        "Unknown"
    )

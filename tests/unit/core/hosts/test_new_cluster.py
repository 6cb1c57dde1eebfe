"""A member that started a new, empty cluster on an empty disk does not represent the other members."""

from dataclasses import replace

import pytest

from orchestrator.core.backups.catalog import backup_candidates
from orchestrator.core.checks.quorum import check_quorum
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.verdict import Remedy, Verdict
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.new_cluster import mark_new_clusters, suspect_new_clusters
from tests.support.builders import altered, masters, membership
from tests.support.observations import NOW_S, observations
from tests.unit.core.diagnosis.model import world_of
from tests.unit.core.diagnosis.observed import raw_facts

UID = "0b8f4c0e-5f0e-4f4e-9a39-4a3c1f3f1c55"


def with_new_cluster(*down: str, uid: str | None = UID) -> dict[str, HostFacts]:
    """Return masters of which master-1 lists only itself and the named ones are down."""
    facts = masters(quorum=True)
    live = facts["master-1"].member.live
    assert live
    new_member = replace(
        live, cluster_id="ff", members={"etcd0": live.members["etcd0"]}, revision=90, kube_system_uid=uid
    )
    return {
        "master-1": altered(facts["master-1"], live=new_member),
        **{name: altered(facts[name], live=None) if name in down else facts[name] for name in ("master-2", "master-3")},
    }


def suspicions(facts):
    return list(suspect_new_clusters(membership(facts), NOW_S))


def marked(facts):
    return mark_new_clusters(facts, suspicions(facts))


def test_intact_cluster_is_not_suspected() -> None:
    assert suspicions(masters(quorum=True)) == []
    assert suspicions(masters()) == []


def test_other_masters_are_queried_for_the_suspects_namespace_uid() -> None:
    suspects = suspicions(with_new_cluster("master-3"))
    assert [(suspect.host, suspect.other) for suspect in suspects] == [
        ("master-1", "master-2"),
        ("master-1", "master-3"),
    ]
    assert {suspect.query.values["uid"] for suspect in suspects} == {UID}


def test_invalid_uid_is_not_sent_to_other_hosts() -> None:
    for uid in (None, "", "-f /etc/shadow", f"{UID}\n"):
        assert suspicions(with_new_cluster(uid=uid)) == []


def test_new_cluster_is_neither_a_quorum_nor_a_backup_source() -> None:
    facts = marked(with_new_cluster("master-2", "master-3"))
    assert backup_candidates(membership(facts)) == ()
    findings = {finding.name: finding for finding in check_quorum(membership(facts), restores=False)}
    assert set(findings) == {"new-cluster", "member-down", "quorum-lost"}
    assert diagnose(observations(facts)).state.newest_source.address.startswith("master-2:")
    assert "no etcd member responds" in findings["quorum-lost"].what


def test_join_is_suggested_if_the_other_members_are_healthy() -> None:
    facts = marked(with_new_cluster())
    assert {host_facts.host for host_facts in backup_candidates(membership(facts))} == {"master-2", "master-3"}
    findings = {finding.name: finding for finding in check_quorum(membership(facts), restores=False)}
    assert set(findings) == {"new-cluster", "quorum-healthy"}
    assert diagnose(observations(facts)).verdict == Verdict(Remedy.JOIN, ("master-1",))


def aged(facts, age_s):
    return altered(facts, live=replace(facts.member.live, kube_system_created_s=NOW_S - age_s if age_s else 0))


@pytest.mark.parametrize("age_s", [90 * 86400, 3600, None])
def test_reinstalled_master_does_not_make_the_others_look_new(age_s):
    facts = raw_facts(world_of(("reinstalled", "well", "well")))
    facts |= {name: aged(facts[name], age_s) for name in ("master-2", "master-3")}
    found = membership(marked(facts))
    assert found.started_anew == ["master-1"]
    assert list(found.serving) == ["master-2", "master-3"]
    assert not found.split_sides()


@pytest.mark.parametrize(
    ("age_s", "is_new", "has_split_sides"), [(90 * 86400, False, False), (3600, False, True), (30, True, False)]
)
def test_majority_outvotes_another_clusters_stopped_member_only_if_it_is_old(age_s, is_new, has_split_sides):
    facts = raw_facts(world_of(("removed", "well", "well")))
    facts |= {name: aged(facts[name], age_s) for name in ("master-2", "master-3")}
    found = membership(marked(facts))
    assert bool(found.started_anew) == is_new
    assert bool(found.split_sides()) == has_split_sides

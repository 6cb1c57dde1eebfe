"""A member that began a new, empty cluster on an empty disk does not speak for the others."""

from __future__ import annotations

from dataclasses import replace

from orchestrator.core.backups.catalog import backup_candidates
from orchestrator.core.checks.quorum import check_quorum
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.new_cluster import mark_new_clusters, suspect_new_clusters
from tests.support.builders import altered, inventory, masters

UID = "0b8f4c0e-5f0e-4f4e-9a39-4a3c1f3f1c55"


def began_anew(*down: str, uid: str | None = UID) -> dict[str, HostFacts]:
    """master-1 lists only itself; of the others, these are down."""
    views = masters(quorum=True)
    alone = views["master-1"].member.live
    assert alone
    own = replace(alone, cluster_id="ff", members={"etcd0": alone.members["etcd0"]}, revision=90, kube_system_uid=uid)
    return {
        "master-1": altered(views["master-1"], live=own),
        **{name: altered(views[name], live=None) if name in down else views[name] for name in ("master-2", "master-3")},
    }


def test_a_healthy_cluster_is_not_doubted() -> None:
    assert list(suspect_new_clusters(masters(quorum=True))) == []
    assert list(suspect_new_clusters(masters())) == []


def test_the_others_are_asked_for_the_namespace_that_it_serves() -> None:
    found = list(suspect_new_clusters(began_anew("master-3")))
    assert [(it.host, it.other) for it in found] == [("master-1", "master-2"), ("master-1", "master-3")]
    assert {it.query.values["uid"] for it in found} == {UID}


def test_a_text_that_is_no_uid_reaches_no_other_host() -> None:
    for uid in (None, "", "-f /etc/shadow", f"{UID}\n"):
        assert list(suspect_new_clusters(began_anew(uid=uid))) == []


def test_it_is_no_quorum_and_gives_no_backup() -> None:
    views = mark_new_clusters(began_anew("master-2", "master-3"), {"master-1"})
    assert backup_candidates(views) == ()
    found = {it.name: it for it in check_quorum(inventory(), views, restores=False)}
    assert set(found) == {"new-cluster", "member-down", "quorum-lost"}
    assert "`salvage`" in found["new-cluster"].remedy
    assert "no member of etcd answers" in found["quorum-lost"].what


def test_if_the_others_are_well_it_joins_them() -> None:
    views = mark_new_clusters(began_anew(), {"master-1"})
    assert {view.host for view in backup_candidates(views)} == {"master-2", "master-3"}
    found = {it.name: it for it in check_quorum(inventory(), views, restores=False)}
    assert set(found) == {"new-cluster", "quorum-healthy"}
    assert "`join master-1`" in found["new-cluster"].remedy

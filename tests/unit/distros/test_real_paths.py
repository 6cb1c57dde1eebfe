"""Data behind a symbolic link is planned at its real path."""

from orchestrator.core.hosts.parse_host import with_real_paths
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.plans.master import build_masters
from tests.support import builders


def test_plan_uses_resolved_paths() -> None:
    facts = builders.masters(1)["master-1"]
    member = with_real_paths(facts.member, "data /disk/etcd\nmember /disk/etcd/member\nwal \n")
    (master,) = build_masters(builders.inventory(1), {"master-1": builders.altered(facts, config=member.config)}, "r")
    assert master.host.role is Role.MASTER
    assert master.kept_path.startswith("/disk/etcd")
    assert master.staged_path.startswith("/disk/etcd/")
    assert member.other_data == "/disk/etcd", "both sources name the same directory"


def test_paths_are_unchanged_without_real_paths_fact() -> None:
    member = builders.masters(1)["master-1"].member
    assert with_real_paths(member, "") == member

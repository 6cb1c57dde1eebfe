"""Data behind a symbolic link is planned at its real path."""

from __future__ import annotations

from orchestrator.core.hosts.parse_host import with_real_paths
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.plans.master import build_masters
from tests.support import builders


def test_paths_of_a_plan_are_those_behind_links() -> None:
    view = builders.masters(1)["master-1"]
    member = with_real_paths(view.member, "data /disk/etcd\nmember /disk/etcd/member\nwal \n")
    (master,) = build_masters(builders.inventory(1), {"master-1": builders.altered(view, config=member.config)}, "r")
    assert master.host.role is Role.MASTER
    assert master.kept_path.startswith("/disk/etcd")
    assert master.staged_path.startswith("/disk/etcd/")
    assert member.other_data == "/disk/etcd", "both sources name the same folder"


def test_an_old_answer_changes_no_path() -> None:
    member = builders.masters(1)["master-1"].member
    assert with_real_paths(member, "") == member

"""Which members are down, whether there is a quorum, and what is still possible."""

from __future__ import annotations

from dataclasses import replace

from orchestrator.core.checks import check_all
from orchestrator.core.checks.quorum import check_quorum
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.report.findings import findings_footer
from tests.support.builders import altered, inventory, masters

WRITTEN_S = 1_766_052_131  # 2025-12-18 10:02:11 UTC


def found(views: dict[str, HostFacts], without: tuple[str, ...] = ()) -> dict[str, Finding]:
    findings = check_all(inventory().leave_out(without), None, views, frozenset())
    assert {it.name for it in findings} <= {"member-down", "quorum-healthy", "quorum-lost"}
    return {it.host or it.name: it for it in findings}


def with_down(*names: str) -> dict[str, HostFacts]:
    """A healthy cluster but for these members; without a majority, the others have no quorum."""
    views = masters(quorum=True)
    for name, view in views.items():
        assert view.member.live
        lost = 2 * len(names) > len(views)
        live = None if name in names else replace(view.member.live, has_quorum=not lost)
        views[name] = altered(view, live=live, data_written_s=WRITTEN_S)
    return views


def test_one_member_is_down() -> None:
    findings = found(with_down("master-2"))
    assert set(findings) == {"master-2", "quorum-healthy"}
    down, healthy = findings["master-2"], findings["quorum-healthy"]
    assert (down.name, down.severity) == ("member-down", Severity.WARN)
    assert down.what == "etcd does not answer; its data was last written at 2025-12-18T10:02:11Z"
    assert "`join master-2`" in down.remedy
    assert "quorum without master-2, at revision 51022" in healthy.what
    assert (healthy.severity, healthy.remedy) == (Severity.INFO, "")


def test_a_quorum_blocks_a_restore_alone() -> None:
    (healthy,) = check_quorum(inventory(), masters(quorum=True), restores=True)
    assert healthy.severity is Severity.BLOCK
    assert "--override quorum-healthy" in healthy.remedy
    (healthy,) = check_quorum(inventory(), masters(quorum=True), restores=False)
    assert healthy.severity is Severity.INFO


def test_a_dead_member_is_not_a_fine_host() -> None:
    findings = tuple(found(with_down("master-2")).values())
    assert findings_footer(findings, tuple(masters())).endswith("2 of 3 hosts are fine.")


def test_two_of_three_members_are_down() -> None:
    findings = found(with_down("master-1", "master-2"))
    assert set(findings) == {"master-1", "master-2", "quorum-lost"}
    assert "join" not in findings["master-1"].remedy
    lost = findings["quorum-lost"]
    assert lost.what == "1 of 3 members answering, on master-3: there is no quorum"
    assert lost.remedy.startswith("start 1 member to get the quorum back, or restore a snapshot")
    assert "`backup` saves what master-3 has" in lost.remedy


def test_all_members_are_down() -> None:
    findings = found(with_down("master-1", "master-2", "master-3"))
    assert findings["quorum-lost"].what == "no member of etcd answers"
    assert findings["quorum-lost"].remedy.startswith("start 2 members")


def test_a_member_without_data() -> None:
    views = with_down("master-2")
    views["master-2"] = altered(views["master-2"], data_written_s=0, members_on_disk=())
    assert found(views)["master-2"].what == "etcd does not answer; it has no data"


def test_a_lost_master_counts_as_a_member() -> None:
    views = {name: view for name, view in with_down("master-2", "master-3").items() if name != "master-3"}
    lost = found(views, without=("master-3",))["quorum-lost"]
    assert lost.what == "1 of 3 members answering, on master-1: there is no quorum"

"""Findings about members that are down, and about the quorum."""

from dataclasses import replace

from orchestrator.core.checks.preflight import check_all
from orchestrator.core.checks.quorum import check_quorum
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, apply_overrides, block
from orchestrator.core.report.findings import findings_footer, group_findings
from tests.support.builders import altered, inventory, masters, membership

WRITTEN_S = 1_766_052_131  # 2025-12-18 10:02:11 UTC


def findings_by_subject(facts: dict[str, HostFacts], without: tuple[str, ...] = ()) -> dict[str, Finding]:
    findings = check_all(inventory().leave_out(without), None, facts, frozenset())
    assert {finding.name for finding in findings} <= {"member-down", "quorum-healthy", "quorum-lost"}
    return {finding.host or finding.name: finding for finding in findings}


def with_down(*names: str) -> dict[str, HostFacts]:
    """Return a cluster in which these members are down. The others have a quorum only if they are a majority."""
    facts = masters(quorum=True)
    for name, host_facts in facts.items():
        assert host_facts.member.live
        lost = 2 * len(names) > len(facts)
        live = None if name in names else replace(host_facts.member.live, has_quorum=not lost)
        facts[name] = altered(host_facts, live=live, data_written_s=WRITTEN_S)
    return facts


def test_one_member_down_leaves_a_quorum() -> None:
    findings = findings_by_subject(with_down("master-2"))
    assert set(findings) == {"master-2", "quorum-healthy"}
    down, healthy = findings["master-2"], findings["quorum-healthy"]
    assert (down.name, down.severity) == ("member-down", Severity.WARN)
    assert down.what == "etcd does not respond; its data was last written at 2025-12-18T10:02:11Z"
    assert "quorum without master-2, at revision 51022" in healthy.what
    assert (healthy.severity, healthy.remedy) == (Severity.INFO, "")


def test_healthy_quorum_blocks_only_a_restore() -> None:
    (healthy,) = check_quorum(membership(masters(quorum=True)), restores=True)
    assert healthy.severity is Severity.BLOCK
    assert "--override quorum-healthy" in healthy.remedy
    (healthy,) = check_quorum(membership(masters(quorum=True)), restores=False)
    assert healthy.severity is Severity.INFO


def test_host_with_member_down_is_not_counted_as_fine() -> None:
    findings = tuple(findings_by_subject(with_down("master-2")).values())
    assert findings_footer(findings, tuple(masters())).endswith("2 of 3 hosts are fine.")


def test_two_of_three_members_down_lose_quorum() -> None:
    findings = findings_by_subject(with_down("master-1", "master-2"))
    assert set(findings) == {"master-1", "master-2", "quorum-lost"}
    lost = findings["quorum-lost"]
    assert lost.what == "1 of 3 members responding, on master-3: there is no quorum"


def test_all_members_down_lose_quorum() -> None:
    findings = findings_by_subject(with_down("master-1", "master-2", "master-3"))
    assert findings["quorum-lost"].what == "no etcd member responds"


def test_screen_says_once_that_etcd_is_down() -> None:
    def shown(*down: str) -> list[str]:
        return [finding.name for _, finding in group_findings(findings_by_subject(with_down(*down)).values())]

    assert shown("master-1", "master-2", "master-3") == ["quorum-lost"]
    assert shown("master-1", "master-2") == ["quorum-lost"]
    assert "member-down" in shown("master-1")


def test_member_without_data_is_reported() -> None:
    facts = with_down("master-2")
    facts["master-2"] = altered(facts["master-2"], data_written_s=0, members_on_disk=())
    assert findings_by_subject(facts)["master-2"].what == "etcd does not respond; it has no data"


def test_left_out_master_counts_as_a_member() -> None:
    facts = {name: host_facts for name, host_facts in with_down("master-2", "master-3").items() if name != "master-3"}
    lost = findings_by_subject(facts, without=("master-3",))["quorum-lost"]
    assert lost.what == "1 of 3 members responding, on master-1: there is no quorum"


def test_restore_is_blocked_while_a_running_majority_cannot_be_queried() -> None:
    def is_blocked(*down: str) -> bool:
        facts = with_down(*down)
        for name, host_facts in facts.items():
            if live := host_facts.member.live:
                facts[name] = altered(host_facts, live=replace(live, has_quorum=False, answers_clients=False))
        return any(finding.name == "quorum-unknown" for finding in check_quorum(membership(facts), restores=True))

    assert is_blocked()
    assert is_blocked("master-3")
    assert not is_blocked("master-2", "master-3")


def test_scripts_that_override_a_healthy_quorum_also_pass_an_unknown_one():
    finding = block(Check.QUORUM_UNKNOWN, "", "unknown", "", can_override=True)
    assert apply_overrides(finding, frozenset({"quorum-healthy"})).severity == "warn"

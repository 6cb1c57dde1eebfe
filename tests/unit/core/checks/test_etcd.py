"""Compatibility of the snapshot with each master's etcd. Every finding names the host and a remedy."""

from dataclasses import replace

import pytest

from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation, best_tool
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.summary import binding_facts
from orchestrator.etcd.snapshot import SnapshotFacts
from tests.support.builders import altered, inventory, masters, plan, snapshot_facts

SECOND = "master-2"
ETCDUTL = RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", "3.6.16")
OLD_ETCDCTL = RestoreTool(ToolLocation.HOST, "/usr/bin/etcdctl", "3.4.30")
MANUAL = RestoreMethod("manual")


def snapshot_of(cluster: str, storage: str | None = None, downgrade_to: str | None = None) -> SnapshotFacts:
    versions = {"cluster_version": cluster, "storage_version": storage, "downgrade_to": downgrade_to}
    return snapshot_facts().model_copy(update=versions)


def with_etcd(version: str, *tools: RestoreTool) -> dict[str, HostFacts]:
    """Return masters of which the second has this etcd version. No member responds."""
    facts = {name: altered(host_facts, installed="3.7.3", tools=(ETCDUTL,)) for name, host_facts in masters().items()}
    return facts | {SECOND: altered(facts[SECOND], installed=version, tools=tools or (ETCDUTL,))}


def run_checks(
    snapshot: SnapshotFacts, facts: dict[str, HostFacts], method: RestoreMethod = MANUAL, *overrides: str
) -> tuple[Finding, ...]:
    """Return the findings, except that etcd is down, which is the default state in these tests."""
    findings = check_all(inventory(), snapshot, facts, frozenset(overrides), method)
    return tuple(
        finding for finding in findings if finding.checked and finding.name not in ("member-down", "quorum-lost")
    )


@pytest.mark.parametrize(
    ("snapshot", "version", "what", "remedy"),
    [
        (
            snapshot_of("3.7.0"),
            "3.6.16",
            "etcd 3.6 does not start with data of 3.7",
            "install etcd 3.7 on every master",
        ),
        (snapshot_of("3.6.0", "3.7.0"), "3.6.0", "does not start with data of 3.7", "install etcd 3.7 on every master"),
        (snapshot_of("3.5.0", None, "3.4.0"), "3.5.16", "being downgraded to 3.4", "install etcd 3.4 on every master"),
    ],
)
def test_etcd_that_refuses_the_data_blocks(snapshot: SnapshotFacts, version: str, what: str, remedy: str) -> None:
    finding = run_checks(snapshot, with_etcd(version), MANUAL, "refused-version")[0]
    assert (finding.name, finding.host, finding.severity) == ("refused-version", SECOND, Severity.BLOCK)
    assert what in finding.what
    assert remedy in finding.remedy


def test_supported_downgrade_can_be_overridden() -> None:
    (finding,) = run_checks(snapshot_of("3.7.0"), with_etcd("3.5.30"))
    assert (finding.name, finding.host, finding.can_override) == ("newer-version", SECOND, True)
    assert "written by etcd 3.7, but etcd 3.5.30 is installed" in finding.what
    (finding,) = run_checks(snapshot_of("3.7.0"), with_etcd("3.5.30"), MANUAL, "newer-version")
    assert finding.severity is Severity.WARN


def test_restored_cluster_continues_a_downgrade() -> None:
    findings = run_checks(snapshot_of("3.6.0", "3.6.0", "3.5.0"), with_etcd("3.5.30"))
    assert [(finding.name, finding.host, finding.severity) for finding in findings] == [
        ("downgrade", "master-1", Severity.WARN),
        ("downgrade", "master-3", Severity.WARN),
    ]
    assert "peer.key downgrade cancel`" in findings[0].remedy


@pytest.mark.parametrize("version", ["3.5.30", "3.6.16", "3.7.3", ""])
def test_newer_etcd_and_other_tool_are_no_findings(version: str) -> None:
    assert run_checks(snapshot_of("3.5.0"), with_etcd(version)) == ()


def test_etcd_that_can_corrupt_data_is_a_warning() -> None:
    (finding,) = run_checks(snapshot_of("3.5.0"), with_etcd("3.5.2"))
    assert (finding.name, finding.host, finding.severity) == ("known-bad", SECOND, Severity.WARN)


def test_version_comes_from_live_member_then_binary_then_image() -> None:
    host_facts = masters()[SECOND]
    assert host_facts.member.config is not None
    host_facts = altered(host_facts, config=replace(host_facts.member.config, image="registry.x/etcd:v3.5.2-0"))
    assert host_facts.member.version == "3.5.2"
    host_facts = altered(host_facts, installed="3.5.9")
    assert host_facts.member.version == "3.5.9"
    host_facts = altered(host_facts, live=LiveMember("3.5.21", "cdf8", {}, revision=1, has_quorum=False))
    assert host_facts.member.version == "3.5.21"


def test_incompatible_restore_tool_blocks() -> None:
    finding = run_checks(snapshot_of("3.5.0"), with_etcd("3.6.16", OLD_ETCDCTL))[0]
    assert (finding.name, finding.host, finding.severity) == ("tool", SECOND, Severity.BLOCK)
    assert finding.what == "/usr/bin/etcdctl (3.4.30) cannot restore for etcd 3.6.16"
    assert "--etcdutl FILE" in finding.remedy
    assert run_checks(snapshot_of("3.5.0"), with_etcd("3.5.16", OLD_ETCDCTL)) == ()


def test_supplied_tool_must_fit_every_master() -> None:
    supplied = RestoreMethod("manual", brings_tool=True, tool=OLD_ETCDCTL)
    findings = [
        finding for finding in run_checks(snapshot_of("3.5.0"), with_etcd("3.5.16"), supplied) if finding.name == "tool"
    ]
    assert [finding.host for finding in findings] == ["master-1", "master-3"]


def test_old_tool_is_skipped_for_new_etcd() -> None:
    assert best_tool((OLD_ETCDCTL, ETCDUTL), "3.6.4") == ETCDUTL
    assert best_tool((OLD_ETCDCTL, ETCDUTL), "3.4.30") == OLD_ETCDCTL
    assert best_tool((OLD_ETCDCTL,), "3.7.0") is None


def test_tool_that_cannot_bump_is_no_finding() -> None:
    """The copy of the snapshot has the bump instead."""
    assert not run_checks(snapshot_of("3.5.0"), with_etcd("3.5.16", replace(ETCDUTL, version="3.5.9")))


# --- Alarms, quota, flags and learners ------------------------------------------------------------------


def with_config(**changes: object) -> dict[str, HostFacts]:
    """Return masters of which the second has these changes in its etcd configuration."""
    facts = with_etcd("3.7.3")
    config = facts[SECOND].member.config
    assert config is not None
    return facts | {SECOND: altered(facts[SECOND], config=replace(config, **changes))}  # type: ignore[arg-type]


def with_alarm(alarm: str) -> SnapshotFacts:
    return snapshot_of("3.5.0").model_copy(update={"alarms": (f"{alarm} on 8e9e05c52164694d",)})


def test_nospace_alarm_in_snapshot_is_cleared_by_the_run() -> None:
    (finding,) = run_checks(with_alarm("NOSPACE"), with_etcd("3.7.3"))
    assert (finding.name, finding.severity) == ("alarm", Severity.WARN)
    planned = plan(snapshot=with_alarm("NOSPACE"))
    api = planned.phase(PhaseName.API)
    assert api is not None
    assert [step.name for step in api.steps if step.host == SECOND] == ["api.proven", "api.clear-alarms", "api.leases"]


def test_corrupt_alarm_in_snapshot_blocks() -> None:
    (finding,) = run_checks(with_alarm("CORRUPT"), with_etcd("3.7.3"))
    assert (finding.name, finding.severity, finding.can_override) == ("corrupt-alarm", Severity.BLOCK, True)


def test_snapshot_larger_than_the_quota_blocks() -> None:
    large = snapshot_of("3.5.0").model_copy(update={"size_bytes": 2_180_000_000})
    findings = [finding for finding in run_checks(large, with_config(quota_bytes=8 << 30)) if finding.name == "quota"]
    assert [finding.host for finding in findings] == ["master-1", "master-3"]
    assert "the snapshot has 2,180,000,000 bytes, but its etcd's quota is 2,147,483,648" in findings[0].what
    assert f"--quota-backend-bytes={4 << 30}" in findings[0].remedy


def test_force_new_cluster_flag_blocks() -> None:
    (finding,) = run_checks(snapshot_of("3.5.0"), with_config(forces_new_cluster=True))
    assert (finding.name, finding.host, finding.can_override) == ("force-new-cluster", SECOND, False)


def test_learner_that_becomes_a_voter_is_reported() -> None:
    facts = with_etcd("3.7.3")
    members: dict[str, tuple[str, ...]] = {
        f"etcd{number}": (f"https://etcd{number}.kublr.local:2380",) for number in range(3)
    }
    live = LiveMember("3.7.3", "cdf8", members, 1, has_quorum=True, learners=frozenset(("etcd1",)))
    findings = run_checks(snapshot_of("3.5.0"), facts | {SECOND: altered(facts[SECOND], live=live)})
    assert [(finding.name, finding.host, finding.severity) for finding in findings] == [
        ("learner", SECOND, Severity.WARN)
    ]


def test_added_member_makes_saved_plan_stale() -> None:
    """The added member has no name until it starts."""
    facts = masters(quorum=True)
    live = facts[SECOND].member.live
    assert live is not None
    added = replace(live, members=live.members | {"https://10.20.0.99:2380": ("https://10.20.0.99:2380",)})
    before, after = (
        binding_facts(inventory(), state) for state in (facts, facts | {SECOND: altered(facts[SECOND], live=added)})
    )
    assert [new.host for old, new in zip(before, after, strict=True) if old != new] == [SECOND]

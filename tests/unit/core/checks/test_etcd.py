"""What each master's etcd would make of the snapshot: findings with a host's name and a way out."""

from __future__ import annotations

from dataclasses import replace

import pytest

from orchestrator.core.checks import RestoreMethod, check_all
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation, best_tool
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.summary import binding_facts
from orchestrator.etcd.snapshot import SnapshotFacts
from tests.support.builders import altered, inventory, masters, plan, snapshot_facts

SECOND = "master-2"
ETCDUTL = RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", "3.6.16")
OLD = RestoreTool(ToolLocation.HOST, "/usr/bin/etcdctl", "3.4.30")
MANUAL = RestoreMethod("manual")


def written(cluster: str, storage: str | None = None, downgrade_to: str | None = None) -> SnapshotFacts:
    versions = {"cluster_version": cluster, "storage_version": storage, "downgrade_to": downgrade_to}
    return snapshot_facts().model_copy(update=versions)


def installed(version: str, *tools: RestoreTool) -> dict[str, HostFacts]:
    """Masters whose second one has that etcd; no member answers."""
    views = {name: altered(view, installed="3.7.3", tools=(ETCDUTL,)) for name, view in masters().items()}
    return views | {SECOND: altered(views[SECOND], installed=version, tools=tools or (ETCDUTL,))}


def found(
    snapshot: SnapshotFacts, views: dict[str, HostFacts], way: RestoreMethod = MANUAL, *overrides: str
) -> tuple[Finding, ...]:
    """What is found, but for etcd being down: it is in the ordinary cluster of these tests."""
    every = check_all(inventory(), snapshot, views, frozenset(overrides), way)
    return tuple(it for it in every if it.checked and it.name not in ("member-down", "quorum-lost"))


@pytest.mark.parametrize(
    ("snapshot", "version", "what", "remedy"),
    [
        (written("3.7.0"), "3.6.16", "etcd 3.6 does not start with data of 3.7", "install etcd 3.7 on every master"),
        (written("3.6.0", "3.7.0"), "3.6.0", "does not start with data of 3.7", "install etcd 3.7 on every master"),
        (written("3.5.0", None, "3.4.0"), "3.5.16", "on its way down to 3.4", "install etcd 3.4 on every master"),
    ],
)
def test_etcd_that_refuses_the_data_blocks(snapshot: SnapshotFacts, version: str, what: str, remedy: str) -> None:
    finding = found(snapshot, installed(version), MANUAL, "refused-version")[0]
    assert (finding.name, finding.host, finding.severity) == ("refused-version", SECOND, Severity.BLOCK)
    assert what in finding.what
    assert remedy in finding.remedy


def test_step_back_that_etcd_serves_may_be_overridden() -> None:
    (finding,) = found(written("3.7.0"), installed("3.5.30"))
    assert (finding.name, finding.host, finding.can_override) == ("newer-version", SECOND, True)
    assert "written by etcd 3.7, but etcd 3.5.30 is installed" in finding.what
    (finding,) = found(written("3.7.0"), installed("3.5.30"), MANUAL, "newer-version")
    assert finding.severity is Severity.WARN


def test_restored_cluster_continues_a_downgrade() -> None:
    findings = found(written("3.6.0", "3.6.0", "3.5.0"), installed("3.5.30"))
    assert [(it.name, it.host, it.severity) for it in findings] == [
        ("downgrade", "master-1", Severity.WARN),
        ("downgrade", "master-3", Severity.WARN),
    ]
    assert "etcdctl downgrade cancel" in findings[0].remedy


@pytest.mark.parametrize("version", ["3.5.30", "3.6.16", "3.7.3", ""])
def test_newer_etcd_and_other_tool_are_no_findings(version: str) -> None:
    assert found(written("3.5.0"), installed(version)) == ()


def test_etcd_that_can_corrupt_data_is_a_warning() -> None:
    (finding,) = found(written("3.5.0"), installed("3.5.2"))
    assert (finding.name, finding.host, finding.severity) == ("known-bad", SECOND, Severity.WARN)


def test_answer_of_a_member_counts_before_its_program_and_image() -> None:
    view = masters()[SECOND]
    assert view.member.config is not None
    view = altered(view, config=replace(view.member.config, image="registry.x/etcd:v3.5.2-0"))
    assert view.member.version == "3.5.2"
    view = altered(view, installed="3.5.9")
    assert view.member.version == "3.5.9"
    view = altered(view, live=LiveMember("3.5.21", "cdf8", {}, revision=1, has_quorum=False))
    assert view.member.version == "3.5.21"


def test_tool_whose_result_etcd_does_not_understand_blocks() -> None:
    finding = found(written("3.5.0"), installed("3.6.16", OLD))[0]
    assert (finding.name, finding.host, finding.severity) == ("tool", SECOND, Severity.BLOCK)
    assert finding.what == "/usr/bin/etcdctl (3.4.30) cannot restore for etcd 3.6.16"
    assert "--etcdutl FILE" in finding.remedy
    assert found(written("3.5.0"), installed("3.5.16", OLD)) == ()


def test_tool_of_the_operator_must_fit_every_master() -> None:
    brought = RestoreMethod("manual", brings_tool=True, tool=OLD)
    findings = [it for it in found(written("3.5.0"), installed("3.5.16"), brought) if it.name == "tool"]
    assert [it.host for it in findings] == ["master-1", "master-3"]


def test_old_tool_is_passed_over_for_a_new_etcd() -> None:
    assert best_tool((OLD, ETCDUTL), "3.6.4") == ETCDUTL
    assert best_tool((OLD, ETCDUTL), "3.4.30") == OLD
    assert best_tool((OLD,), "3.7.0") is None


def test_master_whose_tool_cannot_bump_is_named_with_a_way_out() -> None:
    """One master of three: no master bumps, and the plan says so before anything changes."""
    (finding,) = found(written("3.5.0"), installed("3.5.16", replace(ETCDUTL, version="3.5.9")))
    assert (finding.name, finding.host, finding.severity) == ("no-bump", SECOND, Severity.WARN)
    assert "/usr/bin/etcdutl (3.5.9) cannot bump the revision, so no master does" in finding.what
    assert "--etcdutl FILE" in finding.remedy


# --- Alarms, quota, flags, votes ------------------------------------------------------------------------


def configured(**change: object) -> dict[str, HostFacts]:
    """Masters whose second one has that in its etcd's configuration."""
    views = installed("3.7.3")
    config = views[SECOND].member.config
    assert config is not None
    return views | {SECOND: altered(views[SECOND], config=replace(config, **change))}  # type: ignore[arg-type]


def with_alarm(alarm: str) -> SnapshotFacts:
    return written("3.5.0").model_copy(update={"alarms": (f"{alarm} on 8e9e05c52164694d",)})


def test_lack_of_space_in_the_snapshot_is_cleared_by_the_run() -> None:
    (finding,) = found(with_alarm("NOSPACE"), installed("3.7.3"))
    assert (finding.name, finding.severity) == ("alarm", Severity.WARN)
    planned = plan(snapshot=with_alarm("NOSPACE"))
    api = planned.phase(PhaseName.API)
    assert api is not None
    assert [step.name for step in api.steps if step.host == SECOND] == ["api.proven", "api.clear-alarms"]


def test_corrupt_data_in_the_snapshot_blocks() -> None:
    (finding,) = found(with_alarm("CORRUPT"), installed("3.7.3"))
    assert (finding.name, finding.severity, finding.can_override) == ("corrupt-alarm", Severity.BLOCK, True)


def test_snapshot_larger_than_the_quota_blocks() -> None:
    large = written("3.5.0").model_copy(update={"size_bytes": 2_180_000_000})
    findings = [it for it in found(large, configured(quota_bytes=8 << 30)) if it.name == "quota"]
    assert [it.host for it in findings] == ["master-1", "master-3"]
    assert "the snapshot has 2,180,000,000 bytes, but its etcd's quota is 2,147,483,648" in findings[0].what
    assert f"--quota-backend-bytes={4 << 30}" in findings[0].remedy


def test_flag_that_makes_a_cluster_of_one_member_blocks() -> None:
    (finding,) = found(written("3.5.0"), configured(forces_new_cluster=True))
    assert (finding.name, finding.host, finding.can_override) == ("force-new-cluster", SECOND, False)


def test_learner_that_becomes_a_voter_is_named() -> None:
    views = installed("3.7.3")
    members: dict[str, tuple[str, ...]] = {
        f"etcd{number}": (f"https://etcd{number}.kublr.local:2380",) for number in range(3)
    }
    live = LiveMember("3.7.3", "cdf8", members, 1, has_quorum=True, learners=frozenset(("etcd1",)))
    findings = found(written("3.5.0"), views | {SECOND: altered(views[SECOND], live=live)})
    assert [(it.name, it.host, it.severity) for it in findings] == [("learner", SECOND, Severity.WARN)]


def test_member_added_since_makes_a_saved_plan_stale() -> None:
    """It has no name until it starts."""
    views = masters(quorum=True)
    live = views[SECOND].member.live
    assert live is not None
    added = replace(live, members=live.members | {"https://10.20.0.99:2380": ("https://10.20.0.99:2380",)})
    before, after = (
        binding_facts(inventory(), it) for it in (views, views | {SECOND: altered(views[SECOND], live=added)})
    )
    assert [now.host for was, now in zip(before, after, strict=True) if was != now] == [SECOND]

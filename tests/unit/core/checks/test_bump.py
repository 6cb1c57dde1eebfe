"""Whether a restore bumps the revision: on all masters, or on none."""

from __future__ import annotations

from dataclasses import replace

import pytest

from orchestrator.core.checks import RestoreMethod
from orchestrator.core.checks.bump import (
    AUTO_REVISIONS,
    bump_amount,
    check_bump,
    check_stale_watches,
    stale_bump_reason,
)
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation, can_bump
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Severity
from orchestrator.core.plans.summary import describe_data_loss
from orchestrator.etcd.details import Bump
from tests.support.builders import altered, inventory, masters, snapshot_facts

MANUAL = RestoreMethod("manual")
SNAPSHOT = snapshot_facts()
R = SNAPSHOT.revision


def with_policy(policy: str | int) -> Inventory:
    made = inventory()
    return made.model_copy(update={"policies": made.policies.model_copy(update={"bump_revision": policy})})


def masters_with(version: str) -> dict[str, HostFacts]:
    """Masters that have an etcdutl of that version."""
    return {name: with_tool(view, version) for name, view in masters().items()}


def with_tool(view: HostFacts, version: str) -> HostFacts:
    return altered(view, tools=(RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", version),))


@pytest.mark.parametrize(
    ("program", "version", "able"),
    [
        ("etcdctl", "3.4.26", False),
        ("etcdctl", "3.4.27", True),
        ("etcdutl", "3.5.9", False),
        ("etcdutl", "3.5.10", True),
        ("etcdctl", "3.5.9", False),
        ("etcdctl", "3.5.10", True),
        ("etcdutl", "3.6.0-alpha.0", False),
        ("etcdutl", "3.6.0-rc.0", True),
        ("etcdutl", "3.7.3", True),
        ("etcdutl", "4.0.0", True),
        ("etcdutl", "", False),
        ("etcdutl", "unknown", False),
    ],
)
def test_which_tools_can_bump(program: str, version: str, able: bool) -> None:
    assert can_bump(RestoreTool(ToolLocation.HOST, f"/usr/bin/{program}", version), "3.6.0") is able


def test_tool_in_image_has_version_of_etcd() -> None:
    assert can_bump(RestoreTool(ToolLocation.IMAGE, "etcd:3.6.5-0"), "3.6.5")
    assert not can_bump(RestoreTool(ToolLocation.IMAGE, "etcd:3.5.1-0"), "3.5.1")
    assert not can_bump(RestoreTool(ToolLocation.IMAGE, "etcd:3.6.5-0"), "")


def test_bump_is_default_of_manual_restore() -> None:
    able = masters_with("3.5.16")
    assert bump_amount(with_policy("auto"), able, MANUAL, SNAPSHOT) == AUTO_REVISIONS
    assert bump_amount(with_policy(42), able, MANUAL, SNAPSHOT) == 42
    assert bump_amount(with_policy("off"), able, MANUAL, SNAPSHOT) == 0
    assert bump_amount(with_policy("auto"), able, RestoreMethod("aided"), SNAPSHOT) == 0
    assert list(check_bump(with_policy("auto"), able, MANUAL, SNAPSHOT)) == []


def test_one_master_without_means_none_with() -> None:
    views = masters_with("3.5.16")
    views["master-2"] = with_tool(views["master-2"], "3.5.1")
    assert bump_amount(with_policy("auto"), views, MANUAL, SNAPSHOT) == 0
    (finding,) = check_bump(with_policy("auto"), views, MANUAL, SNAPSHOT)
    assert (finding.severity, finding.host) == (Severity.WARN, "master-2")
    assert "3.5.1" in finding.what
    (finding,) = check_bump(with_policy(1000), views, MANUAL, SNAPSHOT)
    assert finding.severity is Severity.BLOCK
    assert list(check_bump(with_policy("off"), views, MANUAL, SNAPSHOT)) == []


def test_tool_of_operator_decides_for_all() -> None:
    views = masters_with("3.5.1")
    brought = RestoreTool(ToolLocation.HOST, "/home/ops/etcdutl", "3.6.4")
    assert (
        bump_amount(with_policy("auto"), views, RestoreMethod("manual", brings_tool=True, tool=brought), SNAPSHOT)
        == AUTO_REVISIONS
    )
    unknown = RestoreTool(ToolLocation.HOST, "/home/ops/etcdutl")
    assert (
        bump_amount(with_policy("auto"), views, RestoreMethod("manual", brings_tool=True, tool=unknown), SNAPSHOT) == 0
    )


@pytest.mark.parametrize(
    ("live", "amount"),
    [
        (R, AUTO_REVISIONS),
        (R + 1000, AUTO_REVISIONS),
        (R - 7, AUTO_REVISIONS),
        (R + AUTO_REVISIONS // 2 - 1, AUTO_REVISIONS),
        (R + AUTO_REVISIONS // 2, 2 * AUTO_REVISIONS),
        (R + AUTO_REVISIONS + 53, 2 * AUTO_REVISIONS),
        (R + 2 * AUTO_REVISIONS + 53, 3 * AUTO_REVISIONS),
    ],
)
def test_same_snapshot_restored_again_passes_live_revision(live: int, amount: int) -> None:
    views = at_revision(masters_with("3.5.16"), live)
    assert bump_amount(with_policy("auto"), views, MANUAL, SNAPSHOT) == amount
    assert R + amount >= live + AUTO_REVISIONS // 2


def test_no_host_uses_up_the_revisions_of_all() -> None:
    views = at_revision(masters_with("3.5.16"), 2**63 - 2 * AUTO_REVISIONS)
    assert bump_amount(with_policy("auto"), views, MANUAL, SNAPSHOT) == AUTO_REVISIONS


def test_bump_of_earlier_run_counts_if_no_member_answers() -> None:
    """The snapshot was restored with a bump before; clients of that cluster are still there, its members are not."""
    views = {name: altered(view, bumped_to=R + AUTO_REVISIONS) for name, view in masters_with("3.5.16").items()}
    assert bump_amount(with_policy("auto"), views, MANUAL, SNAPSHOT) == 2 * AUTO_REVISIONS
    (finding,) = check_bump(with_policy(AUTO_REVISIONS), views, MANUAL, SNAPSHOT)
    assert finding.name == "low-bump"


def test_number_that_does_not_pass_live_revision_blocks() -> None:
    views = at_revision(masters_with("3.5.16"), R + 1000)
    (finding,) = check_bump(with_policy(1000), views, MANUAL, SNAPSHOT)
    assert (finding.name, finding.severity) == ("low-bump", Severity.BLOCK)
    assert "more than 1000" in finding.remedy
    assert list(check_bump(with_policy(1001), views, MANUAL, SNAPSHOT)) == []
    assert list(check_bump(with_policy(1000), views, MANUAL, None)) == []


def test_number_blocks_aided_restore() -> None:
    (finding,) = check_bump(with_policy(1000), masters(), RestoreMethod("aided"), SNAPSHOT)
    assert (finding.name, finding.severity) == ("no-bump", Severity.BLOCK)
    assert "--strategy manual" in finding.remedy
    assert list(check_bump(with_policy("auto"), masters(), RestoreMethod("aided"), SNAPSHOT)) == []
    assert list(check_bump(with_policy(1000), masters(), RestoreMethod("aided", brings_tool=True), SNAPSHOT)) == []


def test_saved_bump_is_stale_once_a_tool_or_the_cluster_changes() -> None:
    bump = Bump(amount=AUTO_REVISIONS, revision=R + AUTO_REVISIONS, hash_kv=1)
    auto, able = with_policy("auto"), at_revision(masters_with("3.5.16"), R)
    assert stale_bump_reason(bump, auto, able, MANUAL) == ""
    assert stale_bump_reason(None, auto, masters_with("3.5.1"), MANUAL) == ""
    assert "can no longer bump" in stale_bump_reason(bump, auto, masters_with("3.5.1"), MANUAL)
    assert "clients have seen" in stale_bump_reason(bump, auto, at_revision(able, R + AUTO_REVISIONS), MANUAL)


def test_lost_counts_no_revisions_across_a_bump() -> None:
    (text,) = describe_data_loss(SNAPSHOT, at_revision(masters(), R + 53))
    assert ": 53 revisions" in text
    (text,) = describe_data_loss(SNAPSHOT, at_revision(masters(), R + AUTO_REVISIONS + 53))
    assert "amount is unknown" in text


# --- Who stays blind without a bump ---------------------------------------------------------------------


def kubeadm_like(cluster: Inventory) -> dict[str, HostFacts]:
    """Masters, and workers whose restart of the services does not restart the runtime."""
    workers = {host.name: HostFacts(host.name) for host in cluster.workers}
    return masters_with("3.5.16") | {
        name: altered(view, units={"kubelet.service": "active"}) for name, view in workers.items()
    }


@pytest.mark.parametrize(
    ("restart", "way", "policy", "blind"),
    [
        (Restart.SERVICES, MANUAL, "auto", False),
        (Restart.SERVICES, MANUAL, "off", True),
        (Restart.SERVICES, RestoreMethod("aided"), "auto", True),
        (Restart.NONE, MANUAL, "off", True),
        (Restart.PODS, MANUAL, "off", False),
        (Restart.REBOOT, MANUAL, "off", False),
        (Restart.SERVICES, RestoreMethod("manual", brings_tool=True), "off", False),
    ],
)
def test_containers_that_keep_old_watches_are_a_finding(
    restart: Restart, way: RestoreMethod, policy: str, blind: bool
) -> None:
    cluster = with_policy(policy).with_restart(restart)
    found = list(check_stale_watches(cluster, kubeadm_like(cluster), way))
    assert [finding.name for finding in found] == ["blind-pods"] * blind
    assert all("worker-1, worker-2" in finding.what and "to pods" in finding.remedy for finding in found)


def test_containers_that_end_with_their_runtime_are_not_blind() -> None:
    cluster = with_policy("off").with_restart(Restart.SERVICES)
    views = {name: altered(view, restart_ends_pods=True) for name, view in kubeadm_like(cluster).items()}
    assert list(check_stale_watches(cluster, views, MANUAL)) == []


def at_revision(views: dict[str, HostFacts], revision: int) -> dict[str, HostFacts]:
    """All members answer, at that revision."""
    told = {name: view.member.live for name, view in masters(quorum=True).items()}
    return {
        name: altered(view, live=replace(live, revision=revision))
        for name, view in views.items()
        if (live := told[name])
    }

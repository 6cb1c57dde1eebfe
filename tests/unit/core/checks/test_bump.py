"""Whether a restore bumps the revision: on all masters, or on none."""

from dataclasses import replace

import pytest

from orchestrator.core.checks.bump import (
    AUTO_REVISIONS,
    bump_amount,
    check_bump,
    check_stale_watches,
    stale_bump_reason,
    tools_can_bump,
)
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation, can_bump
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Severity
from orchestrator.core.plans.summary import describe_data_loss
from orchestrator.etcd.details import Bump
from tests.support.builders import altered, inventory, masters, snapshot_facts

MANUAL = RestoreMethod("manual")
AIDED = RestoreMethod("aided")
SNAPSHOT = snapshot_facts()
REVISION = SNAPSHOT.revision


def with_policy(policy: str | int) -> Inventory:
    cluster = inventory()
    return cluster.model_copy(update={"policies": cluster.policies.model_copy(update={"bump_revision": policy})})


def masters_with(version: str) -> dict[str, HostFacts]:
    """Return masters that have an etcdutl of this version."""
    return {name: with_tool(host_facts, version) for name, host_facts in masters().items()}


def with_tool(host_facts: HostFacts, version: str) -> HostFacts:
    return altered(host_facts, tools=(RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", version),))


@pytest.mark.parametrize(
    ("binary", "version", "expected"),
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
def test_bump_support_depends_on_tool_version(binary: str, version: str, expected: bool) -> None:
    assert can_bump(RestoreTool(ToolLocation.HOST, f"/usr/bin/{binary}", version), "3.6.0") is expected


def test_tool_in_image_has_version_of_etcd() -> None:
    assert can_bump(RestoreTool(ToolLocation.IMAGE, "etcd:3.6.5-0"), "3.6.5")
    assert not can_bump(RestoreTool(ToolLocation.IMAGE, "etcd:3.5.1-0"), "3.5.1")
    assert not can_bump(RestoreTool(ToolLocation.IMAGE, "etcd:3.6.5-0"), "")


def test_bump_is_default() -> None:
    capable = masters_with("3.5.16")
    assert bump_amount(with_policy("auto"), capable, MANUAL, SNAPSHOT) == AUTO_REVISIONS
    assert bump_amount(with_policy(42), capable, MANUAL, SNAPSHOT) == 42
    assert bump_amount(with_policy("off"), capable, MANUAL, SNAPSHOT) == 0
    assert bump_amount(with_policy("auto"), capable, AIDED, SNAPSHOT) == AUTO_REVISIONS
    assert list(check_bump(with_policy("auto"), capable, MANUAL, SNAPSHOT)) == []


def test_copy_has_the_bump_if_one_tool_cannot_make_it() -> None:
    auto = with_policy("auto")
    facts = masters_with("3.5.16")
    assert tools_can_bump(auto, facts, MANUAL)
    assert not tools_can_bump(auto, facts, AIDED)
    facts["master-2"] = with_tool(facts["master-2"], "3.5.1")
    assert not tools_can_bump(auto, facts, MANUAL)
    assert bump_amount(auto, facts, MANUAL, SNAPSHOT) == AUTO_REVISIONS
    assert list(check_bump(auto, facts, MANUAL, SNAPSHOT)) == []


@pytest.mark.parametrize("method", [MANUAL, AIDED])
def test_no_master_bumps_if_one_cannot_open_the_copy(method: RestoreMethod) -> None:
    facts = {name: altered(host_facts, installed="3.2.10") for name, host_facts in masters_with("3.2.10").items()}
    assert bump_amount(with_policy("auto"), facts, method, SNAPSHOT) == AUTO_REVISIONS
    facts["master-2"] = altered(facts["master-2"], installed="3.2.9")
    assert bump_amount(with_policy("auto"), facts, method, SNAPSHOT) == 0
    (finding,) = check_bump(with_policy("auto"), facts, method, SNAPSHOT)
    assert (finding.name, finding.severity, finding.host) == ("no-bump", Severity.WARN, "master-2")
    assert "etcd 3.2.9" in finding.what
    (finding,) = check_bump(with_policy(1000), facts, method, SNAPSHOT)
    assert finding.severity is Severity.BLOCK
    assert list(check_bump(with_policy("off"), facts, method, SNAPSHOT)) == []
    assert list(check_bump(with_policy(1000), facts, RestoreMethod("aided", brings_tool=True), SNAPSHOT)) == []


@pytest.mark.parametrize(("version", "is_able"), [("3.6.4", True), ("", False)])
def test_supplied_tool_decides_for_all_masters(version: str, is_able: bool) -> None:
    supplied = RestoreTool(ToolLocation.HOST, "/home/ops/etcdutl", version)
    method = RestoreMethod("manual", brings_tool=True, tool=supplied)
    assert tools_can_bump(with_policy("auto"), masters_with("3.5.1"), method) is is_able


@pytest.mark.parametrize(
    ("live", "amount"),
    [
        (REVISION, AUTO_REVISIONS),
        (REVISION + 1000, AUTO_REVISIONS),
        (REVISION - 7, AUTO_REVISIONS),
        (REVISION + AUTO_REVISIONS // 2 - 1, AUTO_REVISIONS),
        (REVISION + AUTO_REVISIONS // 2, 2 * AUTO_REVISIONS),
        (REVISION + AUTO_REVISIONS + 53, 2 * AUTO_REVISIONS),
        (REVISION + 2 * AUTO_REVISIONS + 53, 3 * AUTO_REVISIONS),
    ],
)
def test_repeated_restore_bumps_past_live_revision(live: int, amount: int) -> None:
    facts = at_revision(masters_with("3.5.16"), live)
    assert bump_amount(with_policy("auto"), facts, MANUAL, SNAPSHOT) == amount
    assert REVISION + amount >= live + AUTO_REVISIONS // 2


def test_implausible_live_revision_is_ignored() -> None:
    facts = at_revision(masters_with("3.5.16"), 2**63 - 2 * AUTO_REVISIONS)
    assert bump_amount(with_policy("auto"), facts, MANUAL, SNAPSHOT) == AUTO_REVISIONS


@pytest.mark.parametrize("source", ["bumped_to", "logged_revision"])
def test_earlier_bump_counts_if_no_member_responds(source) -> None:
    """An earlier restore bumped the revision. That cluster's clients still run, but its members are down."""
    facts = {
        name: altered(host_facts, **{source: REVISION + AUTO_REVISIONS})
        for name, host_facts in masters_with("3.5.16").items()
    }
    assert bump_amount(with_policy("auto"), facts, MANUAL, SNAPSHOT) == 2 * AUTO_REVISIONS
    (finding,) = check_bump(with_policy(AUTO_REVISIONS), facts, MANUAL, SNAPSHOT)
    assert finding.name == "low-bump"


@pytest.mark.parametrize("method", [MANUAL, AIDED])
def test_explicit_amount_blocks_unless_it_passes_live_revision(method: RestoreMethod) -> None:
    facts = at_revision(masters_with("3.5.16"), REVISION + 1000)
    (finding,) = check_bump(with_policy(1000), facts, method, SNAPSHOT)
    assert (finding.name, finding.severity) == ("low-bump", Severity.BLOCK)
    assert "more than 1000" in finding.remedy
    assert list(check_bump(with_policy(1001), facts, MANUAL, SNAPSHOT)) == []
    assert list(check_bump(with_policy(1000), facts, MANUAL, None)) == []


def test_saved_bump_is_stale_once_a_tool_or_the_cluster_changes() -> None:
    bump = Bump(amount=AUTO_REVISIONS, revision=REVISION + AUTO_REVISIONS, hash_kv=1)
    auto, capable = with_policy("auto"), at_revision(masters_with("3.5.16"), REVISION)
    assert stale_bump_reason(bump, auto, capable, MANUAL) == ""
    assert stale_bump_reason(None, auto, masters_with("3.5.1"), MANUAL) == ""
    assert "can no longer raise" in stale_bump_reason(bump, auto, masters_with("3.5.1"), MANUAL)
    assert stale_bump_reason(bump, auto, masters_with("3.5.1"), MANUAL, is_in_copy=True) == ""
    assert "can no longer raise" in stale_bump_reason(bump, auto, masters_with("3.2.9"), MANUAL, is_in_copy=True)
    assert "clients have seen" in stale_bump_reason(bump, auto, at_revision(capable, REVISION + AUTO_REVISIONS), MANUAL)


def test_data_loss_is_unknown_across_a_bump() -> None:
    (loss,) = describe_data_loss(SNAPSHOT, at_revision(masters(), REVISION + 53))
    assert ": 53 revisions" in loss.describe()
    (loss,) = describe_data_loss(SNAPSHOT, at_revision(masters(), REVISION + AUTO_REVISIONS + 53))
    assert "amount is unknown" in loss.describe()


# --- Stale watches without a bump -----------------------------------------------------------------------


def kubeadm_like(cluster: Inventory) -> dict[str, HostFacts]:
    """Return masters and workers on which restarting the services does not restart the container runtime."""
    workers = {host.name: HostFacts(host.name) for host in cluster.workers}
    return masters_with("3.5.16") | {
        name: altered(host_facts, units={"kubelet.service": "active"}) for name, host_facts in workers.items()
    }


@pytest.mark.parametrize(
    ("restart", "method", "policy", "is_stale"),
    [
        (Restart.SERVICES, MANUAL, "auto", False),
        (Restart.SERVICES, MANUAL, "off", True),
        (Restart.SERVICES, AIDED, "auto", False),
        (Restart.SERVICES, AIDED, "off", True),
        (Restart.NONE, MANUAL, "off", True),
        (Restart.PODS, MANUAL, "off", False),
        (Restart.REBOOT, MANUAL, "off", False),
        (Restart.SERVICES, RestoreMethod("manual", brings_tool=True), "off", False),
    ],
)
def test_containers_with_stale_watches_are_reported(
    restart: Restart, method: RestoreMethod, policy: str, is_stale: bool
) -> None:
    cluster = with_policy(policy).with_restart(restart)
    findings = list(check_stale_watches(cluster, kubeadm_like(cluster), method))
    assert [finding.name for finding in findings] == ["blind-pods"] * is_stale
    assert all("worker-1, worker-2" in finding.what and "to pods" in finding.remedy for finding in findings)


def test_containers_that_stop_with_their_runtime_have_no_stale_watches() -> None:
    cluster = with_policy("off").with_restart(Restart.SERVICES)
    facts = {name: altered(host_facts, restart_ends_pods=True) for name, host_facts in kubeadm_like(cluster).items()}
    assert list(check_stale_watches(cluster, facts, MANUAL)) == []


def at_revision(facts: dict[str, HostFacts], revision: int) -> dict[str, HostFacts]:
    """Return the facts with every member responding at this revision."""
    live_members = {name: host_facts.member.live for name, host_facts in masters(quorum=True).items()}
    return {
        name: altered(host_facts, live=replace(live, revision=revision))
        for name, host_facts in facts.items()
        if (live := live_members[name])
    }

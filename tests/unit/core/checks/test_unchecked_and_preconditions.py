"""Checks that cannot run are reported, and conditions that would fail a restore are detected in advance."""

import math
from dataclasses import replace

import pytest

from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.hosts.encryption import EncryptionRule, decryption_keys
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.host_facts import Disk
from orchestrator.core.hosts.parse_member import parse_live_member
from orchestrator.core.hosts.trust import StartRequirements, Trust
from orchestrator.core.model.finding import Severity
from orchestrator.core.report.findings import findings_footer
from tests.support.builders import altered, inventory, masters, snapshot_facts

GIB = 1 << 30
SNAPSHOT = snapshot_facts().model_copy(update={"kube_system_uid": "uid"})


def cluster(**changes):
    facts = masters(quorum=True)
    facts = {
        name: altered(host_facts, live=replace(host_facts.member.live, kube_system_uid="uid"))
        for name, host_facts in facts.items()
    }
    return {name: altered(host_facts, **changes) for name, host_facts in facts.items()}


def findings(facts, name, method=RestoreMethod("aided"), **snapshot):  # noqa: B008
    results = check_all(inventory(), SNAPSHOT.model_copy(update=snapshot), facts, frozenset(), method)
    return [finding for finding in results if finding.name == name]


def encrypting(*resources, **keys):
    rule = EncryptionRule(resources, {name.replace("_", " "): (value,) for name, value in keys.items()})
    return {"encryption": "/enc.yaml", "trust": Trust(encryption=(rule,))}


def test_all_checks_run_on_a_responding_cluster():
    assert all(finding.checked for finding in check_all(inventory(), SNAPSHOT, cluster(), frozenset()))


@pytest.mark.parametrize(
    ("facts", "name", "reason"),
    [
        (masters(quorum=True), "other-cluster", "gateway"),
        (masters(), "other-cluster", "no member responds"),
        (masters(), "refused-version", "version is unknown"),
        (cluster(state_disk=None), "disk", "df failed"),
        (cluster(clock_offset_s=math.nan), "clock", "did not return a time"),
        (cluster(missing_tools=frozenset({"openssl"})), "certificate-expiry", "openssl"),
        (cluster(needs=StartRequirements(unknown_images=("etcd",))), "missing-image", "does not list"),
        (cluster(encryption="/enc.yaml"), "encryption-key", "/enc.yaml cannot be read"),
    ],
)
def test_check_that_cannot_run_reports_the_reason(facts, name, reason):
    results = findings(facts, name)
    assert (results[0].checked, results[0].what.startswith("not checked: "), reason in results[0].what) == (
        False,
        True,
        True,
    )
    footer = findings_footer(results, list(facts))
    assert "not checked" in footer
    assert "3 of 3" not in footer


@pytest.mark.parametrize(
    ("stored_with", "message"),
    [
        ({"secrets": ("identity",)}, "unencrypted secrets"),
        ({"secrets": ("aescbc old",)}, "aescbc old for secrets"),
        ({"configmaps": ("aescbc a",)}, "aescbc a for configmaps"),
        ({"secrets": ("aescbc a",), "configmaps": ("identity",)}, None),
    ],
)
def test_api_servers_must_be_able_to_decrypt_every_resource(stored_with, message):
    results = findings(cluster(**encrypting("secrets", aescbc_a="1")), "encryption-key", stored_with=stored_with)
    assert [message in finding.what for finding in results] == ([True] * 3 if message else [])


def test_most_specific_resource_pattern_wins():
    rules = [EncryptionRule((pattern,), {pattern: ()}) for pattern in ("events", "*.", "*.apps", "*.*")]
    resources = ("events", "pods", "deployments", "jobs")
    assert [decryption_keys(rules, resource) for resource in resources] == [{"events"}, {"*."}, {"*.apps"}, {"*.*"}]


def test_different_keys_under_one_name_block():
    facts = cluster(**encrypting("secrets", aescbc_a="1"))
    facts["master-3"] = altered(facts["master-3"], **encrypting("secrets", aescbc_a="2"))
    (finding,) = findings(facts, "encryption-differs")
    assert (finding.severity, finding.what.endswith("| master-3")) == (Severity.BLOCK, True)


def test_safety_snapshot_needs_space_too():
    disk = Disk("/dev/sda1 /", 2 * GIB)
    assert not findings(cluster(state_disk=disk), "disk")
    assert findings(cluster(state_disk=disk, database_bytes=2 * GIB), "disk")


@pytest.mark.parametrize(("threshold", "warning_count"), [(85, 3), (95, 0), (100, 0)])
def test_staged_files_count_towards_image_gc_threshold(threshold, warning_count):
    disk = Disk("/dev/sda1 /", int(1.8 * GIB), 10 * GIB)
    assert (
        len(findings(cluster(state_disk=disk, image_disk=disk, image_gc_percent=threshold), "image-gc"))
        == warning_count
    )


@pytest.mark.parametrize(("image", "severity"), [("etcd:3.6.4-0", Severity.BLOCK), ("etcd:3.6.5-0", Severity.WARN)])
def test_image_is_not_trusted_to_have_a_restore_tool(image, severity):
    results = findings(cluster(tools=(RestoreTool(ToolLocation.IMAGE, image),)), "tool", RestoreMethod("manual"))
    assert {finding.severity for finding in results} == {severity}


@pytest.mark.parametrize(("version", "blocked"), [("3.4.3", True), ("3.4.4", False)])
def test_etcd_without_hash_endpoint_blocks_only_with_authentication(version, blocked):
    live = replace(cluster()["master-1"].member.live, version=version)
    assert not findings(cluster(live=live), "no-proof")
    assert bool(findings(cluster(live=live), "no-proof", auth_enabled=True)) == blocked


@pytest.mark.parametrize(
    ("version", "status", "health", "etcdctl", "blocked"),
    [
        ("3.4.3", "HTTP/1.0 404 Not Found", "false", "", True),
        ("3.3.9", "HTTP/1.0 503 Service Unavailable", "true", "", True),
        ("3.3.9", "HTTP/1.0 503 Service Unavailable", "false", "", False),
        ("3.4.3", "", "true", "", False),
        ("3.4.3", "HTTP/1.0 404 Not Found", "true", "/usr/bin/etcdctl", False),
        ("3.4.4", "HTTP/1.0 404 Not Found", "true", "", False),
    ],
)
def test_old_etcd_needs_a_gateway_or_etcdctl(version, status, health, etcdctl, blocked):
    bodies = {
        "peer_members": "[]",
        "peer_version": f'{{"etcdserver":"{version}","etcdcluster":"3.3.0"}}',
        "client_health": f'{{"health":"{health}"}}',
    }
    responses = {name: f"HTTP/1.0 200 OK\n\n{body}" for name, body in bodies.items()}
    live = parse_live_member(responses | {"client_status": status})
    assert bool(findings(cluster(live=live, etcdctl=etcdctl), "no-proof")) == blocked


def test_alarm_with_authentication_blocks():
    assert findings(cluster(), "alarm-auth", alarms=("NOSPACE on 1",), auth_enabled=True)
    assert not findings(cluster(), "alarm-auth", auth_enabled=True)


def test_cluster_api_finding_suggests_pausing():
    (finding,) = findings(cluster(), "cluster-api", managed_by=("fleet/prod",))
    assert "kubectl --context CONTEXT patch cluster/prod -n fleet --type=merge" in finding.remedy
    assert "the restore reverts the pause, so run that again" in finding.remedy

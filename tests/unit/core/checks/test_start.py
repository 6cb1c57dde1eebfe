"""Whether masters can start on their own data."""

from dataclasses import replace

import pytest

from orchestrator.core.checks import blockers
from orchestrator.core.checks.returning_files import (
    check_abort,
    check_all_can_start,
    check_changed_settings,
    check_returning_manifests,
    without_retired_keys,
)
from orchestrator.core.checks.start import check_can_start
from orchestrator.core.hosts.encryption import key_fingerprints
from orchestrator.core.hosts.host_facts import ApiServerFacts
from orchestrator.core.hosts.stored_data import StoredData
from orchestrator.core.hosts.trust import StartRequirements, Trust
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.core.model.settings import ManifestChange, Origin, PlannedSettings
from orchestrator.distros.encryption_file import read_encryption_rules
from tests.support.builders import altered, masters, plan

KEYS = "resources: [{resources: [secrets], providers: [{aescbc: {keys: [{name: a, secret: s}]}}, {kms: {name: b}}]}]"
DATA = StoredData("the old data", (3, 5), 1 << 20, {"secrets": ("aescbc a", "kms b")}, "1.33.0")
MASTER = replace(
    altered(masters(quorum=True)["master-1"], trust=Trust(encryption=read_encryption_rules(KEYS))),
    api=ApiServerFacts(version="1.33.4"),
    pods=(),
)
NEWER = {"master-1": replace(DATA, etcd_version=(3, 6))}


@pytest.mark.parametrize(
    ("change", "names"),
    [
        ({"etcd_version": (3, 4)}, []),
        ({"etcd_version": (3, 3)}, ["refused-version"]),
        ({"etcd_version": (3, 6)}, ["refused-version"]),
        ({"size_bytes": 3 << 30}, ["quota"]),
        ({"stored_with": {"secrets": ("aescbc c",)}}, ["encryption-key"]),
        ({"served_with": key_fingerprints(read_encryption_rules(KEYS))}, []),
        ({"served_with": (KeyFingerprint(key="aescbc a", fingerprint="other"),)}, ["encryption-key"]),
        ({"served_with": (KeyFingerprint(key="aescbc unused", fingerprint="other"),)}, []),
        ({"kubernetes_version": "1.34.0"}, ["kubernetes-version"]),
    ],
)
def test_data_that_does_not_fit_blocks(change, names):
    assert [finding.name for finding in blockers(check_can_start(MASTER, replace(DATA, **change)))] == names


def test_unknown_data_is_reported_as_unchecked():
    assert [finding.checked for finding in check_can_start(MASTER, StoredData("it"))] == [False] * 4


def test_half_upgraded_cluster_may_return():
    hosts = {"master-1": MASTER, "master-2": replace(MASTER, api=ApiServerFacts(version="1.34.1"))}
    assert not list(check_all_can_start(hosts, {"master-1": replace(DATA, kubernetes_version="1.34.1")}))


def test_abort_is_blocked_only_if_etcd_has_changed():
    restore = plan(views=masters(quorum=True))
    assert [finding.severity for finding in check_abort(restore, {"master-1": MASTER}, NEWER)] == ["warn"]
    assert blockers(check_abort(restore, {"master-1": altered(MASTER, manifest_sha256="edited")}, NEWER))


def test_changed_files_are_blocked_only_for_what_they_break():
    after = altered(MASTER, trust=Trust(encryption=read_encryption_rules(KEYS.replace("name: a", "name: z"))))
    findings = check_changed_settings({"master-1": MASTER}, {"master-1": after}, NEWER)
    assert [finding.name for finding in blockers(findings)] == ["encryption-key"]


def test_key_of_former_revisions_is_not_demanded_of_a_working_api_server():
    hosts = {"master-1": MASTER}
    rotated = replace(DATA, stored_with={"secrets": ("aescbc retired", *DATA.stored_with["secrets"])})
    assert list(check_changed_settings(hosts, hosts, {"master-1": without_retired_keys(rotated, [])}))

    data = {"master-1": without_retired_keys(rotated, [MASTER])}
    assert not list(check_changed_settings(hosts, hosts, data))
    older = altered(MASTER, trust=Trust(encryption=read_encryption_rules(KEYS.replace("name: a", "name: retired"))))
    assert blockers(check_changed_settings(hosts, {"master-1": older}, data))


def restore_with_settings(*, has_predecessor=True):
    change = ManifestChange(
        host="master-1",
        file="etcd.yaml",
        origin=Origin.KUBEADM,
        sha256="",
        size_bytes=0,
        has_predecessor=has_predecessor,
    )
    return plan().model_copy(update={"settings": PlannedSettings(are_restored=True, manifests=(change,))})


def test_abort_is_blocked_where_the_snapshots_manifest_stays():
    assert not blockers(check_abort(restore_with_settings(), {"master-1": MASTER}, NEWER))
    assert blockers(check_abort(restore_with_settings(has_predecessor=False), {"master-1": MASTER}, NEWER))


def test_rollback_needs_the_images_of_the_returning_manifests():
    pruned = replace(MASTER, needs=StartRequirements(missing_images=("etcd:3.6.4",)))
    (finding,) = blockers(check_returning_manifests(restore_with_settings(), {"master-1": pruned}))
    assert finding.name == "missing-image"

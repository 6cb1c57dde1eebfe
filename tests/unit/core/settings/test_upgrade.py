"""A snapshot's settings against a host's: the plan's lines, the blockers, and the manifests that are reverted."""

import json
from dataclasses import replace
from itertools import product

import pytest
import yaml

from harness.next_steps import render_after
from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.app.old_settings.manifests import archived_manifests
from orchestrator.app.session.snapshot_settings import SettingsReader
from orchestrator.app.sources.archives import Archive
from orchestrator.core.backups.host_files import FileKind, HostFile
from orchestrator.core.checks import settings as checks
from orchestrator.core.checks.old_settings import (
    check_encryption_after_rollback,
    check_encryption_stays,
    check_mirror_pods,
    check_same_place,
)
from orchestrator.core.hosts.encryption import EncryptionRule
from orchestrator.core.hosts.kubelet import Kubelet
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.model.settings import ManifestChange, Origin, PlannedSettings
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.manifests import with_returned_manifests
from orchestrator.core.plans.master import RunHost
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.report.plan.settings import settings_heading
from orchestrator.core.report.plan.summary import summary_lines
from orchestrator.core.runs.choices import with_overrides_of
from orchestrator.core.runs.unresumable import take_over_command
from orchestrator.core.settings.old_manifests import Candidate
from orchestrator.core.settings.since_snapshot import compare_with_snapshot
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.distros import KUBEADM, KUBLR
from orchestrator.distros.host_yaml import write_document
from orchestrator.distros.old_manifests import choose_manifests
from orchestrator.distros.static_pods import read_static_pod
from orchestrator.kubernetes.nodes import Node
from tests.support import builders
from tests.unit.distros.kubeadm_host import CONTROL_PLANE_MANIFESTS, RUNNING, host, manifest, read
from tests.unit.distros.pods import part, pod_facts

INVENTORY = builders.inventory().model_copy(update={"hosts": (host(),)})
FILE = "kube-apiserver.yaml"


def api_server(version, *flags):
    return part("kube-apiserver", *flags, more=f"\n    image: kube-apiserver:v{version}")


def running(version, *flags):
    return {"cp-2": read({FILE: api_server(version, *flags)})}


def snapshot_of(versions, *flags):
    """Return the settings of a snapshot whose Nodes ran these API servers."""
    reader = SettingsReader()
    for node, version in versions.items():
        for text in (CONTROL_PLANE_MANIFESTS | {FILE: api_server(version, *flags), "etcd.yaml": manifest()}).values():
            pod = yaml.safe_load(text)
            pod["metadata"]["name"] += f"-{node}"
            pod["metadata"] |= {"uid": "1", "annotations": {"kubernetes.io/config.mirror": "1"}}
            pod["spec"] |= {"nodeName": node, "dnsPolicy": "ClusterFirst"}
            reader.add_value(b"/registry/pods/kube-system/a", json.dumps(pod | {"status": {}}).encode())
    return reader.result()


BEFORE = snapshot_of({"cp-2": "1.33.4"})


def test_derived_manifest_lacks_what_kubelet_and_the_api_added():
    pod = yaml.safe_load(BEFORE.pods["cp-2"][0].text)
    assert pod["metadata"] == {"name": "kube-apiserver", "namespace": "kube-system", "labels": {}, "annotations": {}}
    assert "nodeName" not in pod["spec"]
    assert "status" not in pod


@pytest.mark.parametrize("text", ["y", "N", "1e3", "0o17", "on"])
def test_text_stays_text_for_kubelet(text):
    assert write_document([text]) in (f'- "{text}"\n', f"- '{text}'\n")


@pytest.mark.parametrize(
    ("recorded", "current", "blocks"),
    [
        ({"cp-2": "1.33.4"}, "1.33.1", False),
        ({"cp-2": "1.33.4"}, "1.34.0", False),
        ({"cp-2": "1.33.4"}, "1.35.0", True),
        ({"cp-2": "1.33.4"}, "1.32.9", True),
        ({"old-machine": "1.10.0"}, "1.9.0", True),
        ({"cp-1": "1.34.3", "cp-2": "1.33.4"}, "1.33.4", False),
        ({"cp-1": "1.33.4", "cp-2": "1.34.3"}, "1.33.4", True),
    ],
)
def test_data_must_fit_the_api_server(recorded, current, blocks):
    findings = checks.check_snapshot_version(snapshot_of(recorded), INVENTORY, running(current), KUBEADM)
    assert [(finding.name, finding.can_override) for finding in findings] == [("kubernetes-version", True)] * blocks


@pytest.mark.parametrize(("kubelet", "blocks"), [("v1.34.0", True), ("v1.30.0", False)])
def test_without_mirror_pods_a_kubelet_shows_only_newer_data(kubelet, blocks):
    snapshot = SnapshotSettings(nodes={"a": Node("a", "True", kubelet_version=kubelet)})
    assert any(checks.check_snapshot_version(snapshot, INVENTORY, running("1.33.4"), KUBEADM)) == blocks
    settings = compare_with_snapshot(snapshot, INVENTORY, running("1.33.4"), KUBEADM)
    assert "no readable mirror pods" in settings.uncompared
    assert "unknown" in settings_heading(settings)


def test_newer_kubelet_blocks_and_an_unknown_one_is_reported():
    snapshot = replace(BEFORE, nodes={name: Node(name, "True") for name in ("cp-2", "unlisted")})
    facts = {"cp-2": replace(read(), kubelet=Kubelet(version="1.34.3"))}
    newer, unknown = checks.check_kubelet_versions(snapshot, INVENTORY, facts, "1.33.4")
    assert (newer.name, newer.host, newer.can_override) == ("kubelet-newer", "cp-2", True)
    assert unknown.what.endswith("on unlisted")
    assert not unknown.checked


def chosen(facts, *backups):
    candidates = [Candidate(read_static_pod("/tmp/a", text), Origin.KUBEADM, "/tmp/a") for text in backups]
    return list(choose_manifests(Role.MASTER, facts, BEFORE.pods["cp-2"], candidates))


def test_real_file_is_preferred_only_if_it_matches_the_snapshot():
    upgraded = running("1.34.3")["cp-2"]
    real = "# a comment\n" + api_server("1.33.4")
    others = (api_server("1.32.0"), api_server("1.33.4", "--edited-after-the-backup"))
    [(change, text)] = chosen(upgraded, *others, real)
    assert (change.file, change.origin, text) == (FILE, Origin.KUBEADM, real)
    [(change, _)] = chosen(upgraded, *others)
    assert change.origin is Origin.MIRROR_POD


def test_master_that_was_not_upgraded_keeps_its_files():
    assert chosen(running("1.33.4")["cp-2"]) == []


def test_checks_see_the_old_manifest_in_place_of_a_broken_one():
    files = CONTROL_PLANE_MANIFESTS | {FILE: api_server("1.33.4"), "etcd.yaml": "{"}
    [(change, text)] = chosen(read(files))
    assert not change.has_predecessor
    distro = replace(KUBEADM, assumed_manifests={"cp-2": {change.file: text}})
    facts = distro.read_host(host(), pod_facts(files) | {"units": RUNNING}, 0)
    assert facts.faults == ()
    assert facts.member.config == read().member.config


@pytest.mark.parametrize("change", [{"ADDRESS": "10.30.0.99"}, {"HOST": "cp-9"}, {"DATA": "/mnt/etcd"}])
def test_old_manifest_must_not_move_etcd(change):
    findings = check_same_place(read(), read({"etcd.yaml": manifest(**change)}))
    assert {finding.name for finding in findings} == {"old-settings"}


def test_upgraded_master_without_mirror_pods_blocks():
    (finding,) = check_mirror_pods(snapshot_of({"cp-1": "1.33.4"}), host(), running("1.34.3")["cp-2"])
    assert "no readable mirror pod of kube-apiserver" in finding.what


@pytest.mark.parametrize(
    ("distro", "advice"), [(KUBEADM, "--with-settings"), (KUBLR, "Kublr's agent writes the manifests")]
)
def test_plan_shows_the_differences_and_the_way_back(distro, advice, printed):
    settings = compare_with_snapshot(BEFORE, INVENTORY, running("1.34.3", "--token=SECRET"), distro)
    plan = builders.plan().model_copy(update={"settings": settings})
    text = printed(print_plan, PlanPreview(plan, render=render_after("plan -i c.yml a.db")))
    assert text.index("kube-apiserver is 1.33.4 in the snapshot, but 1.34.3 now") < text.index("--token=(hidden)")
    assert "1.34.3 on the hosts, but the snapshot is from 1.33.4" in text
    assert advice in text
    assert ("--with-settings" in text) == (distro is KUBEADM)
    assert b"SECRET" not in plan.text


ENCRYPTING = "--encryption-provider-config=/etc/kubernetes/keys.yaml"


@pytest.mark.parametrize(("before", "after"), list(product([(), (ENCRYPTING,)], repeat=2)))
def test_either_direction_warns_if_it_ends_encryption_at_rest(before, after):
    current = running("1.34.3", *before)
    restored = running("1.33.4", *after)
    settings = compare_with_snapshot(snapshot_of({"cp-2": "1.33.4"}, *after), INVENTORY, current, KUBEADM)

    in_restore = list(check_encryption_stays(current["cp-2"], restored["cp-2"]))
    in_rollback = list(check_encryption_after_rollback(settings, current["cp-2"]))

    assert len(in_restore) == (before > after)
    assert len(in_rollback) == (after > before)


def test_a_configuration_that_writes_with_identity_ends_encryption():
    def with_providers(*names):
        facts = running("1.34.3", ENCRYPTING)["cp-2"]
        rule = EncryptionRule.of(["secrets"], [(name, "") for name in names])
        return builders.altered(facts, trust=replace(facts.member.trust, encryption=(rule,)))

    (finding,) = check_encryption_stays(with_providers("kms a", "identity"), with_providers("identity", "kms a"))
    assert finding.what.startswith("encryption at rest will end")


def test_a_rollback_lists_the_manifests_that_it_reverts():
    restore = builders.plan()
    change = ManifestChange(host="master-1", file=FILE, origin=Origin.KUBEADM, sha256="0", size_bytes=1)
    hosts = [RunHost(restore.inventory.host("master-1"), "undo")]
    commit = with_returned_manifests(restore.phase(PhaseName.COMMIT), hosts, [change], restore.run, is_abort=False)
    rollback = restore.model_copy(update={"kind": PlanKind.ROLLBACK, "undoes": restore.run, "phases": (commit,)})

    assert ("will revert", f"master-1: {FILE}, as before the restore") in summary_lines(rollback)


def test_way_back_from_a_failed_rollback_brings_the_old_manifests_again():
    restore = builders.plan().model_copy(update={"settings": PlannedSettings(are_restored=True)})
    rollback = builders.plan().model_copy(update={"kind": PlanKind.ROLLBACK, "undoes": restore.run})
    assert take_over_command(with_overrides_of(restore, rollback), PhaseName.START).options["with_settings"]


@pytest.mark.parametrize(("current", "blocks"), [("1.32.0", True), ("1.34.0", False), ("1.35.0", True)])
def test_without_mirror_pods_the_backups_metadata_has_the_version(current, blocks):
    snapshot = SnapshotSettings(backup_versions=("1.33.4",))
    findings = list(checks.check_snapshot_version(snapshot, INVENTORY, running(current), KUBEADM))
    assert bool(findings) == blocks
    assert "--with-settings" not in repr(findings)
    assert compare_with_snapshot(snapshot, INVENTORY, running(current), KUBEADM).versions_differ


def test_pod_of_an_external_etcd_blocks_nothing_and_is_left_to_the_operator():
    facts = KUBEADM.read_host(host(), pod_facts({"etcd.yaml": manifest()}) | {"units": RUNNING}, 0)
    facts = replace(facts, kubelet=Kubelet(version="1.34.3"))
    snapshot = SnapshotSettings(pods={"api-1": BEFORE.pods["cp-2"][:1]}, etcd_version="3.4.0")
    assert not list(check_mirror_pods(snapshot, host(), facts))
    assert not list(checks.check_kubelet_versions(snapshot, INVENTORY, {"cp-2": facts}, "1.33.4"))
    settings = compare_with_snapshot(snapshot, INVENTORY, {"cp-2": facts}, KUBEADM)
    assert "install the old version first" in settings.manual_change
    assert not settings.offers_restore


def test_api_host_gets_no_etcd():
    facts = read({FILE: api_server("1.34.3"), "etcd.yaml": ""})
    assert [change.file for change, _ in choose_manifests(Role.API, facts, BEFORE.pods["cp-2"], [])] == [FILE]


def test_manifest_comes_from_the_secrets_archive():
    real = "# a comment\n" + api_server("1.33.4")
    texts = {f"/root/{FILE}": api_server("1.33.4"), f"{host().paths.manifests}/{FILE}": real}
    files = tuple(HostFile(path, FileKind.FILE, 0o600, content=text.encode()) for path, text in texts.items())
    candidates = archived_manifests(Archive("a.age", None, {"cp-2": files}), host())
    [(change, text)] = choose_manifests(Role.MASTER, running("1.34.3")["cp-2"], BEFORE.pods["cp-2"], candidates)
    assert (change.origin, change.source, text) == (Origin.ARCHIVE, "a.age", real)


def test_encrypted_mirror_pod_is_read_with_the_masters_keys():
    pod = yaml.safe_load(api_server("1.33.4"))
    pod["metadata"]["annotations"] = {"kubernetes.io/config.mirror": "1"}
    pod["spec"]["nodeName"] = "cp-2"
    key = b"/registry/pods/kube-system/a"
    value = b"k8s:enc:aescbc:v1:a:sealed"
    pair = b"\x0a%c%s\x2a%c%s" % (len(key), key, len(value), value)
    reader = SettingsReader()
    reader.add(key, memoryview(pair), 1)
    assert reader.needs_keys
    plain = {(value, key): json.dumps(pod).encode()}
    reader.decrypt_with(lambda *sealed: plain[sealed])
    assert reader.result().kubernetes_versions == ("1.33.4",)

"""A backup that an upgrade has followed is not rolled forward."""

from dataclasses import replace
from itertools import product

import pytest

from harness.next_steps import render_after
from orchestrator.core.backups.catalog import StoredBackup, describe_backup
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.observations.earlier_data import EarlierData
from orchestrator.core.diagnosis.observations.symptoms import read_symptoms
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.model.finding import block
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.core.settings.upgrade import Versions, has_upgrade_begun
from orchestrator.core.text import format_utc
from orchestrator.kubernetes.nodes import Node
from tests.support.builders import masters, snapshot_facts
from tests.support.observations import NOW_S, observations

OLD = "1.33.4"
NEW = "1.34.3"


def running(*servers, kubelet=OLD, quorum=False):
    hosts = {}
    for facts, version in zip(masters(len(servers), quorum=quorum).values(), servers, strict=True):
        pods = tuple(replace(pod, image=f"{pod.component}:v{version}") for pod in facts.pods)
        hosts[facts.host] = replace(facts, pods=pods, kubelet=replace(facts.kubelet, version=kubelet))
    return hosts


def backup(version, age_s=7200):
    metadata = describe_backup("prod-1", "", masters()["master-1"], snapshot_facts(), kubernetes_versions=(version,))
    return StoredBackup("prod-1-a", NOW_S - age_s, True, metadata=metadata)


def advice(facts, wal_images="", findings=(), wal_begun_s=0, **changes):
    """Return the options of the restore that is advised when all databases are damaged."""
    span = f"7-9.wal {wal_begun_s} {NOW_S}"
    damaged = read_symptoms({"database_headless": "yes", "wal_span": span, "wal_images": wal_images})
    symptoms = {(host, ControlPlaneComponent.ETCD): damaged for host in facts}
    found = observations(facts, symptoms=symptoms, can_restore_settings=True, backups={"a.db": backup(OLD)})
    step = diagnose(replace(found, **changes), findings).next_step
    return render_after("check -i i.yml")(step).removeprefix("orchestrator restore -i i.yml --snapshot ")


@pytest.mark.parametrize(
    ("recorded", "images", "has_begun"),
    [
        (Versions((NEW,)), f"kube-apiserver:v{OLD} kube-apiserver:v{NEW}", False),
        (Versions(("1.33.9",)), "kube-apiserver:v1.33.10", True),
        (Versions((OLD, NEW)), f"kube-apiserver:v{OLD} kube-apiserver:v1.34.0 kube-apiserver:v{NEW}", False),
        (Versions((OLD,), ("3.5.16",)), "etcd:3.5.21", True),
        (Versions.of_backup((), "3.5.16"), "etcd:3.5.21", False),
        (Versions.of_backup((), "3.5.16"), "etcd:3.6.4", True),
        (Versions(), f"kube-apiserver:v{NEW} etcd:3.6.4", False),
        (Versions(), f"kube-apiserver:v{OLD} kube-apiserver:v{NEW}", False),
        (Versions(), f"replaced/kube-apiserver:v{OLD} kube-apiserver:v{NEW}", True),
        (Versions(("nonsense",)), "etcd: :", False),
    ],
)
def test_a_newer_version_shows_an_upgrade(recorded, images, has_begun):
    assert has_upgrade_begun(recorded, (), images.split()) == has_begun


@pytest.mark.parametrize("named", [{}, {"snapshot": "a.db", "snapshot_versions": Versions((OLD,))}])
@pytest.mark.parametrize(
    ("facts", "changes", "options"),
    [
        (running(OLD, OLD, OLD), {}, "a.db --at end"),
        (running(OLD, NEW, OLD), {}, "a.db --with-settings"),
        (running(OLD, NEW, OLD), {"can_restore_settings": False}, "a.db"),
        (running(OLD, OLD, OLD), {"wal_images": f"kube-apiserver:v{NEW}"}, "a.db"),
        (running(NEW, NEW, NEW, kubelet=NEW), {}, "a.db"),
        (running(NEW, NEW, "1.35.0", kubelet=NEW), {}, "a.db --with-settings"),
    ],
)
def test_advised_restore_stays_before_the_upgrade(named, facts, changes, options):
    assert advice(facts, **named, **changes) == options


def test_backup_from_after_the_upgrade_is_rolled_forward():
    backups = {"a.db": backup(OLD), "b.db": backup(NEW, age_s=60)}
    assert advice(running(NEW, NEW, NEW), backups=backups) == "b.db --at end"


def test_blocker_that_the_old_settings_cure_is_no_obstacle():
    missing = block("missing-image", "master-1", "the new image is missing", "")
    assert advice(running(NEW, OLD, OLD), findings=[missing]) == "a.db --with-settings"


@pytest.mark.parametrize(("current", "has_point"), [(OLD, True), (NEW, False)])
def test_point_before_a_deletion_may_lie_after_the_upgrade(current, has_point):
    earlier = {"master-1": EarlierData(deleted_at=10**9, keys_before=900)}
    result = diagnose(observations(running(current, quorum=True), earlier=earlier, backups={"a.db": backup(OLD)}))
    assert ("--at" in render_after("check -i i.yml")(result.next_step)) == has_point
    assert ("up to the deletion" in result.text) == has_point


@pytest.mark.parametrize(("wal_age_s", "options"), [(900, "b.db --at end"), (300, "b.db")])
def test_wal_that_began_after_the_named_snapshot_is_not_promised(wal_age_s, options):
    facts = snapshot_facts().model_copy(update={"newest_renewal_utc": format_utc(NOW_S - 600)})
    named = {"snapshot": "b.db", "snapshot_facts": facts, "backups": {}}
    assert advice(running(OLD, OLD, OLD), wal_begun_s=NOW_S - wal_age_s, **named) == options


@pytest.mark.parametrize("dead", [(), ("1.31.0",), ("1.35.0",)])
def test_versions_that_have_not_changed_cost_no_writes(dead):
    for servers in product((OLD, NEW), repeat=3):
        recorded = Versions.of_backup((*servers, *dead), "")
        images = "\n".join(f"kube-apiserver:v{version}" for version in recorded.kubernetes)
        assert advice(running(*servers), images, snapshot="a.db", snapshot_versions=recorded) == "a.db --at end"


@pytest.mark.parametrize(("ready", "has_begun"), [("True", True), ("Unknown", False)])
def test_master_that_caught_up_counts_only_if_it_was_alive(ready, has_begun):
    pods = {name: facts.pods for name, facts in running(OLD, NEW).items()}
    nodes = {"master-1": Node("master-1", ready), "master-2": Node("master-2", "True")}
    recorded = Versions.of_snapshot(SnapshotSettings(pods, nodes))
    assert has_upgrade_begun(recorded, running(NEW, NEW).values()) == has_begun


def test_backup_by_the_member_that_is_behind_shows_no_upgrade():
    behind = "3.5.16"
    hosts = [replace(facts, member=replace(facts.member, installed=behind)) for facts in masters().values()]
    recorded = Versions.of_backup((), behind)
    assert not has_upgrade_begun(recorded, hosts, ["etcd:3.9.0"])
    assert has_upgrade_begun(recorded, hosts, ["etcd:3.9.0", f"replaced/etcd:{behind}"])

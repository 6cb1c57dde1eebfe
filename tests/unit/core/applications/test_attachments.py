import json
from hashlib import sha256

import pytest

from orchestrator.core.model.applications import EffectKind
from tests.unit.core.applications.objects import (
    forecast_effects,
    forecast_input,
    kinds_and_subjects,
    protect,
    pvc,
    running,
    stored,
    volume,
)

DISK = "kubernetes.io/csi/ebs^disk-1"
OTHER_DISK = "kubernetes.io/csi/ebs^disk-2"
CSI = {"csi": {"driver": "ebs", "volumeHandle": "disk-1"}}
IN_TREE = {"awsElasticBlockStore": {"volumeID": "aws://zone/disk-1"}}


def disk(source=CSI):
    kind, name, content = volume("pv", "data")
    content["spec"] |= source
    return [(kind, name, content), pvc("data")]


def node(name, *disks):
    attached = [{"name": disk, "devicePath": ""} for disk in disks]
    return stored("Node", name, status={"volumesInUse": list(disks), "volumesAttached": attached})


def attachment(node_name, device="/dev/a"):
    name = "csi-" + sha256(f"disk-1ebs{node_name}".encode()).hexdigest()
    spec = {"attacher": "ebs", "nodeName": node_name, "source": {"persistentVolumeName": "pv"}}
    status = {"attached": True, "attachmentMetadata": {"path": device}}
    return stored("VolumeAttachment", name, spec, status, finalizers=["attacher"])


def disks_of(store, name):
    status = store.get("Node", name).status
    assert [attached.name for attached in status.volumesAttached] == status.volumesInUse
    return status.volumesInUse


@pytest.mark.parametrize("source", [CSI, IN_TREE])
@pytest.mark.parametrize("known", [[node("w2")], []])
def test_a_moved_pv_gets_the_live_attachment_with_both_nodes_lists(source, known):
    snapshot = [*disk(source), node("w1", OTHER_DISK, DISK), *known, attachment("w1")]
    live = [*disk(source), node("w1", OTHER_DISK), node("w2", DISK), attachment("w2")]

    forecast, restored = protect(forecast_input(snapshot, live))

    (name,) = restored.names("VolumeAttachment")
    assert json.loads(restored.value("VolumeAttachment", name)) == attachment("w2")[2]
    assert disks_of(restored, "w1") == [OTHER_DISK]
    assert disks_of(restored, "w2") == [DISK]
    assert forecast.applications.effects == ()
    effect = forecast_effects(snapshot, live)[0]
    assert (effect.kind, effect.subject) == (EffectKind.DISK_MOVED, "volume pv")
    assert "to w2" in effect.what


@pytest.mark.parametrize(("current", "devices"), [([], []), ([attachment("w1", "/dev/b")], ["/dev/b"])])
def test_an_attachment_that_has_ended_is_not_believed(current, devices):
    common = [*disk(), node("w1", DISK)]

    _, restored = protect(forecast_input([*common, attachment("w1")], [*common, *current]))

    assert [one.status.attachmentMetadata[0].value for _, one in restored.items("VolumeAttachment")] == devices


def test_an_attachment_that_has_stayed_needs_no_write():
    objects = [*disk(), node("w1", DISK), attachment("w1")]

    assert protect(forecast_input(objects, objects))[0].writes == ()


def test_an_attachment_is_never_written_without_its_node():
    forecast, _ = protect(forecast_input(disk(), [*disk(), attachment("w2")]))

    assert forecast.writes == ()
    assert [effect.kind for effect in forecast.applications.effects] == ["disk-moved"]


@pytest.mark.parametrize(("attached_to", "has_moved"), [("w1", False), ("w2", True)])
def test_the_hosts_alone_show_a_moved_disk(attached_to, has_moved):
    found = forecast_effects([*disk(), attachment(attached_to)], None, [running("db-0", volumes=("pv",))])

    assert (kinds_and_subjects(found)[0] == (EffectKind.DISK_MOVED, "volume pv")) == has_moved
    assert ("w1" in found[0].what) == has_moved

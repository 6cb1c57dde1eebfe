from dataclasses import replace
from random import Random

import pytest

from orchestrator.core.applications.attachments import attaches_by_record
from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.later_moves import forecast_later_moves
from orchestrator.core.applications.scope import CORRECTIONS
from orchestrator.core.applications.writes import new_values
from orchestrator.core.health.disks import LiveAttachment, read_attachment, still_open
from orchestrator.core.hosts.disks import parse_disk_uses
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.applications import Applications, EffectKind, MovedDisk
from orchestrator.core.report.plan.disks import disk_advice
from tests.unit.core.applications.cloud import LEFT_ALONE, SOURCES, Cloud, attachment_name, live_through, status_name
from tests.unit.core.applications.objects import DELETING, NOW_S, all_writes, protected, store, stored

SEEDS = range(60)


def history(random, steps):
    cloud = Cloud()
    for disk in SOURCES:
        cloud.start(disk, random.choice(cloud.nodes))
    live_through(cloud, random, 3)
    cloud.start("ceph", random.choice(cloud.nodes))  # only an attached record shows how its driver works
    cloud.back_up()
    live_through(cloud, random, steps)
    return cloud


def one_move(target="w2"):
    cloud = Cloud()
    cloud.start("plain", "w1")
    cloud.back_up()
    cloud.start("plain", target)
    return cloud


def restore(given, *, protects=False):
    forecast = forecast_applications(protected(given, protects))
    return forecast.applications, given.snapshot.with_changes(
        new_values(all_writes(forecast), given.snapshot, given.live)
    )


def disk_effects(applications):
    return [one for one in applications.effects if one.kind in (EffectKind.DISK_MOVED, EffectKind.DISK_ORPHANED)]


def faults(cloud, copy, moved_disks, known_nodes):
    """Yield what would go wrong on the Nodes about which there is evidence."""
    uses = {(use.disk, use.node): use for use in cloud.attached}
    mounted = {use.disk for use in cloud.attached if use.is_mounted and use.node in known_nodes}
    for _, attachment in copy.items("VolumeAttachment"):
        disk = attachment.spec.source.persistentVolumeName
        node = attachment.spec.nodeName
        use = uses.get((disk, node))
        if disk in LEFT_ALONE:
            continue
        if disk == "terminating" and not attachment.status.attached:
            yield "a record that the attacher refuses"
        if use is None and disk in mounted - {"shared"}:
            yield f"{disk} has a record on {node}, but is mounted elsewhere"
        if use and attachment.status.attachmentMetadata and node in known_nodes:
            slot = attachment.status.attachmentMetadata[0].value
            if slot != str(use.slot):
                yield f"{disk} has the wrong slot on {node}"
        status = copy.get("Node", node).status
        if status_name(disk) not in {one.name for one in status.volumesAttached}.intersection(status.volumesInUse):
            yield f"{disk} could be detached from {node} while mounted"
    awaited = {(moved.volume, node) for moved in moved_disks for node in moved.unrecorded}
    # A restored pod asks for its disk again, which is idempotent.
    awaited |= {key for key, use in uses.items() if use.since_s < cloud.snapshot_s and not use.is_mounted}
    for disk, node in uses.keys() - awaited:
        if node in known_nodes and attachment_name(disk, node) not in copy.names("VolumeAttachment"):
            yield f"{disk} is stranded on {node}"
    for name, node in copy.items("Node"):
        for listed in node.status.volumesAttached:
            if attachment_name(listed.name.partition("^")[2], name) not in copy.names("VolumeAttachment"):
                yield f"{name} lists {listed.name} without a record"


def believed(copy, nodes):
    records = [(name, one) for name, one in copy.items("VolumeAttachment") if one.spec.nodeName in nodes]
    records = [(name, one) for name, one in records if one.spec.source.persistentVolumeName not in LEFT_ALONE]
    return {name for name, one in records if one.status.attached}


def without_trace(cloud, nodes):
    """Return the records of force-detached disks that no host shows. Only those in a reused slot can be corrected."""
    shown = {use.disk for use in cloud.uses if use.node in nodes}
    taken = {(use.node, use.slot) for use in cloud.attached}
    leftovers = [use for use in cloud.leftovers if use.disk not in shown]
    leftovers = [use for use in leftovers if use.disk == "terminating" or (use.node, use.slot) not in taken]
    return {attachment_name(use.disk, use.node) for use in leftovers}


def records_left_alone(objects):
    records = objects.items("VolumeAttachment")
    return {name: one for name, one in records if one.spec.source.persistentVolumeName in LEFT_ALONE}


@pytest.mark.parametrize("protects", [False, True])
@pytest.mark.parametrize("is_readable", [False, True])
def test_the_copy_agrees_with_the_storage_after_any_history(is_readable, protects):
    for seed in SEEDS:
        random = Random(seed)
        cloud = history(random, random.randint(1, 8))
        cloud.reboot(random.choice([None, *cloud.nodes]))
        silent = random.sample(cloud.nodes, random.randint(0, 1))
        given = cloud.forecast_input(is_readable=is_readable, silent=silent)

        applications, copy = restore(given, protects=protects)

        known = cloud.nodes if is_readable else given.disks_by_node.keys()
        assert list(faults(cloud, copy, applications.moved_disks, known)) == [], seed
        wrong = believed(copy, known) - {attachment_name(use.disk, use.node) for use in cloud.attached}
        assert wrong <= (set() if is_readable else without_trace(cloud, known)), seed
        assert records_left_alone(copy) == records_left_alone(given.snapshot), seed
        assert not [moved for moved in applications.moved_disks if moved.volume in LEFT_ALONE], seed
        for use in cloud.attached:
            if use.is_mounted and use.since_s < cloud.snapshot_s:
                assert copy.shares(given.snapshot, "VolumeAttachment", attachment_name(use.disk, use.node)), seed


def test_moves_after_the_plan_are_corrected_from_the_objects_alone():
    for seed in SEEDS:
        cloud = history(Random(seed), 3)
        restored = store(cloud.snapshot)
        live = store(cloud.objects())
        names = {*restored.names("VolumeAttachment"), *live.names("VolumeAttachment")}
        changes = {
            live.etcd_key("VolumeAttachment", name): live.value("VolumeAttachment", name) or None for name in names
        }

        outcome, writes = forecast_later_moves(restored, changes, NOW_S, ForecastFailures(), CORRECTIONS)

        copy = restored.with_changes(new_values(writes, restored, None))
        assert list(faults(cloud, copy, outcome.moved_disks, cloud.nodes)) == [], seed
        assert believed(copy, cloud.nodes) <= live.names("VolumeAttachment"), seed
        assert records_left_alone(copy) == records_left_alone(restored), seed


@pytest.mark.parametrize(("is_readable", "nodes"), [(True, ["w2"]), (False, ["w2", "w3"])])
def test_a_disk_on_a_silent_host_gets_no_record_that_could_force_its_detach(is_readable, nodes):
    applications, copy = restore(one_move().forecast_input(is_readable=is_readable, silent=["w2", "w3"]))

    assert not copy.names("VolumeAttachment")
    assert list(applications.moved_disks[0].unrecorded) == nodes
    assert [command.rpartition("/")[2] for _, command in disk_advice(applications, None, IN_RUNBOOK)] == [
        attachment_name("plain", node) for node in nodes
    ]


def test_a_disk_needs_no_detach_once_the_storage_has_attached_it_again():
    applications, _ = restore(one_move().forecast_input(is_readable=False, silent=["w2"]))
    failing = LiveAttachment(attachment_name("plain", "w1"), "plain", is_attached=False)

    assert [moved.waiting for moved in still_open(applications.moved_disks, [failing], ())] == [(failing.name,)]
    assert still_open(applications.moved_disks, [failing._replace(is_attached=True)], ()) == []


def test_a_pod_that_an_earlier_restore_started_again_may_have_another_slot():
    cloud = one_move("w1")
    cloud.snapshot = cloud.objects()

    _, copy = restore(cloud.forecast_input(is_readable=False))

    assert not copy.get("VolumeAttachment", attachment_name("plain", "w1")).status.attached


@pytest.mark.parametrize("encrypted", [None, "VolumeAttachment", "Node"])
def test_a_record_that_cannot_be_edited_is_a_stated_risk(encrypted):
    cloud = one_move()
    cloud.snapshot = [
        (kind, name, b"k8s:enc:kms:v2:" if kind == encrypted else one) for kind, name, one in cloud.snapshot
    ]

    applications, copy = restore(cloud.forecast_input(is_readable=False, may_edit=bool(encrypted)))

    assert list(copy.names("VolumeAttachment")) == [attachment_name("plain", "w1")]
    (effect,) = disk_effects(applications)
    assert effect.subject == "claim shop/plain"
    assert "WRITE TO ANOTHER DISK" in effect.what
    (_, detach), (_, renew) = disk_advice(applications, None, IN_RUNBOOK)
    assert attachment_name("plain", "w2") in detach
    assert attachment_name("plain", "w1") in renew


def test_a_disk_whose_pv_is_lost_is_identified():
    cloud = one_move()
    cloud.start("other", "w3")
    cloud.snapshot = [one for one in cloud.snapshot if one[1] != "other"]

    applications, _ = restore(cloud.forecast_input(is_readable=False))

    (effect,) = disk_effects(applications)
    assert effect.what == (
        "its disk (driver ebs, handle other) will be left on w3 without a PV, with the data of pod shop/other-w3"
    )


@pytest.mark.parametrize("may_edit", [False, True])
@pytest.mark.parametrize("is_readable", [False, True])
@pytest.mark.parametrize("disk", ["contextless", "ceph", "longhorn"])
def test_a_restart_in_place_changes_no_record_that_names_no_device(disk, is_readable, may_edit):
    cloud = Cloud()
    cloud.start(disk, "w1")
    cloud.back_up()
    cloud.start(disk, "w1")

    forecast = forecast_applications(cloud.forecast_input(is_readable=is_readable, may_edit=may_edit))

    assert not forecast.applications.moved_disks
    assert not [write for write in forecast.writes if write.name.startswith("csi-")]


@pytest.mark.parametrize("silent", [["m3"], ["m3", "unlisted"], ["w3"], []])
def test_a_reboot_of_every_worker_changes_no_record(silent):
    cloud = Cloud(["w1", "w2", "w3", "m3", "unlisted"])
    for number, disk in enumerate(SOURCES):
        cloud.start(disk, cloud.nodes[number % 2])
    cloud.back_up()
    cloud.reboot("w1")
    cloud.reboot("w2")
    roles = {"workers": ["w1", "w2", "w3"], "masters": ["m3"], "listed_nodes": cloud.nodes[:4]}

    applications, _ = restore(cloud.forecast_input(is_readable=False, silent=silent, **roles))

    assert not applications.moved_disks


def test_only_workers_of_the_inventory_are_suspected_of_having_a_disk_that_has_left():
    cloud = one_move()
    cloud.snapshot += [stored("Node", "m3"), stored("Node", "unlisted")]
    roles = {"workers": ["w1", "w3"], "masters": ["m3"], "lost_nodes": ["m3", "w2"]}
    given = cloud.forecast_input(is_readable=False, silent=["w2", "w3"], listed_nodes=[*cloud.nodes, "m3"], **roles)

    applications, _ = restore(given)

    assert [list(moved.unrecorded) for moved in applications.moved_disks] == [["w2", "w3"]]


def test_without_live_objects_a_disk_that_has_left_its_host_is_not_recorded_there():
    cloud = one_move()
    cloud.stop("plain")

    _, copy = restore(cloud.forecast_input(is_readable=False))

    assert not copy.names("VolumeAttachment")


def test_a_mount_that_has_outlived_a_forced_detach_does_not_overrule_the_live_objects():
    cloud = one_move()
    given = cloud.forecast_input(is_readable=True, silent=["w2"])
    before = Cloud()
    before.start("plain", "w1")

    _, copy = restore(replace(given, disks_by_node={"w1": parse_disk_uses(before.facts("w1"))}))

    assert attachment_name("plain", "w1") not in copy.names("VolumeAttachment")


def test_a_finalizer_that_0_10_0_wrote_does_not_show_that_a_driver_attaches():
    cloud = Cloud()
    cloud.start("ceph", "w1")
    cloud.back_up()
    cloud.snapshot[-1][2]["metadata"] |= {"uid": "a" * 32, "finalizers": ["external-attacher/rbd"]}
    cloud.start("ceph", "w2")

    _, copy = restore(cloud.forecast_input(is_readable=False))

    assert b"finalizers" not in copy.value("VolumeAttachment", attachment_name("ceph", "w2"))


def test_no_detach_is_advised_unless_an_object_shows_that_the_driver_attaches():
    cloud = Cloud()
    cloud.back_up()
    cloud.nodes.append("w4")
    cloud.start("ceph", "w4")

    applications, _ = restore(cloud.forecast_input(is_readable=False))

    assert not list(disk_advice(applications, None, IN_RUNBOOK))
    assert any("whether PV ceph must be detached from w4" in line for line in applications.unknown)


@pytest.mark.parametrize(("driver", "attaches"), [("ebs.csi.aws.com", True), ("file.csi.azure.com", None)])
def test_a_clouds_disk_driver_attaches_although_none_of_its_disks_is_in_use(driver, attaches):
    assert attaches_by_record(driver, [store([])]) is attaches


@pytest.mark.parametrize("is_suspected", [False, True])
def test_a_run_does_not_detach_for_a_driver_whose_attached_records_have_no_finalizer(is_suspected):
    fields = {"driver": "rbd", "handle": "ceph", "volume": "ceph", "claim": "shop/ceph", "unrecorded": {"w2": ""}}
    record = LiveAttachment("csi-1", "other", is_attached=True, node="w1", driver="rbd", has_finalizer=False)

    assert still_open([MovedDisk(**fields, is_suspected=is_suspected)], [record], ()) == []
    assert still_open([MovedDisk(**fields, is_suspected=is_suspected)], [record._replace(has_finalizer=True)], ())


@pytest.mark.parametrize("leftover", [{"uid": "a" * 32}, {"uid": "a-b", **DELETING}])
def test_a_finalizer_of_0_10_0_does_not_make_a_rollback_advise_a_detach(leftover):
    moved = MovedDisk(driver="rbd", handle="h", volume="pv", claim="shop/a", unrecorded={"w2": ""}, is_suspected=True)
    metadata = {"name": "csi-1", "finalizers": ["external-attacher/rbd"], **leftover}
    spec = {"attacher": "rbd", "nodeName": "w1", "source": {"persistentVolumeName": "other"}}
    record = read_attachment({"metadata": metadata, "spec": spec, "status": {"attached": True}})

    assert still_open([moved], [record], ()) == []
    assert not list(disk_advice(Applications(moved_disks=(moved,)), None, IN_RUNBOOK))


def test_a_volume_that_needs_no_attachment_is_not_left_on_a_node():
    cloud = one_move()
    cloud.start("nfs", "w3")
    cloud.snapshot = [one for one in cloud.snapshot if one[:2] != ("PersistentVolume", "nfs")]

    (effect,) = disk_effects(restore(cloud.forecast_input(is_readable=False))[0])

    assert effect.what.startswith("its disk (driver nfs, handle nfs) will be left in the storage without a PV")


@pytest.mark.parametrize(
    ("directory", "mount"),
    [("rbd/1a", "rbd/1a/globalmount/handle"), ("volumeDevices/pv/data", "volumeDevices/staging/pv/handle")],
)
def test_a_disk_that_is_only_staged_counts_as_mounted(directory, mount):
    record = '{"driverName":"rbd","volumeHandle":"handle","specVolID":"pv"}'
    csi = "/plugins/kubernetes.io/csi"

    (use,) = parse_disk_uses({"disks": f"7 {csi}/{directory} {record}", "disk_mounts": f"/data/k{csi}/{mount}"})

    assert use.is_mounted


@pytest.mark.parametrize("may_be_restored", [False, True])
def test_after_an_earlier_restore_a_silent_host_may_have_a_disk_that_no_object_records(may_be_restored):
    cloud = one_move()
    cloud.uses.clear()

    given = cloud.forecast_input(is_readable=True, silent=["w2"], may_be_restored=may_be_restored)

    assert list(restore(given)[0].moved_disks[0].unrecorded) == (["w2"] if may_be_restored else [])

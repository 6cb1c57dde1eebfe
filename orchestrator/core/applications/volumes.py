"""What happens to the disks behind PersistentVolumes.

Source: kubernetes/kubernetes pkg/controller/volume/persistentvolume/pv_controller.go. A PV whose PVC is missing,
or has another UID, is reclaimed. A reference without a UID reserves the PV for a PVC of that name.
"""

from collections.abc import Collection, Iterator
from contextlib import suppress
from copy import replace

from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.checks.laptop_space import check_laptop_space
from orchestrator.core.model.applications import EffectReason, ProtectiveWrite, WriteKind
from orchestrator.core.model.finding import Finding
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import CUSTOM, KINDS, Outline, is_terminating, qualified_kind, short_kind
from orchestrator.kubernetes.volumes import Volume, read_volume

VOLUME = "PersistentVolume"
CLAIM = "PersistentVolumeClaim"
_CLUSTER_KINDS = ("Namespace", "Node", VOLUME)
_HEARTBEATS = frozenset(("events", "leases", "masterleases", "nodes"))


def volume_harms(forecast_input: ForecastInput) -> Iterator[Harm]:
    snapshot = forecast_input.snapshot
    terminating = {custom.metadata.uid for _, custom in snapshot.items(CUSTOM) if is_terminating(custom)}
    is_unchanged = _is_cluster_unchanged(forecast_input)
    for name in snapshot.names(VOLUME):
        with forecast_input.failures.examining(f"PV {name}"):
            if volume := snapshot.get(VOLUME, name):
                release = _release_reason(snapshot, volume, terminating)
                for harm in _stored_volume_harms(forecast_input, name, volume, release):
                    # A PV that is stuck now will be just as stuck afterwards.
                    yield replace(harm, writes=(), fallback=()) if is_unchanged else harm
    for name in forecast_input.created(VOLUME):
        with forecast_input.failures.examining(f"PV {name}"):
            live_object = forecast_input.live_object(VOLUME, name)
            if live_object is None or not forecast_input.is_newer(live_object):
                continue
            if write := _keep_binding(forecast_input, name, live_object):
                yield _newer_volume_harm(forecast_input, pvc_name(live_object), write)
    if not forecast_input.evidence.has_last_writes:  # a PV that an earlier restore has dropped is not lost by this one
        yield from _mounted_volume_harms(forecast_input)


def _is_cluster_unchanged(forecast_input: ForecastInput) -> bool:
    """Compare everything: someone may have stopped a PV's provisioner, which the restore starts again."""
    snapshot = forecast_input.snapshot
    live = forecast_input.live
    if live is None or live is snapshot:  # a replay to the end was not compared with anything
        return False
    if not forecast_input.evidence.shows_present:
        return False
    if not _HEARTBEATS.issuperset(forecast_input.changed_resources):
        return False
    kinds = [kind for resource, kind in KINDS.items() if resource not in _HEARTBEATS]
    objects = ((kind, name) for kind in kinds for name in (*snapshot.names(kind), *live.names(kind)))
    return all(live.shares(snapshot, *place) for place in objects)


def newer_volumes(forecast_input: ForecastInput) -> Iterator[Volume]:
    """Yield the readable volumes that only the live data has."""
    if forecast_input.live is None:
        return
    for name in forecast_input.created(VOLUME):
        with forecast_input.failures.examining(f"PV {name}"), suppress(ObjectError):
            yield read_volume(forecast_input.live.plain_value(VOLUME, name))


def _stored_volume_harms(
    forecast_input: ForecastInput, name: str, volume: Outline, release: str | None
) -> Iterator[Harm]:
    subject = f"volume {name}"
    pvc = pvc_name(volume)
    live_object = forecast_input.live_object(VOLUME, name)
    writes = _retain(name, volume)
    if live_object and live_object.spec.claimRef.uid != volume.spec.claimRef.uid:
        new_pvc = pvc_name(live_object)
        is_free = not pvc or release is not None
        binding = _keep_binding(forecast_input, name, live_object)
        if binding and is_free:
            writes = (binding,)
            if pvc:
                yield Harm(EffectReason.PV_UNBOUND, subject, f"will be unbound from PVC {new_pvc}", writes)
            else:
                what = f"will become available to any PVC, with the data of PVC {new_pvc}"
                yield Harm(EffectReason.PV_AVAILABLE, subject, what, writes)
        elif binding and new_pvc != pvc:
            what = f"will be bound to PVC {pvc} again, but holds the data of PVC {new_pvc}"
            yield Harm(EffectReason.PV_HAS_OTHER_DATA, subject, what, writes, remains=True)
    elif release is None and _has_other_volume(forecast_input, volume):
        what = f"was recreated after the snapshot, and will be bound to its older PV {name}"
        yield Harm(EffectReason.PVC_GETS_OLDER_PV, f"claim {pvc}", what, writes, remains=True)
    if release and _is_reclaimed(volume):
        what = f"will be deleted with the data of PVC {pvc}, because {release}"
        yield Harm(EffectReason.PV_RECLAIMED, subject, what, writes, fallback=_retain(name, volume))
    elif live_object and _is_reclaimed(volume) and _was_rescued(forecast_input, name, live_object):
        what = "will lose its `Retain` policy, so deleting its PVC will delete its data"
        yield Harm(EffectReason.PV_NOT_RETAINED, subject, what, writes)
    elif pvc and (forecast_input.is_deleted(VOLUME, name) or _has_other_disk(forecast_input, name)):
        what = f"will be restored for PVC {pvc}, but {_describe_disk(forecast_input.snapshot, name)} may be gone"
        yield Harm(EffectReason.DISK_MISSING, subject, what)


def _was_rescued(forecast_input: ForecastInput, name: str, live_object: Outline) -> bool:
    """Return whether someone has set `Retain`. A rollback takes back the policy that its restore has set."""
    rolled_back = forecast_input.evidence.rolled_back
    if rolled_back and name in rolled_back.retained_volumes:
        return False
    return not _is_reclaimed(live_object)


def _has_other_disk(forecast_input: ForecastInput, name: str) -> bool:
    if forecast_input.live is None or not forecast_input.is_replaced(VOLUME, name):
        return False
    return _describe_disk(forecast_input.live, name) != _describe_disk(forecast_input.snapshot, name)


def _has_other_volume(forecast_input: ForecastInput, volume: Outline) -> bool:
    pvc = forecast_input.live_object(CLAIM, pvc_name(volume))
    return pvc is not None and volume.spec.claimRef.uid not in ("", pvc.metadata.uid)


def _retain(name: str, volume: Outline) -> tuple[ProtectiveWrite, ...]:
    if not _is_reclaimed(volume):
        return ()
    return (ProtectiveWrite(kind=WriteKind.RETAIN_VOLUME, name=name, old_policy=_policy(volume)),)


def _describe_disk(store: OutlineStore, name: str) -> str:
    try:
        volume = read_volume(store.plain_value(VOLUME, name))
    except ObjectError:
        return "its disk"
    return f"its disk ({volume.driver} {volume.handle})"


def _newer_volume_harm(forecast_input: ForecastInput, pvc: str, write: ProtectiveWrite) -> Harm:
    if write.kind is WriteKind.RETAIN_VOLUME:
        what = f"is not in the snapshot; its disk will be orphaned, with the data of PVC {pvc}"
        return Harm(EffectReason.PV_DROPPED, f"volume {write.name}", what, (write,))
    if pvc in forecast_input.snapshot.names(CLAIM):
        what = f"will lose its volume, because PV {write.name} is not in the snapshot"
        return Harm(EffectReason.PVC_LOSES_PV, f"claim {pvc}", what, (write,))
    what = f"will get an empty volume if it is recreated, because PV {write.name} is not in the snapshot"
    return Harm(EffectReason.PVC_EMPTY_IF_RECREATED, f"claim {pvc}", what, (write,))


def check_room(forecast_input: ForecastInput) -> Iterator[Finding]:
    if forecast_input.evidence.lacks_room:
        yield from check_laptop_space(_unknown_mounted_volumes(forecast_input), forecast_input.evidence.reason)


def _unknown_mounted_volumes(forecast_input: ForecastInput) -> set[str]:
    snapshot = forecast_input.snapshot
    unknown = {*pod.volumes for pod in forecast_input.running_pods()}
    unknown.difference_update(snapshot.names(VOLUME), (forecast_input.live or snapshot).names(VOLUME))
    if unknown:  # a host cannot tell a PersistentVolume from a share that a pod mounts directly
        unknown -= {volume.name for _, pod in snapshot.items("Pod") for volume in pod.spec.volumes}
    return unknown


def _mounted_volume_harms(forecast_input: ForecastInput) -> Iterator[Harm]:
    """Find the PVs whose use the objects do not record. The hosts show which PVs are mounted, but not their PVCs."""
    newest = forecast_input.live or forecast_input.snapshot
    users = {name: f"{pod.namespace}/{pod.name}" for pod in forecast_input.running_pods() for name in pod.volumes}
    unknown = _unknown_mounted_volumes(forecast_input)
    for name, pod in users.items():
        with forecast_input.failures.examining(f"PV {name}"):
            versions = [forecast_input.snapshot.get(VOLUME, name), newest.get(VOLUME, name)]
            if name in unknown:
                what = f"is not in the snapshot, so pod {pod} will get an empty volume if it is recreated"
                yield Harm(EffectReason.MOUNTED_PV_DROPPED, f"volume {name}", what)
            elif all(volume and not pvc_name(volume) for volume in versions):
                what = f"will become available to any PVC, with the data of pod {pod}"
                yield Harm(EffectReason.PV_AVAILABLE, f"volume {name}", what, _retain(name, versions[0]), remains=True)


def _keep_binding(forecast_input: ForecastInput, name: str, live_object: Outline) -> ProtectiveWrite | None:
    """Return the write that copies a live PV into the restored data, or None if its data is not needed."""
    assert forecast_input.live is not None
    is_released = _has_lost_pvc(forecast_input.live, live_object)
    has_older_volume = _gets_older_volume(forecast_input, pvc_name(live_object), name)
    return keep_volume(name, live_object, is_released=is_released, has_older_volume=has_older_volume)


def _gets_older_volume(forecast_input: ForecastInput, pvc: str, newer: str) -> bool:
    """Return whether the restore binds a PVC to another PV, which still exists with its data."""
    snapshot = forecast_input.snapshot
    stored_pvc = snapshot.get(CLAIM, pvc, "ClaimBinding")
    if stored_pvc is None or stored_pvc.spec.volumeName in ("", newer):
        return False
    name = stored_pvc.spec.volumeName
    older = snapshot.get(VOLUME, name)
    live_object = forecast_input.live_object(VOLUME, name)
    if older is None or live_object is None or _release_reason(snapshot, older, ()):
        return False
    has_same_data = pvc_name(live_object) in ("", pvc) and not _has_other_disk(forecast_input, name)
    return has_same_data and not is_terminating(live_object)


def keep_volume(
    name: str, live_object: Outline, *, is_released: bool, has_older_volume: bool
) -> ProtectiveWrite | None:
    pvc = pvc_name(live_object)
    if not pvc:
        return None
    write = ProtectiveWrite(kind=WriteKind.RETAIN_VOLUME, name=name, is_from_live=True, old_policy=_policy(live_object))
    if not is_released:
        # If the PVC gets its older PV back, recreating it for this one would undo the restore.
        kind = WriteKind.RETAIN_VOLUME if has_older_volume else WriteKind.RESERVE_VOLUME
        return replace(write, kind=kind, argument=pvc)
    # A released volume stays released. Its PVC's name may belong to another volume by now.
    return None if _is_reclaimed(live_object) else write


def _release_reason(store: OutlineStore, volume: Outline, terminating: Collection[str]) -> str | None:
    """Return why a bound PV will be released automatically, or None if it will not."""
    reference = volume.spec.claimRef
    if _has_lost_pvc(store, volume):
        return "the PVC is gone"
    pvc = store.get(CLAIM, pvc_name(volume))
    if pvc is None:
        return None
    if _is_leaving(store, "Namespace", reference.namespace):
        return "the namespace is being deleted"
    if is_terminating(pvc):
        return "the PVC is being deleted"
    for owner in pvc.metadata.ownerReferences:
        kind = qualified_kind(owner.kind, owner.apiVersion)
        name = owner.name if kind in _CLUSTER_KINDS else f"{reference.namespace}/{owner.name}"
        if owner.uid in terminating or _is_leaving(store, kind, name, owner.uid):
            return f"the PVC will be garbage-collected with {short_kind(kind)} {owner.name}"
    return None


def _has_lost_pvc(store: OutlineStore, volume: Outline) -> bool:
    uid = volume.spec.claimRef.uid
    if not uid:
        return False
    if pvc := store.get(CLAIM, pvc_name(volume)):
        return bool(pvc.metadata.uid != uid)
    return pvc_name(volume) not in store.names(CLAIM)


def _is_leaving(store: OutlineStore, kind: str, name: str, uid: str = "") -> bool:
    if kind not in KINDS.values():
        return False
    if outline := store.get(kind, name):
        return is_terminating(outline) or uid not in ("", outline.metadata.uid)
    return bool(uid) and name not in store.names(kind)


def is_shared_volume(store: OutlineStore, name: str | None) -> bool:
    """Return whether several Nodes may mount the PV at once."""
    volume = store.get(VOLUME, name or "", "VolumeAccess")
    return volume is not None and not {"ReadWriteMany", "ReadOnlyMany"}.isdisjoint(volume.spec.accessModes)


def volumes_by_pvc(store: OutlineStore) -> dict[str, str]:
    """Return each PVC's PV. A released PV still names the earlier PVC of that name, and must not hide the bound one."""
    volumes: dict[str, str] = {}
    for name, volume in store.items(VOLUME):
        pvc = pvc_name(volume)
        if pvc not in volumes or not _has_lost_pvc(store, volume):
            volumes[pvc] = name
    return volumes


def pvc_name(volume: Outline) -> str:
    reference = volume.spec.claimRef
    return f"{reference.namespace}/{reference.name}" if reference.name else ""


def _policy(volume: Outline) -> str:
    return str(volume.spec.persistentVolumeReclaimPolicy)


def _is_reclaimed(volume: Outline) -> bool:
    return _policy(volume) in ("Delete", "Recycle")

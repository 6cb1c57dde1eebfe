"""Objects whose deletion waits for a finalizer: what the deletion will destroy, and the steps that prevent the loss.

Kubernetes cannot cancel a deletion. The steps make it harmless and let it finish, so that the object can be recreated.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.owners import owner_references
from orchestrator.core.objects.recovery import (
    BEING_DELETED_REASON,
    CRDS,
    NAMESPACES,
    PVCS,
    VOLUMES,
    ObjectsByKey,
    RecoveryAction,
    RecoveryItem,
    prerequisite_keys,
)
from orchestrator.core.objects.resource_names import kubectl_name, kubectl_resource, singular_name
from orchestrator.core.objects.unblock import Instruction, KubectlCall, UnblockSteps, kubectl, patch, retain
from orchestrator.core.objects.volumes import is_retained, reserved_pvc
from orchestrator.core.text import join_names
from orchestrator.errors import Change, RefusedError, suggest_variant
from orchestrator.kubernetes.registry import ObjectKey

Object = Mapping[str, Any]

FINISH_DELETION_OVERRIDE = "finish-deletion"
_LOAD_BALANCER_FINALIZER = "service.kubernetes.io/load-balancer-cleanup"
_SELF_RELEASING = (
    "batch.kubernetes.io/job-tracking",
    "customresourcecleanup.apiextensions.k8s.io",
    "external-attacher",
    "foregroundDeletion",
    "kubernetes.io/pv-protection",
    "kubernetes.io/pvc-protection",
    "orphan",
    _LOAD_BALANCER_FINALIZER,
)
"""Finalizers, or their domains, that Kubernetes removes by itself. Skipping them would not save any data."""
_TIMEOUT = "--timeout=5m"


def is_terminating(value: Object) -> bool:
    return bool((value.get("metadata") or {}).get("deletionTimestamp"))


def block_doomed(item: RecoveryItem, responses: Mapping[ObjectKey, ApiResponse]) -> RecoveryItem:
    """Turn an item into a conflict if the deletion of its namespace or CRD would delete it too."""
    for parent in sorted(prerequisite_keys([item.key])):
        if parent in responses and is_terminating(responses[parent].body):
            return RecoveryItem(item.key, RecoveryAction.CONFLICT, f"{singular_name(parent)} is still terminating")
    return item


def _finalizers(value: Object) -> list[str]:
    return list(value["metadata"].get("finalizers") or ())


def cleanup_finalizers(value: Object) -> list[str]:
    """Return the finalizers with which a controller destroys what it manages for the object."""
    return [name for name in _finalizers(value) if {name, name.partition("/")[0]}.isdisjoint(_SELF_RELEASING)]


def awaits_controller(value: Object) -> bool:
    return is_terminating(value) and bool(cleanup_finalizers(value))


def find_dependents(owners: ObjectsByKey, candidates: ObjectsByKey) -> dict[ObjectKey, ObjectsByKey]:
    """Return what the garbage collector deletes with each owner, at any depth."""
    owned_by = defaultdict(list)
    for key, value in candidates.items():
        for reference in owner_references(value):
            owned_by[reference["uid"]].append(key)
    dependents: dict[ObjectKey, ObjectsByKey] = {}
    for owner, value in owners.items():
        found = {}
        pending = list(owned_by[value["metadata"]["uid"]])
        while pending:
            key = pending.pop()
            if key not in found:
                found[key] = candidates[key]
                pending += owned_by[found[key]["metadata"]["uid"]]
        dependents[owner] = found
    return dependents


@dataclass(frozen=True, slots=True)
class Deletions:
    """The unfinished deletions that block a recovery.

    Attributes:
        held: The live objects that are being deleted.
        contents: What is deleted with each of them. The entry is missing if that could not be listed.
        volumes: The PVs among all these objects, and the PVs of their PVCs. An unreadable PV is empty.
        partners: The terminating PVs of selected PVCs, and the terminating PVCs of selected PVs, unless selected too.
        api_services: Those served from a terminating namespace. No namespace finishes while one is unavailable.
    """

    held: ObjectsByKey = field(default_factory=dict, repr=False)
    contents: Mapping[ObjectKey, ObjectsByKey] = field(default_factory=dict, repr=False)
    volumes: ObjectsByKey = field(default_factory=dict, repr=False)
    partners: tuple[ObjectKey, ...] = ()
    api_services: tuple[ObjectKey, ...] = ()

    def describe(self, key: ObjectKey) -> str:
        reason = BEING_DELETED_REASON
        if finalizers := _finalizers(self.held[key]):
            reason += f", waiting for the finalizer {', '.join(finalizers)}"
        if losses := self._losses(key):
            # Without its provisioner's finalizer, a deleted PV may disappear before its storage is reclaimed.
            is_race = key.resource == VOLUMES and not cleanup_finalizers(self.held[key])
            verb = "may" if is_race else "will"
            reason += f"; the deletion {verb} destroy {', and '.join(losses)}"
        elif key.resource in (VOLUMES, PVCS):
            reason += "; the deletion will not destroy any data"
        return reason

    def _losses(self, key: ObjectKey) -> list[str]:
        contents = self.contents.get(key, {})
        losses = []
        if volumes := self._endangered_volumes({key: self.held[key], **contents}):
            losses.append(f"the data on PV {join_names(volumes)}")
        if key.resource != VOLUMES and cleanup_finalizers(self.held[key]):
            losses.append("the resources that the finalizer's controller manages for it")
        if _LOAD_BALANCER_FINALIZER in _finalizers(self.held[key]):
            losses.append("its load balancer")
        if key.resource in (NAMESPACES, CRDS):
            losses.append("all of its objects")
        elif key not in self.contents:
            losses.append("any objects that it owns (they could not be listed)")
        elif contents:
            losses.append(join_names([kubectl_name(one) for one in sorted(contents)]))
        return losses

    def _endangered_volumes(self, doomed: ObjectsByKey) -> list[str]:
        names = []
        for key in volumes_of(doomed):
            if key not in self.volumes or is_retained(self.volumes[key]):
                continue
            names.append(
                key.name if self.volumes[key] else f"{key.name} (unless its unreadable reclaim policy is Retain)"
            )
        return names

    def unblock_steps(self, stop_pods: UnblockSteps) -> UnblockSteps:
        """``stop_pods`` stops the pods that block the deletion of the PVCs, and starts them again."""
        way = UnblockSteps(removed=[key for key in self.held if key not in self.partners])
        unprotected = [key for key, volume in self.volumes.items() if not is_retained(volume)]
        if unprotected:
            way.before += ["first protect the data:", *retain(unprotected)]
        # The snapshot may lack the bound PV or PVC, so kubectl saves it before the deletion and recreates it after.
        files = {key: "_".join(filter(None, key)) + ".yaml" for key in (*self.partners, *self.api_services)}
        for key, file in files.items():
            (get,) = kubectl("get", [key], "-o", "yaml")
            way.before.append(replace(get, output_file=file))
        way.before += kubectl("delete", self.api_services)
        way.before += self._release_volumes()
        way.before += self._skip_cleanup()
        if self.needing_cleanup():
            way.after.append("start any controller that you stopped")
        if others := self._other_holders():
            way.before.append(f"recover or release the other objects that block the deletion: {join_names(others)}")
        way.before.append("let the deletion finish:")
        way.extend(stop_pods)
        # kubectl cannot query an object whose CRD was deleted.
        outermost = [key for key in self.held if prerequisite_keys([key]).isdisjoint(self.held)]
        way.before += kubectl("wait", outermost, "--for=delete", _TIMEOUT)
        way.before += [KubectlCall(("create",), input_file=files[key]) for key in self.partners]
        way.after += [KubectlCall(("create",), input_file=files[key]) for key in self.api_services]
        return way

    def needing_cleanup(self) -> list[ObjectKey]:
        """Return the objects that wait for a controller. For a PV, the reclaim policy decides instead."""
        keys = [key for key in self.held if key.resource != VOLUMES]
        return [key for key in keys if cleanup_finalizers(self.held[key])]

    def awaiting_controllers(self) -> set[ObjectKey]:
        """Return the terminating objects and their contents whose controller has yet to destroy something."""
        doomed = dict(self.held)
        for contents in self.contents.values():
            doomed |= contents
        retained = {key for key, volume in self.volumes.items() if is_retained(volume)}
        return {key for key, value in doomed.items() if awaits_controller(value)} - retained

    def _skip_cleanup(self) -> list[Instruction]:
        alike = defaultdict(list)
        for key in self.needing_cleanup():
            alike[tuple(_finalizers(self.held[key]))].append(key)
        steps: list[Instruction] = []
        for finalizers, keys in alike.items():
            skipped = cleanup_finalizers(self.held[keys[0]])
            lasting = [name for name in finalizers if name not in ("orphan", "foregroundDeletion")]
            steps.append(f"stop the controller of {', '.join(skipped)} if it is running, and skip its cleanup:")
            owners = [key for key in keys if self._can_save_dependents(key)]
            # This appends the finalizer `orphan`, which the garbage collector removes once the dependents are safe.
            steps += kubectl("delete", owners, "--cascade=orphan", "--wait=false")
            steps += kubectl("wait", owners, f"--for=jsonpath={{.metadata.finalizers[-1]}}={lasting[-1]}", _TIMEOUT)
            kept = [name for name in lasting if name not in skipped]
            steps += patch(keys, {"metadata": {"finalizers": kept}}, "--type=merge")
        return steps

    def _can_save_dependents(self, key: ObjectKey) -> bool:
        if key.resource in (NAMESPACES, CRDS) or ObjectKey(NAMESPACES, "", key.namespace) in self.held:
            return False
        return key not in self.contents or bool(self.contents[key])

    def _release_volumes(self) -> list[Instruction]:
        steps: list[Instruction] = []
        for key in sorted(self.held.keys() & self.volumes.keys()):
            volume = self.held[key]
            if reserved_pvc(volume) not in self.held:
                # Kubernetes does not delete a PV while its PVC exists. The PVC is Lost until the PV is recreated.
                steps += patch([key], {"metadata": {"finalizers": []}}, "--type=merge")
            elif skipped := cleanup_finalizers(volume):
                kept = [name for name in _finalizers(volume) if name not in skipped]
                steps += patch([key], {"metadata": {"finalizers": kept}}, "--type=merge")
        return ["let the PV be deleted, which keeps its storage:", *steps] if steps else []

    def _other_holders(self) -> list[str]:
        """List the unselected objects that block the deletion of a namespace or a CRD.

        The steps do not release them, because the recovery would not recreate them.
        """
        inside: dict[ObjectKey, Object] = {}
        for key, contents in self.contents.items():
            if key.resource in (NAMESPACES, CRDS):
                inside |= contents
        unselected = sorted(inside.keys() - self.held.keys())
        return [kubectl_name(key) for key in unselected if cleanup_finalizers(inside[key])]


def volumes_of(values: ObjectsByKey) -> list[ObjectKey]:
    """Return the PVs among the objects, and the PVs of the PVCs among them."""
    volumes = {key for key in values if key.resource == VOLUMES}
    for key, value in values.items():
        if key.resource != PVCS:
            continue
        if name := (value.get("spec") or {}).get("volumeName"):
            volumes.add(ObjectKey(VOLUMES, "", name))
    return sorted(volumes)


def explain_deletions(items: Sequence[RecoveryItem], deletions: Deletions) -> tuple[RecoveryItem, ...]:
    """Return the items with a conflict for each terminating object, and for each new PVC of a terminating PV."""
    by_key = {item.key: item for item in items}
    for item in items:
        if any(volume in deletions.held for volume in volumes_of({item.key: item.value})):
            by_key[item.key] = RecoveryItem(item.key, RecoveryAction.CONFLICT, "its PV must be recovered first")
    for key in deletions.held:
        by_key[key] = RecoveryItem(key, RecoveryAction.CONFLICT, deletions.describe(key))
    return tuple(by_key.values())


def describe_danger(endangered: Sequence[ObjectKey]) -> str:
    names = join_names([kubectl_name(key) for key in endangered])
    return f"a recovered controller may finish the deletion of {names}, and destroy the data that it manages"


def danger_error(endangered: Sequence[ObjectKey], deletions: Deletions, options: Mapping[str, Change]) -> RefusedError:
    """Refuse the whole recovery: an operator's webhook without its pods would reject the steps that keep the data.

    ``options`` select the same snapshot and moment.
    """
    advice = "follow the steps above"
    next_step = None
    unselected = [key for key in endangered if key not in deletions.held]
    if unselected:
        advice = "first recover the objects that are being deleted"
        namespace = unselected[0].namespace
        names = [f"{kubectl_resource(key)}/{key.name}" for key in unselected if key.namespace == namespace]
        next_step = suggest_variant("recover", *names, **options).with_options(
            namespace=namespace, selector=None, undo=None, keep_immutable=None, dry_run=True
        )
    message = (
        f"nothing was written: {describe_danger(endangered)}. To keep the data, {advice}; "
        f"to let the deletion finish, add --override {FINISH_DELETION_OVERRIDE}"
    )
    return RefusedError(message, next_step)


def unlisted_error(resources: Sequence[str]) -> RefusedError:
    return RefusedError(
        f"nothing was written: {join_names(resources)} cannot be listed. If such an object is being deleted, "
        f"a recovered controller may destroy its data; to accept that, add --override {FINISH_DELETION_OVERRIDE}"
    )

"""Checks that refuse to recover objects from an unsuitable snapshot."""

from collections.abc import Collection

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.owners import live_uid
from orchestrator.core.objects.recovery import NAMESPACES, ObjectsByKey, RecoveryAction, RecoveryPlan
from orchestrator.core.objects.resource_names import kubectl_name
from orchestrator.core.text import MAX_LISTED, join_names, with_advice
from orchestrator.errors import RefusedError, UnreachableError, suggest_command
from orchestrator.kubernetes.registry import ObjectKey

OTHER_CLUSTER_OVERRIDE, BEING_DELETED_OVERRIDE = "other-cluster", "being-deleted"
"""The names that `--override` accepts for the two checks in this module."""


def check_same_cluster(snapshot_uid: str, live: ApiResponse, overrides: Collection[str]) -> str:
    """Check that the snapshot was taken from the live cluster, by comparing the UIDs of the kube-system namespace.

    ``live`` is the API server's response to a GET for that namespace. Return an empty string if the UIDs match. Return
    a warning if they cannot be compared, or if they differ and the check is overridden.

    Raises RefusedError if the UIDs differ and the check is not overridden. Raises UnreachableError if the API server is
    unavailable or rejects the credentials.
    """
    if live.status in (0, 401) or live.status >= 500:
        raise UnreachableError(f"cannot use the API server: {live.message}")
    uid = live_uid(live)
    if not snapshot_uid:
        return "not checked: the snapshot has no readable namespace kube-system"
    if not uid:
        return f"not checked: cannot read the namespace kube-system: {live.message}"
    if uid == snapshot_uid:
        return ""
    difference = f"kube-system has UID {uid} here and {snapshot_uid} in the snapshot"
    if OTHER_CLUSTER_OVERRIDE in overrides:
        return f"another cluster: {difference}"
    advice = f"use a snapshot of this cluster; to migrate objects, add --override {OTHER_CLUSTER_OVERRIDE}"
    raise RefusedError(with_advice(f"the snapshot is from another cluster: {difference}", advice))


def check_not_being_deleted(values: ObjectsByKey, overrides: Collection[str]) -> None:
    """Check that none of the objects was being deleted when the snapshot was taken.

    Raises RefusedError if one was, unless the check is overridden.
    """
    deletion_times = {}
    for key, value in values.items():
        if deleted_at := value["metadata"].get("deletionTimestamp"):
            deletion_times[key] = str(deleted_at)
    if not deletion_times or BEING_DELETED_OVERRIDE in overrides:
        return
    names = join_names([kubectl_name(key) for key in deletion_times], MAX_LISTED)
    advice = (
        f"use an earlier backup, from before {min(deletion_times.values())}; to recover only what is left "
        f"in this one, add --override {BEING_DELETED_OVERRIDE}"
    )
    raise RefusedError(
        with_advice(f"the snapshot was taken during the deletion of {names}, so it may be incomplete", advice)
    )


class DeletedAgainError(RefusedError):
    """The values that were read are outdated."""


def refuse_deleted_again(plan: RecoveryPlan, recreated: Collection[ObjectKey]) -> None:
    """Raise RefusedError if an object would get its value from before an earlier accident."""
    created = [item.key for item in plan.items if item.action is RecoveryAction.CREATE]
    if again := [kubectl_name(key) for key in created if key in recreated and key.resource != NAMESPACES]:
        raise DeletedAgainError(
            f"{join_names(again)} came back after that deletion, and was deleted again, perhaps with newer values: "
            "recover it by its name, or choose a moment with --at",
            suggest_command("changes", deleted=True),
        )

"""Why a snapshot must not be recovered into a cluster."""

from __future__ import annotations

from collections.abc import Collection

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.names import kubectl_name
from orchestrator.core.objects.owners import live_uid
from orchestrator.core.objects.recovery import Values
from orchestrator.core.text import truncate_list, with_advice
from orchestrator.errors import RefusedError, UnreachableError

OTHER_CLUSTER, BEING_DELETED = "other-cluster", "being-deleted"
"""Names for `--override`."""


def check_cluster(snapshot_uid: str, live: ApiResponse, overrides: Collection[str]) -> str:
    """Compare the UIDs of the namespace kube-system. Return why this may be another cluster; empty if it is not.

    Raises RefusedError if it is another one, UnreachableError if the API server does not serve.
    """
    if live.status in (0, 401) or live.status >= 500:
        raise UnreachableError(f"the API server does not serve: {live.message}")
    uid = live_uid(live)
    if not snapshot_uid:
        return "not checked: the snapshot has no readable namespace kube-system"
    if not uid:
        return f"not checked: cannot read the namespace kube-system: {live.message}"
    if uid == snapshot_uid:
        return ""
    difference = f"kube-system has UID {uid} here and {snapshot_uid} in the snapshot"
    if OTHER_CLUSTER in overrides:
        return f"another cluster: {difference}"
    advice = f"use a snapshot of this cluster; to migrate objects, add --override {OTHER_CLUSTER}"
    raise RefusedError(with_advice(f"the snapshot is of another cluster: {difference}", advice))


def refuse_deletion(values: Values, overrides: Collection[str]) -> None:
    """Raises RefusedError if one of these objects was being deleted when the snapshot was taken."""
    times = {key: str(at) for key, it in values.items() if (at := it["metadata"].get("deletionTimestamp"))}
    if not times or BEING_DELETED in overrides:
        return
    names = ", ".join(truncate_list([kubectl_name(key) for key in times]))
    advice = (
        f"use an earlier backup, from before {min(times.values())}; to recover only what is left in this one, add "
        f"--override {BEING_DELETED}"
    )
    raise RefusedError(
        with_advice(f"the snapshot was taken during the deletion of {names}, so objects may be missing in it", advice)
    )

"""What an operator should know about an object that a recovery creates."""

from collections.abc import Iterable, Mapping
from typing import Any

from orchestrator.core.objects.owners import owner_references
from orchestrator.core.objects.recovery import ObjectsByKey
from orchestrator.core.text import join_names, printable

Object = Mapping[str, Any]
_REVISION = "deployment.kubernetes.io/revision"


def old_tokens(account: str, pods: Iterable[Object]) -> str | None:
    """Name the pods whose tokens have the UID of the deleted ServiceAccount."""
    users = [pod["metadata"]["name"] for pod in pods if pod["spec"].get("serviceAccountName") == account]
    return f"the tokens of {join_names(users)} are rejected until these pods restart" if users else None


def stuck_rollout(deployment: Object, replica_sets: ObjectsByKey) -> str | None:
    def revision(value: Object) -> object:
        return (value["metadata"].get("annotations") or {}).get(_REVISION)

    serving = []
    for key, value in replica_sets.items():
        is_own = any(owner["uid"] == deployment["metadata"].get("uid") for owner in owner_references(value))
        if is_own and revision(value) != revision(deployment) and (value.get("status") or {}).get("replicas"):
            serving.append(key.name)
    if not serving:
        return None
    return f"its rollout was unfinished, and only the newest template returns: {join_names(serving)} still had pods"


def volume_snapshots(volume: Object, contents: Iterable[Object]) -> str | None:
    handle = ((volume.get("spec") or {}).get("csi") or {}).get("volumeHandle")
    own = (one for one in contents if handle and one["spec"].get("source", {}).get("volumeHandle") == handle)
    names = [printable(one["metadata"]["name"]) for one in own if one["spec"].get("deletionPolicy") == "Retain"]
    return f"the VolumeSnapshotContent {join_names(names)} has a copy of its data" if names else None

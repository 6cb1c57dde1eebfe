"""Leave out of `snapshot get --for-apply` what is unsafe to apply. A pipe into `kubectl` ignores the exit code."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from orchestrator.app.objects.reading import SnapshotObject
from orchestrator.core.objects.export_gaps import absent_claims, lost_references
from orchestrator.core.objects.resource_names import kubectl_name
from orchestrator.core.text import join_names
from orchestrator.kubernetes.registry import ObjectKey
from orchestrator.kubernetes.store import ObjectStore


@dataclass(frozen=True, slots=True)
class Gaps:
    """The objects to leave out, and the lines of the error."""

    held_back: frozenset[ObjectKey] = frozenset()
    problems: tuple[str, ...] = ()


def find_gaps(
    objects: Sequence[SnapshotObject], store: ObjectStore, damage: str | None, warn: Callable[[str], None]
) -> Gaps:
    """Hold back a StatefulSet whose PVC cannot be read, or may have been on a damaged page.

    A PVC that the operator has not selected may well exist in the cluster, so that is only a warning.
    """
    values = {entry.key: entry.value for entry in objects if not entry.fault}
    unreadable = {entry.key for entry in objects if entry.fault}
    absent = absent_claims(values, values)
    if not (absent or damage):
        return Gaps()
    stored = store.object_keys()
    problems = []
    if damage:
        problems.append(f"the file is damaged, so objects may be missing, outdated or altered: {damage}")
    held_back = set()
    for key, claims in absent.items():
        may_be_lost = unreadable | (set(claims) - stored) if damage else unreadable
        lost = [claim.name for claim in claims if claim in may_be_lost]
        unselected = [claim.name for claim in claims if claim in stored]
        if lost:
            held_back.add(key)
            reason = f"without the PVC {join_names(lost)}, it would start on an empty volume"
            problems.append(f"{kubectl_name(key)} was left out: {reason}")
        elif unselected:
            warn(f"{kubectl_name(key)} will start on an empty volume, unless the PVC {join_names(unselected)} exists")
    if damage:
        problems += [f"{kubectl_name(key)} is referenced, but missing" for key in lost_references(values, stored)]
    return Gaps(frozenset(held_back), tuple(problems))

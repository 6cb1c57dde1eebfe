"""Decide when a snapshot that `recover` has kept is no longer needed.

The file has every Secret, so it must not stay for good. But etcd compacts its history within minutes, and the file
is then the only copy of the deleted objects. It is needed until each of them is back, by one command or by many.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from orchestrator.core.objects.owners import live_uid, owner_references
from orchestrator.core.objects.recovery import (
    NAMESPACES,
    WRITE_ACTIONS,
    ObjectsByKey,
    RecoveryAction,
    RecoveryItem,
    RecoveryOutcome,
    RecoveryPlan,
)
from orchestrator.core.objects.skip_rules import objects_to_skip
from orchestrator.kubernetes.registry import ObjectKey


@dataclass(frozen=True, slots=True)
class Unrecovered:
    """What a kept snapshot is still needed for.

    Attributes:
        objects: The objects that are not back.
        recovered: The objects that have been back, so that a later difference is an ordinary change.
        commands: The selections of the commands whose manual steps end by repeating them with this file.
    """

    objects: frozenset[ObjectKey] = frozenset()
    recovered: frozenset[ObjectKey] = frozenset()
    commands: frozenset[str] = frozenset()

    def after(
        self, plan: RecoveryPlan, outcome: RecoveryOutcome | None, command: str, *, has_steps: bool
    ) -> Unrecovered:
        """Return what is left after a command. ``outcome`` is None if it has not written anything."""
        missing = set(plan.missing_dependencies)
        back = set()
        for item in plan.items:
            if item.action is RecoveryAction.DIFFERS:
                # Something else may have recreated the object with other content, such as a new password.
                is_other_object = live_uid(plan.responses[item.key]) != item.snapshot_uid
                if is_other_object and item.key not in self.recovered:
                    missing.add(item.key)
            elif _is_back(item, outcome):
                back.add(item.key)
            else:
                missing.add(item.key)
        commands = self.commands | {command} if has_steps else self.commands - {command}
        return Unrecovered((self.objects - back) | missing, (self.recovered - missing) | back, commands)


def _is_back(item: RecoveryItem, outcome: RecoveryOutcome | None) -> bool:
    if item.is_blocked or item.is_waiting:
        return False
    if item.action in WRITE_ACTIONS:
        return outcome is not None and item.key not in outcome.failed
    return True


def related_deletions(deleted: Collection[ObjectKey], namespaces: Collection[str] | None) -> set[ObjectKey]:
    """Return the deleted objects that may belong to the accident in these namespaces, which are None if unknown.

    Elsewhere, a cluster deletes objects all the time, such as Calico's record of each pod's address. But one command
    often deletes several namespaces.
    """
    if namespaces is None:
        return set(deleted)
    deleted_namespaces = {key for key in deleted if key.resource == NAMESPACES}
    names = {key.name for key in deleted_namespaces}.union(filter(None, namespaces))
    return deleted_namespaces | {key for key in deleted if key.namespace in names}


def worth_recovering(values: ObjectsByKey) -> set[ObjectKey]:
    """Leave out what the cluster recreates, and what has an owner, which either exists or is counted itself."""
    skipped = objects_to_skip(values)
    return {key for key, value in values.items() if key not in skipped and not owner_references(value)}

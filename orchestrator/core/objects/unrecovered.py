"""Decide when a snapshot that `recover` has kept is no longer needed.

The file has every Secret, so it must not stay for good. But etcd compacts its history within minutes, and the file
is then the only copy of the deleted objects. It is needed until each of them is back, by one command or by many.
"""

from collections.abc import Collection
from dataclasses import dataclass

from orchestrator.core.objects.authors import is_peoples_tool, managers_of
from orchestrator.core.objects.owners import owner_references
from orchestrator.core.objects.recovery import (
    NAMESPACES,
    PVCS,
    WRITE_ACTIONS,
    ObjectsByKey,
    RecoveryAction,
    RecoveryItem,
    RecoveryOutcome,
    RecoveryPlan,
)
from orchestrator.core.objects.skip_rules import objects_to_skip
from orchestrator.kubernetes.registry import ObjectKey

_DATA_RESOURCES = ("secrets", "configmaps", PVCS)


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
                # The accident may have edited it, or a controller recreated it with a new password. Either way,
                # `--replace` needs the file.
                if item.key not in self.recovered:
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


def worth_recovering(deleted: ObjectsByKey, namespaces: Collection[str] | None) -> set[ObjectKey]:
    """Return the deleted objects that someone may want back. The recovery's namespaces are None if they are unknown.

    A cluster deletes objects all the time, such as Calico's record of each pod's address. If those counted, the file
    would stay for good.

        the object                                            counts
        is one that `recover` skips                           no
        was written by a person's tool                        yes
        is in neither those namespaces nor a deleted one      no
        has an owner                                          if it holds data, which its owner may not have
        any other                                             yes
    """
    deleted_namespaces = {key.name for key in deleted if key.resource == NAMESPACES}
    hit_namespaces = deleted_namespaces.union(filter(None, namespaces or ()))
    skipped = objects_to_skip(deleted)
    wanted = set()
    for key, value in deleted.items():
        if key in skipped:
            continue
        is_near = namespaces is None or key.namespace in hit_namespaces or key.resource == NAMESPACES
        is_replaceable = bool(owner_references(value)) and key.resource not in _DATA_RESOURCES
        if any(map(is_peoples_tool, managers_of(value))) or (is_near and not is_replaceable):
            wanted.add(key)
    return wanted

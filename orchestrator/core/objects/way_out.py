"""The steps that remove what blocks a recovery. They stop pods or skip safeguards, so the operator runs them."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.objects.resource_names import kubectl_resource
from orchestrator.errors import NextStep, suggest_external
from orchestrator.kubernetes.registry import ObjectKey

Instruction = NextStep | str
"""A command, or a sentence about the commands after it."""


@dataclass(slots=True)
class WayOut:
    """What to do before the recovery is repeated, and after it.

    Attributes:
        removed: The objects that ``before`` removes from the cluster. Each must be recovered afterwards.
    """

    before: list[Instruction] = field(default_factory=list)
    removed: list[ObjectKey] = field(default_factory=list)
    after: list[Instruction] = field(default_factory=list)

    def extend(self, other: WayOut) -> None:
        self.before += other.before
        self.removed += other.removed
        self.after += other.after


def targets_by_namespace(keys: Iterable[ObjectKey]) -> dict[str, list[str]]:
    """Return the objects as `RESOURCE/NAME` arguments."""
    targets = defaultdict(list)
    for key in keys:
        targets[key.namespace].append(f"{kubectl_resource(key)}/{key.name}")
    return targets


def kubectl(verb: str, keys: Iterable[ObjectKey], *options: str) -> list[NextStep]:
    """Return a command for each namespace. The report adds the options that lead to the cluster."""
    commands = []
    for namespace, targets in targets_by_namespace(keys).items():
        scope = ("-n", namespace) if namespace else ()
        commands.append(suggest_external("kubectl", verb, *scope, *targets, *options))
    return commands


def patch(keys: Iterable[ObjectKey], change: Mapping[str, Any], *options: str) -> list[NextStep]:
    return kubectl("patch", keys, *options, "-p", json.dumps(change, separators=(",", ":")))


def retain(volumes: Iterable[ObjectKey]) -> list[NextStep]:
    return patch(volumes, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})

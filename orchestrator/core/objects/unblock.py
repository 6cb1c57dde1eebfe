"""The steps that remove what blocks a recovery. They stop pods or skip safeguards, so the operator runs them."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.inventory.kubectl import KubectlCommand, patch_text
from orchestrator.core.objects.recovery import CRDS, PVCS, VOLUMES, RecoveryItem, RecoveryPlan
from orchestrator.core.objects.resource_names import kubectl_resource
from orchestrator.errors import Change, NextStep, suggest_command, suggest_retry, suggest_variant
from orchestrator.kubernetes.registry import ObjectKey

_SHORT_NAMES = {CRDS: "crd", PVCS: "pvc", VOLUMES: "pv"}


@dataclass(frozen=True, slots=True)
class KubectlCall:
    """The arguments of a step, and the file that it writes or reads. The report adds the way to the cluster."""

    words: tuple[str, ...]
    output_file: str | None = None
    input_file: str | None = None

    def line(self, command: KubectlCommand) -> str:
        if self.output_file:
            return command.line_writing(self.output_file, *self.words)
        if self.input_file:
            return command.line_reading(self.input_file, *self.words)
        return command.line(*self.words)


Instruction = NextStep | KubectlCall | str
"""A command, or a sentence about the commands after it."""


@dataclass(slots=True)
class UnblockSteps:
    """What to do before the recovery is repeated, and after it.

    Attributes:
        removed: The objects that ``before`` removes from the cluster. Each must be recovered afterwards.
    """

    before: list[Instruction] = field(default_factory=list)
    removed: list[ObjectKey] = field(default_factory=list)
    after: list[Instruction] = field(default_factory=list)

    def extend(self, other: UnblockSteps) -> None:
        self.before += other.before
        self.removed += other.removed
        self.after += other.after


def _targets_by_namespace(keys: Iterable[ObjectKey]) -> dict[str, list[str]]:
    """Return the objects as `RESOURCE/NAME` arguments."""
    targets = defaultdict(list)
    for key in keys:
        resource = _SHORT_NAMES.get(key.resource, kubectl_resource(key))
        targets[key.namespace].append(f"{resource}/{key.name}")
    return targets


def kubectl(verb: str, keys: Iterable[ObjectKey], *options: str) -> list[KubectlCall]:
    """Return a command for each namespace."""
    commands = []
    for namespace, targets in _targets_by_namespace(keys).items():
        scope = ("-n", namespace) if namespace else ()
        commands.append(KubectlCall((verb, *scope, *targets, *options)))
    return commands


def patch(keys: Iterable[ObjectKey], change: Mapping[str, Any], *options: str) -> list[KubectlCall]:
    return kubectl("patch", keys, *options, "-p", patch_text(change))


def recover_only(keys: Iterable[ObjectKey], options: Mapping[str, Change], *, is_undo: bool) -> list[NextStep]:
    """Narrow the operator's command to objects that the steps have removed. ``options`` select the same snapshot."""
    commands = []
    for namespace, targets in _targets_by_namespace(keys).items():
        if is_undo:
            # Without --replace, an undo does not create an object that its action has only changed.
            undo = suggest_variant("recover", *targets, namespace=namespace, selector=None, replace=True)
            commands.append(undo.with_options(confirm=options.get("confirm"), snapshot=options.get("snapshot")))
        else:
            commands.append(suggest_command("recover", *targets, namespace=namespace, **options))
    return commands


def repeat_step(plan: RecoveryPlan, options: Mapping[str, Change]) -> NextStep:
    """Return the typed command, with the same snapshot and moment. An undo has its own moment."""
    return suggest_retry(dry_run=False).with_options(
        **({"snapshot": options.get("snapshot")} if plan.is_undo else options)
    )


def retain(volumes: Iterable[ObjectKey]) -> list[KubectlCall]:
    return patch(volumes, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})


def make_room(items: Iterable[RecoveryItem]) -> UnblockSteps:
    """Delete the live objects whose immutable fields block the recovery."""
    keys_by_advice = defaultdict(list)
    for item in items:
        if item.deletion_advice:
            keys_by_advice[item.deletion_advice].append(item.key)
    way = UnblockSteps()
    for advice, keys in keys_by_advice.items():
        way.extend(UnblockSteps([advice, *kubectl("delete", keys)], removed=keys))
    return way

"""The plan and the result of a recovery, which copies objects from a snapshot into a running cluster.

The output, text or JSON, lists objects and fields. Only an undo shows values, and never those of a Secret.
"""

from collections.abc import Iterator, Mapping, Sequence
from copy import replace
from dataclasses import dataclass, field
from itertools import groupby
from typing import Literal, override

from orchestrator.core.inventory.kubectl import WITHOUT_MASTER, KubectlCommand
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.core.objects.deletions import FINISH_DELETION_OVERRIDE, Deletions, describe_danger
from orchestrator.core.objects.displaced_pvcs import PvcSteps
from orchestrator.core.objects.recovery import NAMESPACES, RecoveryAction, RecoveryItem, RecoveryOutcome, RecoveryPlan
from orchestrator.core.objects.resource_names import kubectl_name, kubectl_resource
from orchestrator.core.objects.unblock import Instruction, KubectlCall, repeat_step
from orchestrator.core.report.objects.undo import (
    FurtherUndo,
    KeptObject,
    LeftWrites,
    NeighbourEntry,
    RevertedField,
    UndoReport,
    field_lines,
    reverted_fields,
)
from orchestrator.core.report.output import Lines, Suggesting, Summary, with_placeholder_note
from orchestrator.core.text import MAX_LISTED, ShellLine, join_names, pluralize, truncate_list
from orchestrator.errors import Change, NextStep, OrchestratorError, Render, suggest_command
from orchestrator.frozen import Document, Frozen
from orchestrator.kubernetes.registry import ObjectKey

NAME_A_SOURCE = "specify a backup with --snapshot, or the cluster with -i"


class RecoveredObject(Frozen):
    """An object, and what the recovery does with it.

    Attributes:
        fate: The action that is taken for the object.
        why: The reason for that action, or a remark on its result.
        refused: Why the API server rejected the object in a dry run.
        failed: Why the API server rejected the real write.
        unknown_fields: The fields that are dropped when the object is written, because this program does not know them.
        changed_fields: The fields whose written value differs from the value in the snapshot.
        fields: For `--undo`, the fields that are not at their earlier value.
    """

    resource: str
    namespace: str
    name: str
    fate: RecoveryAction
    why: str
    refused: str
    failed: str
    unknown_fields: tuple[str, ...]
    changed_fields: tuple[str, ...]
    fields: tuple[RevertedField, ...] = ()


class MissingObject(Frozen):
    """An object that is in the snapshot but not in the cluster.

    ``needed_by`` names an object that is selected for recovery and depends on the missing object.
    """

    resource: str
    name: str
    needed_by: str
    namespace: str = ""


class ManualStep(Frozen):
    """A shell command for the operator, or a sentence that says what to do."""

    text: str
    is_command: bool


class RecoveryDocument(Document):
    """The plan or the result of recovering objects.

    Attributes:
        snapshot: The snapshot from which the objects are read.
        cluster: The cluster into which the objects are written.
        written: The number of objects that were written, or null for a plan.
        cluster_check: A warning if the snapshot may come from another cluster. Otherwise it is empty.
        delete_commands: For `--undo`, the commands that delete the objects that the action created.
        kept: The created objects that those commands leave out.
        left_writes: The writes in the range of `--undo` that are not reverted.
        neighbours: The adjacent actions on the same objects or Helm release.
        further_undos: The undos of what may be the rest of the same command, and of fields that a CRD has pruned.
        unclassified: The objects whose undone writes may have been a controller's.
        bound_claims: The PersistentVolumeClaims that were seen Bound after the writes, as `NAMESPACE/NAME`.
        claim_commands: The commands that, in this order, bind recreated PVCs to their old PVs.
        claim_preconditions: What must be done before those commands.
        steps: The manual steps for an unfinished deletion, a webhook that is down or a Service's new address, in order.
        endangered: The objects whose deletion a recovered controller may finish, which needs an override.
        kept_snapshot: The file in which the deleted objects are saved, as long as some are not recovered.
    """

    kind: Literal["recovery"] = "recovery"
    snapshot: str
    replay: ReplayFacts | None = None
    cluster: str
    written: int | None
    objects: tuple[RecoveredObject, ...]
    cluster_check: str
    missing: tuple[MissingObject, ...]
    delete_commands: tuple[str, ...] = ()
    kept: tuple[KeptObject, ...] = ()
    left_writes: tuple[LeftWrites, ...] = ()
    neighbours: tuple[NeighbourEntry, ...] = ()
    further_undos: tuple[FurtherUndo, ...] = ()
    unclassified: tuple[str, ...] = ()
    bound_claims: tuple[str, ...] = ()
    endangered: tuple[str, ...] = ()
    claim_commands: tuple[str, ...] = ()
    claim_preconditions: tuple[str, ...] = ()
    steps: tuple[ManualStep, ...] = ()
    kept_snapshot: str = ""


_ACTION_LINES = {
    RecoveryAction.CREATE: ("create", "{}, in this order"),
    RecoveryAction.RECONNECT: ("reconnect", "{} in the cluster, to the recovered PVCs or owners"),
    RecoveryAction.REPLACE: ("replace", "{}, different in the cluster and maybe newer"),
    RecoveryAction.DIFFERS: ("not replaced", "{}, different in the cluster and maybe newer (see --replace)"),
    RecoveryAction.SAME: ("unchanged", "{}"),
    RecoveryAction.CONFLICT: ("conflict", "{}, not recovered"),
    RecoveryAction.UNREADABLE: ("unreadable", "{}, not recovered"),
    RecoveryAction.FINISHED: ("skipped", "{}, already finished and would run again"),
    RecoveryAction.EXCLUDED: ("skipped", "{}, of kinds that are recovered only if you specify them"),
    RecoveryAction.RECREATED_BY_CONTROLLER: ("skipped", "{}, which the cluster will recreate"),
}


def recovery_lines(snapshot: str, cluster: str, recovery: RecoveryPlan) -> Iterator[tuple[str, str]]:
    """Yield labelled lines that say what the recovery will do with each object."""
    yield "from", snapshot
    yield "into", cluster
    if recovery.cluster_check:
        yield "", recovery.cluster_check
    for action, (label, template) in _ACTION_LINES.items():
        items = [item for item in recovery.items if item.action is action]
        if items:
            if action is RecoveryAction.REPLACE and recovery.is_undo:
                yield "revert", pluralize(len(items), "object")
            else:
                yield label, template.format(pluralize(len(items), "object"))
            yield from (("", line) for line in _item_lines(items))
    yield from _changed_field_lines([item for item in recovery.items if item.action is RecoveryAction.CREATE])
    if recovery.missing_dependencies:
        yield (
            "missing",
            f"{pluralize(len(recovery.missing_dependencies), 'object')}, not recovered by this command",
        )
        needed = {key: f"for {kubectl_name(dependent)}" for key, dependent in recovery.missing_dependencies.items()}
        yield from (("", line) for line in _reason_lines(needed))
    yield from _unknown_field_lines(recovery.unknown_fields)
    if recovery.rejections:
        yield "rejected", f"the API server would reject {pluralize(len(recovery.rejections), 'object')}"
        yield from (("", line) for line in _reason_lines(recovery.rejections))


def _changed_field_lines(created: Sequence[RecoveryItem]) -> Iterator[tuple[str, str]]:
    """Yield lines that say how the created objects will differ from their originals, by resource."""
    if created:
        yield "changes", "created objects will get a new UID, creation time and status"
    for resource, group in groupby(created, key=lambda item: kubectl_resource(item.key)):
        paths = sorted({*item.changed_fields for item in group})
        if paths:
            yield "", f"{resource}: {', '.join(paths)}"


def further_recoveries(recovery: RecoveryPlan) -> Iterator[tuple[str, NextStep]]:
    """Yield suggestions for what else to recover, each as a description and a command."""
    if recovery.missing_dependencies:
        blocked = {item.key for item in recovery.items if item.action is RecoveryAction.CONFLICT}
        held = [key for key in recovery.missing_dependencies.values() if key in blocked]
        keys = dict.fromkeys((*recovery.missing_dependencies, *held))
        namespaces = sorted({key.namespace for key in keys} - {""}) or [""]
        for namespace in namespaces:  # One command would select every name in every namespace.
            targets = (f"{key.resource}/{key.name}" for key in keys if key.namespace in ("", namespace))
            subject = f"the missing dependencies in {namespace}" if namespaces[1:] else "the missing dependencies"
            yield subject, suggest_command("recover", *targets, namespace=namespace)
    for resource in recovery.unselected_resources:
        yield f"the objects of {resource}", suggest_command("recover", resource)
    if not recovery.is_undo and {item.key.resource for item in recovery.items} == {NAMESPACES}:
        names = [item.key.name for item in recovery.items]
        yield "the objects in the namespace", suggest_command("recover", namespace=names)


def _unknown_field_lines(unknown: Mapping[ObjectKey, tuple[str, ...]]) -> Iterator[tuple[str, str]]:
    if unknown:
        yield "incomplete", f"{pluralize(len(unknown), 'object')}, without fields that this program does not know"
        fields = {key: ", ".join(paths) for key, paths in unknown.items()}
        yield from (("", line) for line in _reason_lines(fields))


def _item_lines(items: Sequence[RecoveryItem]) -> Iterator[str]:
    """Yield the objects resource by resource, and last those whose fields are reverted."""
    whole: list[RecoveryItem] = []
    for _, alike in groupby(items, key=lambda item: item.key.resource):
        unreverted = [item for item in alike if not item.reversal]
        whole += sorted(unreverted, key=lambda item: bool(item.reason))
    for has_reason, group in groupby(whole, key=lambda item: bool(item.reason)):
        if has_reason:
            yield from _reason_lines({item.key: item.reason for item in group})
        else:
            yield from _names_by_resource([item.key for item in group if item.action is not RecoveryAction.SAME])
    for item in items:
        if item.reversal:
            yield from field_lines(item)


def _names_by_resource(keys: Sequence[ObjectKey]) -> Iterator[str]:
    for resource, group in groupby(keys, key=kubectl_resource):
        yield f"{resource} {join_names([key.full_name for key in group], MAX_LISTED)}"


def _reason_lines(reasons: Mapping[ObjectKey, str]) -> Iterator[str]:
    """Yield each reason once, after its objects. Each resource is truncated separately, so that all appear."""
    keys_by_reason: dict[str, list[ObjectKey]] = {}
    for key, reason in reasons.items():
        keys_by_reason.setdefault(reason, []).append(key)
    lines_by_resource: dict[str, list[str]] = {}
    for reason, keys in keys_by_reason.items():
        line = f"{', '.join(_names_by_resource(keys))}: {reason}"
        lines_by_resource.setdefault(keys[0].resource, []).append(line)
    for lines in lines_by_resource.values():
        yield from truncate_list(lines)


def describe_kept(path: str) -> str:
    return f"{path} has the deleted objects, which etcd will discard, and every Secret; it stays until they are back"


@dataclass(frozen=True, slots=True)
class SnapshotCleanup:
    """What a successful recovery has done with the snapshot that an earlier one had kept."""

    path: str
    is_deleted: bool
    unrecovered: Sequence[ObjectKey] = ()

    def lines(self) -> Iterator[tuple[str, str]]:
        if self.is_deleted:
            yield "deleted", f"{self.path}, because all its objects are back"
            return
        yield "kept", f"{self.path}, which has every Secret; delete it if you need nothing more from it"
        yield from (("", f"not recovered: {line}") for line in _names_by_resource(self.unrecovered))


def recovery_result_lines(recovery: RecoveryPlan, outcome: RecoveryOutcome) -> Iterator[tuple[str, str]]:
    """Yield labelled lines that say how many objects were recovered, and which are incomplete, changed or failed."""
    failed = outcome.failed
    planned = {item.key for item in recovery.items_to_write}
    blocked = {item.key for item in recovery.items if item.is_blocked}
    done = planned - blocked - failed.keys()
    yield "recovered", f"{len(done):,} of {pluralize(len(planned | blocked), 'object')}"
    yield from _unknown_field_lines({key: paths for key, paths in recovery.unknown_fields.items() if key not in failed})
    yield from (("bound", line) for line in truncate_list([kubectl_name(key) for key in outcome.bound_claims]))
    yield from (("changed", line) for line in _reason_lines(outcome.remarks))
    foreseen = {key: "rejected, as in the plan" for key in failed if failed[key] == recovery.rejections.get(key)}
    yield from (("failed", line) for line in _reason_lines({**failed, **foreseen}))


def _with_undo(document: RecoveryDocument, report: UndoReport, render: Render) -> RecoveryDocument:
    return replace(
        document,
        delete_commands=report.delete_commands(),
        kept=report.kept(),
        left_writes=report.left_writes(),
        neighbours=report.neighbours(render),
        further_undos=tuple(report.further_undos(render)),
        unclassified=tuple(map(kubectl_name, report.undo.unclassified)),
    )


def recovery_json(
    snapshot: str, cluster: str, recovery: RecoveryPlan, outcome: RecoveryOutcome | None = None
) -> RecoveryDocument:
    """Build the document that lists every object with its action. ``outcome`` is None for a plan."""
    result = outcome or RecoveryOutcome({})
    rows = (
        RecoveredObject(
            resource=item.key.resource,
            namespace=item.key.namespace,
            name=item.key.name,
            fate=item.action,
            why=result.remarks.get(item.key, item.reason),
            refused=recovery.rejections.get(item.key, ""),
            failed=result.failed.get(item.key, ""),
            unknown_fields=recovery.unknown_fields.get(item.key, ()),
            changed_fields=item.changed_fields,
            fields=reverted_fields(item),
        )
        for item in recovery.items
    )
    written = None if outcome is None else len(recovery.items_to_write) - len(outcome.failed)
    return RecoveryDocument(
        snapshot=snapshot,
        cluster=cluster,
        written=written,
        objects=tuple(rows),
        cluster_check=recovery.cluster_check,
        bound_claims=tuple(key.full_name for key in result.bound_claims),
        missing=tuple(
            MissingObject(
                resource=key.resource, name=key.name, needed_by=kubectl_name(dependent), namespace=key.namespace
            )
            for key, dependent in recovery.missing_dependencies.items()
        ),
    )


@dataclass(frozen=True)
class RecoveryResult(Summary, Suggesting):
    """A recovery. ``outcome`` is None for a plan, and if there was nothing to write.

    Attributes:
        options: The options with which a follow-up `recover` finds the same snapshot and moment.
        has_source: Whether such a command can read the objects. Only an undo works from a copy of the WAL alone.
        steps: The manual steps that unblock the recovery, except those for displaced PVCs.
        is_preview: Whether this plan is shown for confirmation, so that a result follows it.
        endangered: The objects whose deletion a recovered controller may finish.
        unlisted: The custom resources that could not be searched for such objects.
        kept: The file in which the deleted objects were saved.
    """

    snapshot: str
    cluster: str
    plan: RecoveryPlan
    outcome: RecoveryOutcome | None = None
    replay: ReplayFacts | None = None
    options: Mapping[str, Change] = field(default_factory=dict)
    undo: UndoReport | None = None
    kubectl: KubectlCommand = WITHOUT_MASTER
    deletions: Deletions = field(default_factory=Deletions)
    steps: tuple[Instruction, ...] = ()
    pvc_steps: tuple[PvcSteps, ...] = ()
    error: OrchestratorError | None = None
    is_preview: bool = False
    endangered: tuple[ObjectKey, ...] = ()
    unlisted: tuple[str, ...] = ()
    has_source: bool = True
    kept: str = ""
    cleanup: SnapshotCleanup | None = None

    @property
    def suggests_more(self) -> bool:
        """Whether it prints another `recover` command, for more of the same accident."""
        if self.undo and self.undo.undo.other_parts:
            return True
        return bool(self.follow_ups() or self.steps or self.pvc_steps)

    def follow_ups(self) -> dict[str, NextStep]:
        """Return the commands that recover related objects, by a description of those objects."""
        if not self.has_source:
            return {}
        return {subject: step.with_options(**self.options) for subject, step in further_recoveries(self.plan)}

    def _hints(self) -> Iterator[tuple[str, str]]:
        follow_ups = self.follow_ups()
        for subject, _ in further_recoveries(self.plan):
            if subject in follow_ups:
                yield "then", f"recover {subject}:"
                yield "", ShellLine(self.render(follow_ups[subject]))
            else:
                yield "then", f"to recover {subject}, {NAME_A_SOURCE}"

    @override
    def lines(self) -> Lines:
        return with_placeholder_note(self._lines())

    def _lines(self) -> Lines:
        hints = list(self._hints())
        undo = self.undo.lines(self.cluster, self.render, is_plan=self.outcome is None) if self.undo else ()
        further = self.undo.further_lines(self.render) if self.undo and not self.is_preview else ()
        ending = (*further, *self._advice())
        if self.outcome is None:
            return (*recovery_lines(self.snapshot, self.cluster, self.plan), *undo, *hints, *ending)
        # If a dependency is missing, the error suggests the command.
        if self.plan.missing_dependencies and self.has_source:
            hints = []
        return (*recovery_result_lines(self.plan, self.outcome), *undo, *hints, *ending)

    def _advice(self) -> Iterator[tuple[str, str]]:
        if self.kept:
            yield "saved", describe_kept(self.kept)
            if self.error is None and not self.steps:
                yield "", ShellLine(self.render(repeat_step(self.plan, self.options)))
        if self.cleanup:
            yield from self.cleanup.lines()
        yield from self._pvc_lines()
        if self.endangered and self.outcome is None and self.error is None:
            yield (
                "warning",
                f"{describe_danger(self.endangered)}; to accept that, add --override {FINISH_DELETION_OVERRIDE}",
            )
        if self.steps:
            yield "manual steps", "follow these steps in order, and stop if one fails"
            yield from (("", self._text(step)) for step in self.steps)

    def _text(self, step: Instruction) -> str:
        if isinstance(step, str):
            return step
        if isinstance(step, KubectlCall):
            return ShellLine(step.line(self.kubectl))
        return ShellLine(self.render(step))

    def _pvc_lines(self) -> Iterator[tuple[str, str]]:
        for steps in self.pvc_steps:
            yield "volume data", f"to recover it, run these on {self.cluster} in order, and stop if one fails:"
            yield from (("first", text) for text in steps.preconditions)
            yield from (("", self._text(step)) for step in steps.commands)
            yield "", "newer data will stay on the new PVs, which will become Released"

    @override
    def document(self) -> RecoveryDocument:
        document = recovery_json(self.snapshot, self.cluster, self.plan, self.outcome)
        if self.undo:
            document = _with_undo(document, self.undo, self.render)
        kept_snapshot = self.kept
        if self.cleanup and not self.cleanup.is_deleted:
            kept_snapshot = self.cleanup.path
        steps = tuple(ManualStep(text=self._text(step), is_command=not isinstance(step, str)) for step in self.steps)
        commands = []
        preconditions: list[str] = []
        for pvc in self.pvc_steps:
            commands += [self._text(step) for step in pvc.commands]
            preconditions += pvc.preconditions
        return replace(
            document,
            replay=self.replay,
            kept_snapshot=kept_snapshot,
            endangered=tuple(map(kubectl_name, self.endangered)),
            claim_commands=tuple(commands),
            claim_preconditions=tuple(preconditions),
            steps=steps,
        )

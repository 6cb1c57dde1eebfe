"""Sentences about the Jobs and runs that a restore holds back, each with the command that it announces.

What someone has suspended or deleted since the snapshot may have caused the restore, so its sentence says that.
"""

import math
from collections.abc import Iterable

from orchestrator.core.inventory.kubectl import KubectlCommand, patch_text
from orchestrator.core.model.applications import ProtectiveWrite, SuspensionCause, WriteKind
from orchestrator.core.model.job_work import ANY_SECRET, RunOutcome, UnrepeatedRun, Withdrawal
from orchestrator.core.report.output import Lines
from orchestrator.core.text import MAX_LISTED, ShellLine, and_more, join_names, pluralize, printable
from orchestrator.core.times import to_unix_time

SUSPENSIONS = {
    SuspensionCause.FAILED: "it has failed since the snapshot",
    SuspensionCause.DELETED: "it was deleted after the snapshot, perhaps when it had finished",
    SuspensionCause.PROGRESSED: "it has done a part of its work since the snapshot",
    SuspensionCause.VOLUMES_REVERTED: "it has completed since the snapshot, but its volumes may be reverted",
    SuspensionCause.SECRETS_REVERTED: "it has completed since the snapshot, but may have written reverted Secrets",
    SuspensionCause.SUSPENDED: "someone has suspended it since the snapshot",
    SuspensionCause.UNKNOWN: "it may have finished since the snapshot",
}
"""The restore removes the evidence, and the operator needs it to choose between resuming and deleting the Job."""
_COMPLETED = (SuspensionCause.VOLUMES_REVERTED, SuspensionCause.SECRETS_REVERTED)
_ENDINGS = {
    RunOutcome.FAILED: ", which has failed",
    RunOutcome.INTERRUPTED: ", which the restore interrupts",
    RunOutcome.STARTED: ", whose result is unknown",
    RunOutcome.NOT_STARTED: ", which never had a pod",
}
_WITHDRAWALS = {
    Withdrawal.CRON_JOB_DELETED: "Someone has deleted its CronJob",
    Withdrawal.CRON_JOB_SUSPENDED: "Someone has suspended its CronJob",
    Withdrawal.JOB_DELETED: "Someone has deleted its Job",
    Withdrawal.JOB_SUSPENDED: "Someone has suspended its Job",
}
_SOON_S = 3600
_GENERATED_LABELS = dict.fromkeys(
    ("controller-uid", "job-name", "batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name")
)
_LONGEST_STEM = 50
"""A Job's name is a label's value, and the hostname of an indexed pod adds to it."""


def is_lasting_suspension(write: ProtectiveWrite) -> bool:
    """Return whether work stops until the operator acts. A CronJob's next run replaces a suspended one."""
    if write.kind is WriteKind.SUSPEND_JOB:
        return write.awaits_operator or write.cause in (None, SuspensionCause.SUSPENDED)
    return write.kind is WriteKind.SUSPEND_CRON_JOB


def skipped_run(write: ProtectiveWrite) -> UnrepeatedRun | None:
    """Return the run that a write keeps from repeating, if its work may be missing. A lasting suspension is none."""
    if is_lasting_suspension(write):
        return None
    if write.kind is WriteKind.SUSPEND_JOB:
        return write.run or UnrepeatedRun(outcome=RunOutcome.UNKNOWN)
    run = write.run
    if run is None and write.kind is WriteKind.SKIP_RUNS and not write.is_done:  # a plan before format 19
        return UnrepeatedRun(outcome=RunOutcome.UNKNOWN, cron_job=write.name, due_utc=write.argument)
    if run and run.outcome in (RunOutcome.SUCCEEDED, RunOutcome.WITHDRAWN):
        return run if run.reverted else None
    return run


def skipped_run_lines(
    label: str, writes: Iterable[ProtectiveWrite], kubectl: KubectlCommand, *, is_planned: bool = False
) -> Lines:
    """Name the runs with the longest wait for their next one, each with its command, and count the others."""
    runs = {write: run for write in writes if (run := skipped_run(write))}
    named = [write for write, run in runs.items() if not _is_soon_replaced(run)]
    named.sort(key=lambda write: _longest_wait_first(runs[write]))
    lines = []
    for write in named[:MAX_LISTED]:
        if is_planned and write.kind is WriteKind.SUSPEND_JOB:  # until the restore, a command would act on the live Job
            lines.append((label, f"{_describe_suspension(write, 'will wait')}. The result has its commands"))
            continue
        for sentence, command in job_releases(write, kubectl):
            lines += [(label, sentence), ("", ShellLine(command))]
    rest = []
    if others := named[MAX_LISTED:]:
        rest.append(f"{and_more(len(others))} whose work may be missing")
    if count := len(runs) - len(named):
        rest.append(f"{pluralize(count, 'uncertain run')}, with the next one due within an hour")
    if rest:
        rest.append("-v lists them" if is_planned else "the report has their commands")
        lines.append((label, "; ".join(rest)))
    return tuple((label, printable(text)) for label, text in lines)


def _is_soon_replaced(run: UnrepeatedRun) -> bool:
    """Return whether nothing is known to be wrong with a run, and its next one is near."""
    if run.withdrawal or run.reverted not in ((), ANY_SECRET.names):
        return False
    is_uncertain = run.outcome in (RunOutcome.STARTED, RunOutcome.UNKNOWN)
    return is_uncertain and run.wait_s is not None and run.wait_s <= _SOON_S


def _longest_wait_first(run: UnrepeatedRun) -> float:
    return -math.inf if run.wait_s is None else -run.wait_s


def job_releases(write: ProtectiveWrite, kubectl: KubectlCommand) -> tuple[tuple[str, str], ...]:
    """Return nothing if the write leaves nothing to do, or is not about a Job."""
    if write.kind is WriteKind.SUSPEND_JOB:
        return suspended_job_commands(write, kubectl)
    if write.kind is WriteKind.SUSPEND_CRON_JOB:
        sentence = f"CronJob {write.name} is still suspended, as it was before the restore:"
        return ((sentence, kubectl.line(*_on_object("get", "cronjob", write.name))),)
    if run := skipped_run(write):
        return ((_describe_run(write, run), _start_command(write.name, run, kubectl)),)
    return ()


def suspended_job_commands(write: ProtectiveWrite, kubectl: KubectlCommand) -> tuple[tuple[str, str], ...]:
    """Return the choices. A tired operator takes the first, so it must not repeat a payment."""
    delete = kubectl.line(*_on_object("delete", "job", write.name))
    resume = kubectl.line(*_on_object("patch", "job", write.name), "-p", patch_text({"spec": {"suspend": False}}))
    state = _describe_suspension(write, "is")
    run = write.run or UnrepeatedRun(outcome=RunOutcome.UNKNOWN)
    is_withdrawn = run.withdrawal is not None or run.outcome is RunOutcome.WITHDRAWN
    if write.cause is SuspensionCause.SUSPENDED and run.cron_job is None:
        return ((f"{state}:", kubectl.line(*_on_object("get", "job", write.name))),)
    if is_withdrawn and run.cron_job is None:
        return ((f"{state}. If it must still run, unset its `spec.suspend`. Otherwise, delete it:", delete),)
    if is_withdrawn or write.cause in _COMPLETED:
        return (
            (f"{state}. To keep it from running again, delete it:", delete),
            (f"Or resume Job {write.name}, which REPEATS its work:", resume),
        )
    return (
        (f"{state}. If it must still run, resume it, which repeats its work since the snapshot:", resume),
        (f"Or delete Job {write.name}, if its work is done:", delete),
    )


def _describe_suspension(write: ProtectiveWrite, verb: str) -> str:
    state = f"Job {write.name} {verb} suspended"
    if write.cause:
        state += f", because {SUSPENSIONS[write.cause]}"
    if write.argument:
        state += f", and blocks CronJob {write.argument} if its concurrencyPolicy is `Forbid`"
    return _with_circumstances(state, write.run) if write.run else state


def _describe_run(write: ProtectiveWrite, run: UnrepeatedRun) -> str:
    ending = _ENDINGS.get(run.outcome, "")
    if write.kind is not WriteKind.SKIP_RUNS:
        state = f"Job {write.name} will not repeat its run{ending}"
    elif run.due_utc is None:
        state = f"CronJob {write.name} may have been due (its schedule or time zone is unknown), and will not catch up"
    elif run.outcome is RunOutcome.UNKNOWN:
        state = f"CronJob {write.name} may have run at {run.due_utc}, and will skip that run"
    else:
        state = f"CronJob {write.name} will not repeat its run of {run.due_utc}{ending}"
    if run.loses_ttl:
        state += ", and stays without its TTL until you delete it"
    return f"{_with_circumstances(state, run)}. If you need it, start it after the restore:"


def _with_circumstances(state: str, run: UnrepeatedRun) -> str:
    sentences = [state]
    if run.lost_namespace:
        sentences.append("Its namespace was deleted")
    if run.withdrawal:
        sentences.append(_WITHDRAWALS[run.withdrawal])
    if run.reverted:
        objects = join_names(run.reverted, total=len(run.reverted) + run.omitted)
        sentences.append(f"It may have written {objects}, which the restore reverts")
    return ". ".join(sentences)


def _start_command(full_name: str, run: UnrepeatedRun, kubectl: KubectlCommand) -> str:
    namespace, _, name = full_name.partition("/")
    suffix = int(to_unix_time(run.due_utc)) if run.due_utc else "again"
    stem = name[:_LONGEST_STEM].strip(".-")  # no part of a name may begin with a hyphen
    new_name = f"{stem}-{suffix}"
    if run.cron_job:
        source = f"--from=cronjob/{run.cron_job.partition('/')[2]}"
        return kubectl.line("-n", namespace, "create", "job", source, new_name)
    # A finished Job cannot be started again, and its copy must get a selector of its own.
    copy = {
        "metadata": {"name": new_name, "labels": _GENERATED_LABELS, "ownerReferences": None},
        "spec": {"selector": None, "manualSelector": None, "template": {"metadata": {"labels": _GENERATED_LABELS}}},
    }
    options = ("--dry-run=client", "--type=merge", "-oyaml", "-p", patch_text(copy))
    edit = kubectl.call(*_on_object("patch", "job", full_name), *options)
    return kubectl.script(f"{edit} | {kubectl.call('create', '-f-')}")


def _on_object(verb: str, resource: str, full_name: str) -> tuple[str, ...]:
    namespace, _, name = full_name.rpartition("/")
    return "-n", namespace, verb, f"{resource}/{name}"

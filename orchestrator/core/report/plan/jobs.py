"""Sentences about the Jobs and runs that a restore holds back, each with the command that it announces.

What someone has suspended or deleted since the snapshot may have caused the restore, so no command starts it.
"""

from collections.abc import Iterable

from orchestrator.core.inventory.kubectl import KubectlCommand, patch_text
from orchestrator.core.model.applications import ProtectiveWrite, SuspensionCause, WriteKind
from orchestrator.core.model.job_work import RunOutcome, UnrepeatedRun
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
_ENDINGS = {RunOutcome.FAILED: ", which has failed", RunOutcome.INTERRUPTED: ", which the restore ends unfinished"}
_GENERATED_LABELS = dict.fromkeys(
    ("controller-uid", "job-name", "batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name")
)
_LONGEST_STEM = 50
"""A Job's name is a label's value, and the hostname of an indexed pod adds to it."""


def has_reverted_work(write: ProtectiveWrite) -> bool:
    """Return whether the cluster may lack the result of a run, and nothing else will say so."""
    return write.run is not None and bool(write.run.reverted) and not write.awaits_operator


def reverted_work_subject(write: ProtectiveWrite) -> str:
    kind = "CronJob" if write.kind is WriteKind.SKIP_RUNS else "Job"
    return f"{kind} {write.name}"


def job_releases(write: ProtectiveWrite, kubectl: KubectlCommand) -> tuple[tuple[str, str], ...]:
    """Return nothing if the write leaves nothing to do, or is not about a Job."""
    if write.kind is WriteKind.SUSPEND_JOB:
        return suspended_job_commands(write, kubectl)
    if write.kind is WriteKind.SUSPEND_CRON_JOB:
        sentence = f"CronJob {write.name} is still suspended, as it was before the restore:"
        return ((sentence, kubectl.line(*_on_object("get", "cronjob", write.name))),)
    run = write.run
    if run is None and write.kind is WriteKind.SKIP_RUNS and not write.is_done:  # a plan before format 19
        run = UnrepeatedRun(outcome=RunOutcome.UNKNOWN, cron_job=write.name, due_utc=write.argument)
    if run is None or (run.outcome in (RunOutcome.SUCCEEDED, RunOutcome.WITHDRAWN) and not run.reverted):
        return ()
    return ((_describe_run(write.name, run), _start_command(write.name, run, kubectl)),)


def suspended_job_commands(write: ProtectiveWrite, kubectl: KubectlCommand) -> tuple[tuple[str, str], ...]:
    """Return the choices. A tired operator takes the first, so it must not repeat a payment."""
    delete = kubectl.line(*_on_object("delete", "job", write.name))
    resume = kubectl.line(*_on_object("patch", "job", write.name), "-p", patch_text({"spec": {"suspend": False}}))
    state = f"Job {write.name} is suspended"
    if write.cause:
        state += f", because {SUSPENSIONS[write.cause]}"
    if write.argument:
        state += f", and blocks CronJob {write.argument} if its concurrencyPolicy is `Forbid`"
    if write.run and write.run.reverted:
        state += f". {_describe_reverted(write.run.reverted)}"
    if write.cause is SuspensionCause.SUSPENDED:
        return ((f"{state}:", kubectl.line(*_on_object("get", "job", write.name))),)
    if write.run and write.run.outcome is RunOutcome.WITHDRAWN:
        return ((f"{state}. If it must still run, unset its `spec.suspend`. Otherwise, delete it:", delete),)
    if write.cause in _COMPLETED:
        return (
            (f"{state}. To keep it from running again, delete it:", delete),
            (f"Or resume Job {write.name}, which REPEATS its work:", resume),
        )
    return (
        (f"{state}. If it must still run, resume it, which repeats its work since the snapshot:", resume),
        (f"Or delete Job {write.name}, if its work is done:", delete),
    )


def announce_suspension(write: ProtectiveWrite) -> str:
    """Give no command, because until the restore it would act on the live Job."""
    assert write.run is not None
    reverted = _describe_reverted(write.run.reverted)
    return f"Job {write.name} will wait suspended. {reverted}. The result has the commands to delete or resume it"


def _describe_run(name: str, run: UnrepeatedRun) -> str:
    state = f"Job {name} will not run again"
    if run.loses_ttl:
        state += ", and stays without its TTL until you delete it"
    if run.due_utc:
        state = f"CronJob {name} will not repeat its run of {run.due_utc}{_ENDINGS.get(run.outcome, '')}"
    if run.reverted:
        return f"{state}. {_describe_reverted(run.reverted)}. If you want that work back, start it after the restore:"
    if run.outcome in _ENDINGS:
        return f"{state}. To start it again:"
    return f"{state}. If that run did not succeed, start it:"


def _describe_reverted(objects: Iterable[str]) -> str:
    return f"It may have written {', '.join(objects)}, which the restore reverts"


def _start_command(full_name: str, run: UnrepeatedRun, kubectl: KubectlCommand) -> str:
    namespace, _, name = full_name.partition("/")
    suffix = int(to_unix_time(run.due_utc)) if run.due_utc else "again"
    new_name = f"{name[:_LONGEST_STEM]}-{suffix}"
    if run.cron_job:
        source = f"--from=cronjob/{run.cron_job.partition('/')[2]}"
        return kubectl.line("-n", namespace, "create", "job", source, "--", new_name)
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

"""Sentences about moved disks, and the commands that repair what the run could not."""

from collections.abc import Iterator

from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.inventory.kubectl import KubectlCommand, patch_text
from orchestrator.core.model.applications import Applications, MovedDisk, describe_subject
from orchestrator.core.text import join_names, shell_line
from orchestrator.frozen import canonical_text
from orchestrator.kubernetes.attachments import new_attachment

_ASK_STORAGE = patch_text({"status": {"attached": False, "attachmentMetadata": None}})
_OUT_OF_SERVICE = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"


def describe_correction(moved: MovedDisk) -> str:
    subject = describe_subject(moved.subject)
    if moved.recorded:
        return f"{subject} will be recorded as attached to {join_names(moved.recorded)}"
    if moved.unrecorded:
        return f"{subject} will be detached from {join_names(list(moved.unrecorded))}, once it is seen to be unmounted"
    return f"{subject} will lose its stale attachment"


def describe_later_record(moved: MovedDisk) -> str:
    record = f"recorded as attached to {join_names(moved.recorded)}" if moved.recorded else "its attachment was removed"
    return f"{describe_subject(moved.subject)}: {record}"


def disk_advice(
    applications: Applications, health: ApplicationHealth | None, kubectl: KubectlCommand
) -> Iterator[tuple[str, str]]:
    disks = applications.moved_disks if health is None else health.disks
    for moved in disks:
        yield from _detach_advice(moved, kubectl)
    for moved in disks:
        yield from _remount_advice(moved, kubectl)
    if health is None or health.not_back:
        nodes = set(applications.unreachable_disk_nodes)
        if health:
            nodes.update(health.dead_disk_nodes)
        for node in sorted(nodes):
            sentence = (
                f"Node {node} has disks or their pods. ONLY if it is powered off, release them (untaint it later):"
            )
            yield sentence, kubectl.line("taint", "--overwrite", "--", "node", node, _OUT_OF_SERVICE)


def _detach_advice(moved: MovedDisk, kubectl: KubectlCommand) -> Iterator[tuple[str, str]]:
    # The attacher detaches a disk only for a VolumeAttachment that is being deleted.
    if not moved.volume or moved.is_suspected:  # nothing shows yet that its driver removes the finalizer
        return
    for node, node_id in moved.unrecorded.items():
        attachment = canonical_text(new_attachment(moved.disk, moved.volume, node, node_id))
        calls = [
            f"{shell_line(('echo', attachment))} | {kubectl.call('create', '-f', '-')}",
            kubectl.call("delete", "--timeout=2m", f"volumeattachment/{moved.disk.attachment_name(node)}"),
        ]
        if moved.waiting:  # any change ends the attacher's backoff, of up to five minutes
            targets = [f"volumeattachment/{name}" for name in moved.waiting]
            calls.append(kubectl.call("annotate", "--overwrite", *targets, f"detached-from={node}"))
        state = f"{describe_subject(moved.subject)} may still be attached to {node}."
        hosts = "that host" if moved.is_shared else "each host"
        yield (
            f"{state} ONLY if {hosts} is powered off or has unmounted it, detach it:",
            kubectl.script(" && ".join(calls)),
        )


def _remount_advice(moved: MovedDisk, kubectl: KubectlCommand) -> Iterator[tuple[str, str]]:
    calls = []
    for node in moved.stale:
        target = f"volumeattachment/{moved.disk.attachment_name(node)}"
        calls.append(kubectl.call("patch", target, "--subresource=status", "--type=merge", "-p", _ASK_STORAGE))
    if moved.pods:
        pods = [f"pod/{name}" for name in moved.pods]
        calls.append(kubectl.call("-n", moved.claim.partition("/")[0], "delete", *pods))
    if calls:
        state = f"{describe_subject(moved.subject)} has a stale attachment, so its pod may write to another disk."
        yield f"{state} Renew the attachment, and then recreate the pod:", kubectl.script(" && ".join(calls))

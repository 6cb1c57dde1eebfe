"""The steps of `--with-settings`, which swap the control plane's manifests in the phase that swaps the data.

By then the stop and down phases have moved the manifests out of kubelet's directory. The swap happens there, so the
ordinary steps that move them back start the other version.
"""

from collections.abc import Sequence
from copy import replace

from orchestrator.core.hosts.distro import manifests_aside
from orchestrator.core.model.plan import Phase, Push, Query, Step
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.settings import ManifestChange
from orchestrator.core.model.step_name import StepName, step_name_with_part
from orchestrator.core.plans.master import RunHost
from orchestrator.core.plans.steps import query_script, script_step
from orchestrator.core.settings.describe import describe_origin
from orchestrator.core.text import join_names


def stage_manifest_steps(hosts: Sequence[RunHost], changes: Sequence[ManifestChange]) -> tuple[Step, ...]:
    return tuple(
        _push_step(host, number, change)
        for host in hosts
        for number, change in enumerate(_changes_on(host, changes), start=1)
    )


def _push_step(host: RunHost, number: int, change: ManifestChange) -> Step:
    return Step(
        id=f"{step_name_with_part(StepName.STAGE_MANIFEST, str(number))}/{host.name}",
        host=host.name,
        title=f"copy the old {change.file}, {describe_origin(change)}",
        act=Push(path=host.staged_manifest_prefix + change.file, sha256=change.sha256, size_bytes=change.size_bytes),
        rerunnable=True,
        undo="remove the copy",
    )


def staged_manifest_paths(host: RunHost, changes: Sequence[ManifestChange]) -> list[str]:
    return [host.staged_manifest_prefix + change.file for change in _changes_on(host, changes)]


def with_old_manifests(commit: Phase, hosts: Sequence[RunHost], changes: Sequence[ManifestChange]) -> Phase:
    """Return a restore's commit phase, which also installs the staged manifests."""
    if not changes:
        return commit
    for host in hosts:
        values = {"prefix": host.staged_manifest_prefix, "aside": manifests_aside(host.host, host.run)}
        commit = _with_swap(commit, host, _changes_on(host, changes), values)
    return replace(commit, title="move the restored data and the snapshot's manifests into place")


def with_returned_manifests(
    commit: Phase, hosts: Sequence[RunHost], changes: Sequence[ManifestChange], undone: str, *, is_abort: bool
) -> Phase:
    """Return an undo's commit phase, which also restores the manifests that the run ``undone`` has replaced."""
    returning = [change for change in changes if change.has_predecessor]
    if not returning:
        return commit
    for host in hosts:
        values = {"prefix": f"{replace(host, run=undone).kept_manifests}/"}
        if is_abort:  # an abort stops nothing, so the manifests are where the run has moved them
            values |= {"aside": manifests_aside(host.host, undone), "aborted": undone}
        else:
            values |= {"aside": manifests_aside(host.host, host.run)}
        commit = _with_swap(commit, host, _changes_on(host, returning), values)
    return replace(commit, title="restore the data and the manifests from before the run")


def _with_swap(commit: Phase, host: RunHost, changes: Sequence[ManifestChange], values: ScriptValues) -> Phase:
    if not changes:
        return commit
    assert commit.barrier is not None
    files = tuple(change.file for change in changes)
    step = script_step(
        StepName.COMMIT_MANIFESTS,
        host,
        f"replace {join_names(files)}; keep the replaced files in {host.kept_manifests}",
        {**values, "kept": host.kept_manifests, "files": files},
        rerunnable=True,
        undo="restore the replaced files",
    )
    query = query_script("commit/is_swapped.sh", {**values, "files": files}, "the manifests match the etcd data")
    barrier = replace(commit.barrier, looks=(*commit.barrier.looks, Query(host=host.name, call=query)))
    return replace(commit, steps=(*commit.steps, step), barrier=barrier)


def _changes_on(host: RunHost, changes: Sequence[ManifestChange]) -> list[ManifestChange]:
    return [change for change in changes if change.host == host.name]

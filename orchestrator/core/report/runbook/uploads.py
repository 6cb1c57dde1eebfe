"""Decide where a runbook's commands read the files that they send to the hosts.

The commands must work without the orchestrator, which alone can fetch, decrypt, replay or amend a backup. So a file
that exists nowhere in its final form is saved beside the runbook.
"""

import posixpath

from orchestrator.core.model.plan import Plan, Push


def copies_directory(runbook_name: str) -> str:
    return f"{runbook_name}.files"


def copy_name(push: Push) -> str:
    """Name a file by its hash, so that it replaces neither another host's file nor the runbook's own source."""
    return f"{push.sha256[:12]}-{posixpath.basename(push.path)}"


def is_read_from_host(plan: Plan, push: Push) -> bool:
    """Return whether the file is on one of the plan's hosts. The runbook cannot log in to a host that is excluded."""
    return any(host.name == push.source_host for host in plan.inventory.hosts)


def pushes_to_save(plan: Plan, *, is_snapshot_in_place: bool) -> dict[str, Push]:
    """Return the files to save, by name. A snapshot is in place if the hosts get the operator's local file as it is."""
    in_place = set()
    if plan.tool:
        in_place.add(plan.tool.sha256)
    if plan.snapshot and is_snapshot_in_place:
        in_place.add(plan.snapshot.sha256)
    pushes = {}
    for step in (step for phase in plan.phases for step in phase.steps):
        push = step.act
        if isinstance(push, Push) and push.sha256 not in in_place and not is_read_from_host(plan, push):
            pushes[copy_name(push)] = push
    return pushes

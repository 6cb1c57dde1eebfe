"""Sentences about what a restore does to the applications, and about what `--protect` holds back."""

from __future__ import annotations

from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import printable, shell_line


def effect_lines(plan: Plan) -> tuple[str, ...]:
    """Return every effect, followed by what is unknown."""
    if plan.applications is None:
        return ()
    effects = [f"{effect.subject} {effect.what}" for effect in plan.applications.effects]
    return tuple(map(printable, (*effects, *plan.applications.unknown)))


def release_lines(plan: Plan) -> tuple[tuple[str, str], ...]:
    """Return a sentence and a command for each object that `--protect` has held back."""
    if plan.protection is None or plan.is_undo:
        return ()
    releases = filter(None, map(_release, plan.protection.writes))
    return tuple((printable(sentence), printable(command)) for sentence, command in releases)


def _release(write: ProtectiveWrite) -> tuple[str, str] | None:
    namespace, _, name = write.name.rpartition("/")
    if write.kind is WriteKind.SUSPEND_JOB:
        command = ["kubectl", "-n", namespace, "patch", f"job/{name}", "-p", '{"spec":{"suspend":false}}']
        return f"Job {write.name} is suspended. Delete it if its work is done, or let it run:", shell_line(command)
    return None

"""The result's lines about what a run has fenced, suspended, skipped or retained, with the commands that release it.

    what is held back                          the screen shows
    a fenced database, a stranded disk         every command
    a lasting suspension                       the commands of the first few, and every other name
    a skipped or suspended run                 the commands of up to ten, and a count
    a pod that needs a new address             the first few commands, and a count
    a PV                                       the worst command, and a count of each kind

The last row is ordinary, and grows with the cluster.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.model.applications import Applications, ProtectiveWrite, WriteKind
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.output import Lines
from orchestrator.core.report.plan.applications import (
    Release,
    held_writes,
    release_lines,
    urgent_releases,
    write_releases,
)
from orchestrator.core.report.plan.jobs import is_lasting_suspension, skipped_run_lines
from orchestrator.core.report.plan.protection import suspended_subject
from orchestrator.core.report.plan.recreation import recreation_advice
from orchestrator.core.text import MAX_LISTED, ShellLine, and_more, pluralize, printable

_LABEL = "held back"
_ORDINARY = {
    WriteKind.RESERVE_VOLUME: "reserved PV",
    WriteKind.RETAIN_VOLUME: "retained PV",
}
"""The worst come first."""


def held_back_lines(plan: Plan, kubectl: KubectlCommand, health: ApplicationHealth | None, *, lists_all: bool) -> Lines:
    if lists_all:
        return _with_commands(release_lines(plan, kubectl, health))
    lines = _with_commands(urgent_releases(plan, kubectl, health))
    if not plan.restores_snapshot:
        return lines
    writes = held_writes(plan, health)
    lines += _lasting_lines([write for write in writes if is_lasting_suspension(write)], kubectl)
    lines += _recreation_lines(plan.applications or Applications(), kubectl)
    lines += skipped_run_lines(_LABEL, writes, kubectl)
    ordinary = [write for write in writes if write.kind in _ORDINARY]
    return lines + _ordinary_lines(ordinary, kubectl)


def _with_commands(releases: Iterable[Release]) -> Lines:
    lines = []
    for sentence, command in releases:
        lines += [(_LABEL, printable(sentence)), ("", ShellLine(printable(command)))]
    return tuple(lines)


def _lasting_lines(writes: Sequence[ProtectiveWrite], kubectl: KubectlCommand) -> Lines:
    lines = _with_commands(write_releases(writes[:MAX_LISTED], kubectl))
    if others := ", ".join(map(suspended_subject, writes[MAX_LISTED:])):
        lines += ((_LABEL, f"these are suspended too, and the report has their commands: {others}"),)
    return lines


def _recreation_lines(applications: Applications, kubectl: KubectlCommand) -> Lines:
    advice = list(recreation_advice(applications, kubectl))
    lines = _with_commands(advice[:MAX_LISTED])
    if others := advice[MAX_LISTED:]:
        lines += ((_LABEL, f"{and_more(len(others))} for new addresses, which the report lists"),)
    return lines


def _ordinary_lines(writes: Sequence[ProtectiveWrite], kubectl: KubectlCommand) -> Lines:
    worst_first = sorted(writes, key=_rank)
    if len(worst_first) <= 1:
        return _with_commands(write_releases(worst_first, kubectl))
    worst, *others = worst_first
    counts = Counter(_ORDINARY[write.kind] for write in others)
    rest = ", ".join(pluralize(count, noun) for noun, count in counts.items())
    return (
        *_with_commands(write_releases([worst], kubectl)),
        (_LABEL, f"the report has the commands for the rest: {rest}"),
    )


def _rank(write: ProtectiveWrite) -> tuple[bool, int]:
    """Put a PV first whose PVC gets other data, because nothing else shows where the newer data is."""
    has_newer_data = write.kind is WriteKind.RETAIN_VOLUME and bool(write.argument)
    return not has_newer_data, list(_ORDINARY).index(write.kind)

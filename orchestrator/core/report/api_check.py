"""Format the result of checking the API servers after a restore or a rollback."""

from __future__ import annotations

from orchestrator.core.proof.api_check import ApiCheckResult
from orchestrator.core.report.output import Lines
from orchestrator.core.text import agree, join_names, pluralize, truncate_list


def api_check_lines(check: ApiCheckResult) -> Lines:
    """Return labelled lines: the verdict, each failure with its remedy, and each skipped check with the reason."""
    lines = [("API servers", _verdict(check))]
    lines += [
        ("API fault", text) for text in truncate_list([f"{failure}; {failure.remedy}" for failure in check.failures])
    ]
    lines += [("not checked", text) for text in truncate_list(check.unchecked)]
    if check.uncounted:
        lines.append(("not counted", f"{join_names(check.uncounted)}: no API serves them"))
    return tuple(lines)


def _verdict(check: ApiCheckResult) -> str:
    total, checked = len(check.answers), check.fully_queried
    ready = f"{sum(server.is_ready for server in check.answers)} of {total} ready"
    if check.failures:
        return f"not proven: {ready}, {pluralize(len(check.failures), 'failure')}"
    if not checked:
        return f"not proven: {ready}, and nothing more could be checked"
    respond = f"{len(checked)} of {total} {agree(len(checked), 'responds', 'respond')}"
    hold = agree(len(checked), "holds", "hold")
    objects = f"{hold} the snapshot's objects ({pluralize(check.counted, 'resource')}), " if check.counted else ""
    nodes = f"{pluralize(check.ready_nodes, 'Node')} Ready"
    if check.unchecked:
        return f"partly checked: {respond}, {objects}{nodes}"
    return f"proven: {respond}, {objects}watches fresh, controllers running, {nodes}"

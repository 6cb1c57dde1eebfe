"""Format the result of checking the API servers after a restore or a rollback."""

from __future__ import annotations

from orchestrator.core.report.output import Lines
from orchestrator.core.text import agree, join_names, pluralize, truncate_list
from orchestrator.core.verification.api_check import ApiCheckResult

_UNCHECKED_ADVICE = (
    "No fault was found, and etcd's data is proven. To check the rest, see with kubectl that the Nodes are Ready and "
    "that your pods run."
)


def api_check_lines(check: ApiCheckResult, *, are_pods_checked: bool = False) -> Lines:
    """Return labelled lines: the verdict, each failure with its remedy, and each skipped check with the reason."""
    lines = [("API servers", _verdict(check))]
    lines += [
        ("API fault", text) for text in truncate_list([f"{failure}; {failure.remedy}" for failure in check.failures])
    ]
    lines += [("not checked", text) for text in truncate_list(check.unchecked)]
    if check.unchecked and not check.failures and not are_pods_checked:
        lines.append(("", _UNCHECKED_ADVICE))
    if check.uncounted:
        reason = "they are in etcd, but no API serves them by that name; this matters only if you miss them"
        lines.append(("not counted", f"{join_names(check.uncounted)}: {reason}"))
    return tuple(lines)


def _verdict(check: ApiCheckResult) -> str:
    total, checked = len(check.answers), check.fully_queried
    ready = f"{sum(server.is_ready for server in check.answers)} of {total} ready"
    if check.failures:
        return f"{ready}, with {pluralize(len(check.failures), 'fault')} to repair; etcd's data is proven"
    if not any(server.is_ready for server in check.answers):
        return "none was seen to be ready: find out with `check` whether they work"
    if not checked:
        return f"{ready}; only their readiness (/readyz) was checked"
    respond = f"{len(checked)} of {total} {agree(len(checked), 'responds', 'respond')}"
    hold = agree(len(checked), "holds", "hold")
    objects = f"{hold} the snapshot's objects ({pluralize(check.counted, 'resource')}), " if check.counted else ""
    nodes = f"{pluralize(check.ready_nodes, 'Node')} Ready"
    if check.unchecked:
        return f"partly checked: {respond}, {objects}{nodes}"
    return f"proven: {respond}, {objects}watches fresh, controllers running, {nodes}"

"""Format the result of checking the API servers after a restore or a rollback."""

from orchestrator.core.report.output import Lines
from orchestrator.core.text import join_names, pluralize, truncate_list
from orchestrator.core.verification.api_check import ApiCheckResult

_UNCHECKED_ADVICE = (
    "The other checks passed, and etcd's data is verified. Use kubectl to confirm that the Nodes are Ready and "
    "that your pods are running."
)


def api_check_lines(
    check: ApiCheckResult,
    *,
    are_pods_checked: bool = False,
    is_verbose: bool = False,
    has_stale_nodes: bool = False,
) -> Lines:
    """Return labelled lines: the verdict, each failure with its remedy, and each skipped check with the reason."""
    lines = [("API servers", _verdict(check, is_verbose=is_verbose, has_stale_nodes=has_stale_nodes))]
    lines += [
        ("API error", text) for text in truncate_list([f"{failure}; {failure.remedy}" for failure in check.failures])
    ]
    lines += [("warning", text) for text in check.warnings]
    lines += [("not checked", text) for text in truncate_list(check.unchecked)]
    if check.unchecked and not check.failures and not are_pods_checked:
        lines.append(("", _UNCHECKED_ADVICE))
    if check.uncounted:
        reason = "they are in etcd, but no API serves them by that name; this matters only if you need them"
        lines.append(("not counted", f"{join_names(check.uncounted)}: {reason}"))
    return tuple(lines)


def _verdict(check: ApiCheckResult, *, is_verbose: bool, has_stale_nodes: bool) -> str:
    total, checked = len(check.answers), check.fully_queried
    ready = f"{sum(server.is_ready for server in check.answers)} of {total} ready"
    if check.failures:
        return f"{ready}, with {pluralize(len(check.failures), 'error')} to fix; etcd's data is verified"
    if not any(server.is_ready for server in check.answers):
        return "none was confirmed ready: run `check` to diagnose them"
    if not checked:
        return f"{ready}; only their readiness (/readyz) was checked"
    servers = f"{len(checked)} of {total} ready"
    if check.counted and is_verbose:
        servers += f", object counts match for {pluralize(check.counted, 'resource')}"
    nodes = f"{pluralize(check.ready_nodes, 'Node')} Ready"
    if check.unchecked:
        return f"partly checked: {servers}, {nodes}"
    if has_stale_nodes:
        return f"verified: {servers}, controllers running, {nodes}; a Node outside the inventory misses every change"
    return f"verified: {servers}, watches working, controllers running, {nodes}"

"""Format the findings of checks: group identical messages from many hosts, and shorten long lists."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from copy import replace

from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.text import MAX_LISTED, join_names, pluralize, printable

CLUSTER_LABEL = "cluster"
"""The label that replaces the host names if a finding is about the whole cluster."""


def group_hosts_by_message(messages: Iterable[tuple[str, str]]) -> dict[str, list[str]]:
    """Group (host, message) pairs by message. Messages keep the order in which they first appear."""
    hosts: dict[str, list[str]] = {}
    for host, message in messages:
        hosts.setdefault(message, []).append(host)
    return hosts


def group_findings(
    findings: Iterable[Finding], overflow_hint: str = "--json shows all"
) -> Iterator[tuple[str, Finding]]:
    """Merge findings that differ only in their host, and yield (host names, finding) pairs.

    If a check has many different warnings, only the first few are yielded, followed by a summary that ends with
    ``overflow_hint``. Findings that block the command are never omitted, because each one must be fixed.
    """
    identical: dict[Finding, list[Finding]] = {}
    for finding in _without_repeats(tuple(findings)):
        identical.setdefault(replace(finding, host=""), []).append(finding)
    by_check: dict[tuple[str, str], list[list[Finding]]] = {}
    for group in identical.values():
        by_check.setdefault((group[0].severity, group[0].name), []).append(group)
    for (severity, _), groups in by_check.items():
        shown = groups if severity == Severity.BLOCK else groups[:MAX_LISTED]
        for group in shown:
            yield (
                join_names([finding.host for finding in group if finding.host] or group[0].hosts) or CLUSTER_LABEL,
                group[0],
            )
        if omitted := [*group for group in groups[len(shown) :]]:
            summary = f"the same on {join_names([finding.host for finding in omitted])}; {overflow_hint}"
            yield f"{len(omitted):,} more", replace(omitted[0], what=summary)


def _without_repeats(findings: Sequence[Finding]) -> Sequence[Finding]:
    """Say once that etcd is down: the finding of a lost quorum names the members that still respond."""
    if any(finding.name == Check.QUORUM_LOST for finding in findings):
        return [finding for finding in findings if finding.name != Check.MEMBER_DOWN]
    return findings


def format_remedy(finding: Finding) -> str:
    """Return the remedy for a finding, followed by the flag that overrides the finding if there is one."""
    flag = f"--override {finding.name}"
    can_override = finding.severity is Severity.BLOCK and finding.can_override
    if not can_override or flag in finding.remedy:
        return printable(finding.remedy)
    return printable("; ".join(part for part in (finding.remedy, f"to proceed anyway: {flag}") if part))


def restore_warnings(blockers: Iterable[Finding]) -> Iterator[str]:
    """Format a restore's blockers as warnings for the owner of a cluster that still works."""
    for hosts, finding in group_findings(blockers):
        where = "" if hosts == CLUSTER_LABEL else f" on {hosts}"
        yield printable(f"a restore would be blocked by {finding.name}{where}: {finding.what}; {finding.remedy}")


def findings_footer(findings: Sequence[Finding], hosts: Sequence[str] = ()) -> str:
    """Return the closing line of a check, such as `1 blocker, 2 warnings; 4 of 5 hosts are fine.`."""
    entries = {replace(finding, host="") for finding in findings}  # as `group_findings` merges them
    counts = Counter(finding.severity for finding in entries if finding.checked)
    totals = f"{pluralize(counts[Severity.BLOCK], 'blocker')}, {pluralize(counts[Severity.WARN], 'warning')}"
    if not_checked := sum(not finding.checked for finding in entries):
        totals += f", {not_checked} not checked"
    problems = [finding for finding in findings if finding.severity is not Severity.INFO]
    affected = {host for finding in problems for host in (finding.host, *finding.hosts)}
    if not hosts or any(not (finding.host or finding.hosts) for finding in problems):
        return f"{totals}."  # if the whole cluster has a problem, no host counts as fine
    fine = sum(host not in affected for host in hosts)
    return f"{totals}; {fine} of {pluralize(len(hosts), 'host')} {'is' if 1 in (fine, len(hosts)) else 'are'} fine."

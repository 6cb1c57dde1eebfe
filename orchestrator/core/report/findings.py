"""Groups equal messages of many hosts and truncates long lists. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.text import MAX_LISTED, join_names, pluralize, printable

CLUSTER = "cluster"
"""Whose a finding is that is about no single host."""


def by_words(said: Iterable[tuple[str, str]]) -> dict[str, list[str]]:
    """The hosts by message, from pairs of host and message; messages keep the order in which they first appear."""
    hosts: dict[str, list[str]] = {}
    for host, words in said:
        hosts.setdefault(words, []).append(host)
    return hosts


def gathered(findings: Iterable[Finding], rest_is: str = "--json shows all") -> Iterator[tuple[str, Finding]]:
    """Pairs of hosts and finding: equal findings are one pair; of many warnings with one name, the first remain.

    All blockers remain, because each must be fixed.
    """
    same: dict[Finding, list[Finding]] = {}
    for finding in findings:
        same.setdefault(finding.model_copy(update={"host": ""}), []).append(finding)
    kinds: dict[tuple[str, str], list[list[Finding]]] = {}
    for group in same.values():
        kinds.setdefault((group[0].severity, group[0].name), []).append(group)
    for (severity, _), groups in kinds.items():
        shown = groups if severity == Severity.BLOCK else groups[:MAX_LISTED]
        for group in shown:
            yield join_names([it.host for it in group if it.host] or group[0].hosts) or CLUSTER, group[0]
        if rest := [it for group in groups[len(shown) :] for it in group]:
            what = f"the same on {join_names([it.host for it in rest])}; {rest_is}"
            yield f"{len(rest):,} more", rest[0].model_copy(update={"what": what})


def remedy_words(finding: Finding) -> str:
    """What to do about a finding, with the flag that overrides it, if there is one."""
    flag = f"--override {finding.name}"
    open_to_override = finding.severity is Severity.BLOCK and finding.can_override
    if not open_to_override or flag in finding.remedy:
        return printable(finding.remedy)
    return printable("; ".join(part for part in (finding.remedy, f"to proceed anyway: {flag}") if part))


def findings_footer(findings: Sequence[Finding], hosts: Sequence[str] = ()) -> str:
    """`1 blocker, 2 warnings; 4 of 5 hosts are fine.`"""
    results = Counter(finding.severity for finding in findings if finding.checked)
    words = f"{pluralize(results[Severity.BLOCK], 'blocker')}, {pluralize(results[Severity.WARN], 'warning')}"
    if not_checked := sum(not finding.checked for finding in findings):
        words += f", {not_checked} not checked"
    problems = [finding for finding in findings if finding.severity is not Severity.INFO]
    troubled = {host for finding in problems for host in (finding.host, *finding.hosts)}
    if not hosts or any(not (finding.host or finding.hosts) for finding in problems):
        return f"{words}."  # a problem of the whole cluster leaves no host fine
    return f"{words}; {sum(1 for host in hosts if host not in troubled)} of {pluralize(len(hosts), 'host')} are fine."

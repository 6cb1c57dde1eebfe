"""The preconditions that commands check before they change anything."""

from collections.abc import Iterable, Mapping, Sequence

from orchestrator.core.checks import blockers
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides
from orchestrator.core.report.findings import CLUSTER_LABEL, group_findings
from orchestrator.engine.observe import Observation
from orchestrator.errors import Change, LockedError, NextStep, RefusedError, suggest_command, suggest_variant


def refuse_locked(observation: Observation, taken_over: str = "") -> None:
    """Raise LockedError if a host is locked by an unfinished run, such as a restore.

    Only one run is allowed at a time. The run with the id ``taken_over`` is tolerated, because the caller replaces it.
    """
    for name, facts in observation.facts_by_host.items():
        if (run_lock := facts.markers.run_lock) and run_lock.run != taken_over:
            raise LockedError(
                f"{name} is locked by run {run_lock.run} of {run_lock.laptop} since {run_lock.taken_at_utc}",
                suggest_command("status", run_lock.run),
            )


def refuse_ambiguous_etcd(observation: Observation) -> None:
    """Raise RefusedError if it is unclear on any host which etcd belongs to the cluster."""
    faults = (fault for facts in observation.facts_by_host.values() for fault in facts.faults)
    refuse_blocked(fault for fault in faults if fault.name in (Check.ETCD_AMBIGUOUS, Check.STATIC_POD_PATH))


def refuse_blocked(
    findings: Iterable[Finding], restore: Mapping[str, Change] | None = None, overrides: Iterable[str] = ()
) -> None:
    """Raise RefusedError if any finding is a blocker.

    For a restore, the error may suggest a `check` or `plan` command. ``restore`` and ``overrides`` are what it
    needs besides the typed options.
    """
    findings = tuple(findings)
    if blockers(findings):
        next_step = suggest_past_blockers(findings, restore, overrides) if restore else None
        raise RefusedError(describe_blockers(findings), next_step)


def describe_blockers(findings: Sequence[Finding]) -> str:
    return "\n  ".join(_describe(hosts, finding) for hosts, finding in group_findings(blockers(findings)))


def suggest_past_blockers(
    findings: Sequence[Finding], restore: Mapping[str, Change], overrides: Iterable[str] = ()
) -> NextStep | None:
    names = [finding.name for finding in blockers(findings)]
    if names == [Check.QUORUM_HEALTHY]:  # the operator may really intend to restore a healthy cluster
        return suggest_variant("plan", **restore).with_options(override=[*overrides, Check.QUORUM_HEALTHY])
    if len(names) > 1:  # `check` does not fix blockers, but several may have one cause, which it can report
        return suggest_variant("check", **restore)
    return None


def _describe(hosts: str, finding: Finding) -> str:
    where = "" if hosts == CLUSTER_LABEL else f"{hosts}: "
    remedy = f"; {finding.remedy}" if finding.remedy else ""
    return f"{finding.name}: {where}{finding.what}{remedy}"


def enforce_guard(findings: Iterable[Finding], overrides: frozenset[str] = frozenset()) -> tuple[Finding, ...]:
    """Raise RefusedError for a blocker, or else return the warnings."""
    findings = tuple(apply_overrides(finding, overrides) for finding in findings)
    try:
        refuse_blocked(findings)
    except RefusedError as error:
        if findings[0].name == Check.QUORUM_HEALTHY:
            error.next_step = suggest_command("backup", to=".")
        else:
            error.next_step = suggest_command("check")
        raise
    return findings

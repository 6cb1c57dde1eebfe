"""A rehearsal's check of whether a backup and its secrets archive can rebuild the masters."""

from collections.abc import Iterable
from copy import replace

from orchestrator.core.checks import blockers
from orchestrator.core.model.finding import Finding, sort_findings
from orchestrator.frozen import Frozen


class RebuildTrial(Frozen):
    """The checks of `restore --with-secrets` that do not need a new machine.

    Attributes:
        archive: The location of the secrets archive. It is empty if none could be opened.
        hosts: The hosts whose files the archive has.
        is_possible: Whether the checks passed without a blocker. It is null if the archive was not checked.
        same_addresses_only: Why new machines need the old names and addresses. It is empty if they do not.
    """

    archive: str = ""
    hosts: tuple[str, ...] = ()
    is_possible: bool | None = None
    same_addresses_only: str = ""
    findings: tuple[Finding, ...] = ()

    def with_findings(self, findings: Iterable[Finding]) -> RebuildTrial:
        unique = sort_findings(dict.fromkeys(findings))
        return replace(self, findings=unique, is_possible=not blockers(unique))

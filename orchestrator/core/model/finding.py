"""A check's verdict, and small constructors for it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import StrEnum

from orchestrator.frozen import Frozen

OVERRIDABLE = (
    "alarm-auth",
    "api-server",
    "certificate-expiry",
    "certificate-unread",
    "client-ca",
    "clock",
    "corrupt-alarm",
    "data-unused",
    "encryption-differs",
    "encryption-key",
    "etcd-servers",
    "join-refused",
    "kubelet-down",
    "member-healthy",
    "member-refuses",
    "missing-file",
    "missing-image",
    "newer-version",
    "old-quorum",
    "other-cluster",
    "quorum-healthy",
    "quota",
    "runtime-down",
    "service-account-keys",
    "static-pod-port",
    "static-pod-twice",
    "superseded",
    "unhashed",
    "unknown-api-server",
    "volumes-hook",
)
"""The names that `--override` knows: a wrong one is refused before any login."""


class Severity(StrEnum):
    BLOCK = "block"
    WARN = "warn"
    INFO = "info"


class Finding(Frozen):
    """A check's verdict. A blocker means no plan, unless the operator overrides it by ``name``.

    A warning with ``checked`` false says that the check could not run. ``hosts`` are set instead of ``host`` if one
    cause affects several.
    """

    name: str
    severity: Severity
    host: str = ""
    what: str
    remedy: str = ""
    can_override: bool = False
    exit_code: int = 3
    checked: bool = True
    hosts: tuple[str, ...] = ()


def block(name: str, host: str, what: str, remedy: str, *, can_override: bool = False) -> Finding:
    """A finding that prevents a plan. With ``can_override``, `--override NAME` makes the plan anyway."""
    return Finding(name=name, severity=Severity.BLOCK, host=host, what=what, remedy=remedy, can_override=can_override)


def warn(name: str, host: str, what: str, remedy: str) -> Finding:
    """A finding that the plan shows. It does not prevent the plan."""
    return Finding(name=name, severity=Severity.WARN, host=host, what=what, remedy=remedy)


def unchecked(name: str, host: str, what: str, remedy: str) -> Finding:
    """Report that a check could not run. ``what`` names the open question and the reason."""
    return warn(name, host, f"not checked: {what}", remedy).model_copy(update={"checked": False})


def on_hosts(finding: Finding, hosts: Sequence[str]) -> Finding:
    """Return one finding for a cause that these hosts share."""
    return finding.model_copy(update={"host": hosts[0]} if len(hosts) == 1 else {"hosts": tuple(hosts)})


def overridden(finding: Finding, overrides: frozenset[str]) -> Finding:
    """The finding, as a warning if the operator overrides it."""
    if finding.severity is Severity.BLOCK and finding.can_override and finding.name in overrides:
        other = "; ".join(part for part in finding.remedy.split("; ") if "--override" not in part)
        what = f"overridden: {finding.what}"
        return finding.model_copy(update={"severity": Severity.WARN, "what": what, "remedy": other})
    return finding


def in_order(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Sort by severity (blockers first), name and host. Equal findings of several hosts are not merged."""
    rank = {Severity.BLOCK: 0, Severity.WARN: 1, Severity.INFO: 2}
    return tuple(sorted(findings, key=lambda finding: (rank[finding.severity], finding.name, finding.host)))

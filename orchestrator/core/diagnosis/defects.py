"""Choose the findings of the checks that bear on whether the cluster works.

The other checks are about a restore or about the inventory, or say what the members and services already show.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from orchestrator.core.checks import blockers
from orchestrator.core.checks.trust import CLIENT_CA_FLAGS, SERVICE_ACCOUNT_FLAGS, api_server_files
from orchestrator.core.diagnosis.clues import Clues
from orchestrator.core.diagnosis.state import Cause, Data, Defect, Member, Weight
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.text import shell_line


@dataclass(frozen=True, slots=True)
class _Meaning:
    """What a check's finding means for a running cluster.

    Attributes:
        remedy: Replaces a remedy that is worded for a restore.
        compares_masters: Whether the finding is about a difference, which is to be expected between two clusters.
        as_warning: The weight if the finding is no blocker, for example because the operator has overridden it.
    """

    weight: Weight
    remedy: str = ""
    breaks_etcd: bool = True
    breaks_kubernetes: bool = True
    compares_masters: bool = False
    as_warning: Weight | None = Weight.SUSPECT


_OWN_CERTIFICATES = "give etcd certificates for this host from the cluster's CA, or correct its URLs"
_WITH_KUBEADM = (
    "; `kubeadm init phase certs etcd-peer` and `kubeadm init phase certs etcd-server` "
    "make new ones once you have moved the old ones and their keys away"
)
_API_SERVERS_DIFFER = _Meaning(Weight.HARMFUL, breaks_etcd=False, compares_masters=True)
MEANINGS = {
    "force-new-cluster": _Meaning(Weight.HARMFUL, breaks_kubernetes=False),
    "static-pod-twice": _Meaning(Weight.HARMFUL),
    "certificate-unread": _Meaning(Weight.HARMFUL),
    "missing-file": _Meaning(Weight.HARMFUL, breaks_etcd=False),
    "client-ca": _API_SERVERS_DIFFER,
    "service-account-keys": _API_SERVERS_DIFFER,
    "encryption-differs": _API_SERVERS_DIFFER,
    "etcd-prefix": _Meaning(
        Weight.HARMFUL,
        "give them all the prefix of the cluster's data, or list only one cluster's API servers in the inventory",
        breaks_etcd=False,
    ),
    "static-pod-missing": _Meaning(
        Weight.HARMFUL, "correct that manifest, or put it back", breaks_etcd=False, as_warning=Weight.HARMFUL
    ),
    "certificates": _Meaning(
        Weight.HARMFUL, "bring those files back; if they are elsewhere, set `paths.certificates` in the inventory"
    ),
    "clock": _Meaning(Weight.HARMFUL, as_warning=None),
    "certificate-names": _Meaning(
        Weight.ISOLATING, _OWN_CERTIFICATES, breaks_kubernetes=False, as_warning=Weight.ISOLATING
    ),
    "member-refuses": _Meaning(Weight.ISOLATING, _OWN_CERTIFICATES),
    "peers": _Meaning(Weight.ISOLATING, breaks_kubernetes=False),
    "members": _Meaning(Weight.SUSPECT, breaks_kubernetes=False),
    "etcd-servers": _Meaning(Weight.SUSPECT, breaks_etcd=False),
    "static-pod-port": _Meaning(Weight.SUSPECT),
    "static-pod-path": _Meaning(Weight.SUSPECT),
    "static-pod-ignored": _Meaning(Weight.SUSPECT),
    "missing-image": _Meaning(Weight.SUSPECT),
    "kubelet-down": _Meaning(Weight.SUSPECT),
    "runtime-down": _Meaning(Weight.SUSPECT),
    "armed": _Meaning(Weight.SUSPECT, breaks_kubernetes=False),
}
"""By the name of the check, in the order in which to repair them."""
_FLAGS = {
    "client-ca": CLIENT_CA_FLAGS,
    "service-account-keys": SERVICE_ACCOUNT_FLAGS,
    "encryption-differs": ("encryption-provider-config",),
}


def read_defects(findings: Sequence[Finding], clues: Clues, members: Sequence[Member]) -> Iterator[Defect]:
    examined = [host.name for host in clues.inventory.hosts_to_stop if host.name in clues.facts]
    empty = {member.host for member in members if member.is_empty}
    in_use = [host for host in examined if host not in empty]
    checked = [finding for finding in findings if finding.checked]
    known = [finding for finding in checked if finding.name in MEANINGS]
    for finding in sorted(known, key=lambda finding: list(MEANINGS).index(finding.name)):
        meaning = MEANINGS[finding.name]
        hosts = _affected(finding, in_use)
        weight = _weight(finding, members)
        if finding.name == "clock" and _are_all_clocks_off(known, in_use):
            weight = Weight.SUSPECT  # it may be the laptop's clock that is wrong
        if hosts and weight:
            cause = Cause(finding.what, _remedy(finding, hosts[0], clues), _commands(finding, hosts[0], clues))
            yield Defect(finding, hosts, cause, weight, meaning.breaks_etcd, meaning.breaks_kubernetes)


def _affected(finding: Finding, hosts: Sequence[str]) -> tuple[str, ...]:
    """Return the hosts that the finding names, or all if it names none."""
    named = {finding.host, *finding.hosts} - {""}
    if not named:
        return tuple(hosts)
    return tuple(host for host in hosts if host in named)


def _weight(finding: Finding, members: Sequence[Member]) -> Weight | None:
    meaning = MEANINGS[finding.name]
    if meaning.compares_masters and any(member.data is Data.FOREIGN for member in members):
        return None
    if finding.name in ("certificate-names", "peers") and len(members) == 1:
        return None  # it has no peers
    return meaning.weight if finding.severity is Severity.BLOCK else meaning.as_warning


def _are_all_clocks_off(findings: Sequence[Finding], hosts: Sequence[str]) -> bool:
    off = {finding.host for finding in blockers(findings) if finding.name == "clock"}
    return off.issuperset(hosts)


def _remedy(finding: Finding, host: str, clues: Clues) -> str:
    remedy = MEANINGS[finding.name].remedy or finding.remedy
    if finding.name in ("certificate-names", "member-refuses") and "kubeadm" in clues.facts[host].renewal:
        return remedy + _WITH_KUBEADM
    return remedy


def _commands(finding: Finding, host: str, clues: Clues) -> tuple[str, ...]:
    """Only show the defect: which file is the right one is for the operator to say."""
    facts = clues.facts[host]
    etcd = facts.member.config
    if files := api_server_files(facts, _FLAGS.get(finding.name, ())):
        return (shell_line(("ls", "-l", *files)),)
    match finding.name:
        case "certificate-names" if etcd:
            return (shell_line(("openssl", "x509", "-noout", "-text", "-in", etcd.peer_tls.cert)),)
        case "static-pod-twice" | "static-pod-missing":
            return (shell_line(("ls", "-la", clues.inventory.host(host).paths.manifests)),)
        case "clock":
            return ("date -u",)
    return ()

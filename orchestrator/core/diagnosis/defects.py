"""Choose the findings of the checks that affect whether the cluster works.

The other checks are about a restore or about the inventory, or say what the members and services already show.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from orchestrator.core.checks import blockers
from orchestrator.core.checks.trust import CLIENT_CA_FLAGS, SERVICE_ACCOUNT_FLAGS, WITH_KUBEADM, api_server_files
from orchestrator.core.diagnosis.dead_addresses import find_dead_addresses
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Cause, Data, Defect, Member, Weight
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.text import shell_line


@dataclass(frozen=True, slots=True)
class _Meaning:
    """What a check's finding means for a running cluster.

    Attributes:
        remedy: Replaces a remedy that is worded for a restore.
        compares_masters: Whether the finding is about a difference, which is to be expected between two clusters.
        as_warning: The weight if the finding is not a blocker, for example because the operator has overridden it.
    """

    weight: Weight
    remedy: str = ""
    breaks_etcd: bool = True
    breaks_kubernetes: bool = True
    compares_masters: bool = False
    as_warning: Weight | None = Weight.SUSPECT


_OWN_CERTIFICATES = "give etcd certificates for this host from the cluster's CA, or correct its URLs"
_API_SERVERS_DIFFER = _Meaning(Weight.HARMFUL, breaks_etcd=False, compares_masters=True)
MEANINGS: dict[str, _Meaning] = {
    Check.FORCE_NEW_CLUSTER: _Meaning(Weight.HARMFUL, breaks_kubernetes=False),
    Check.STATIC_POD_TWICE: _Meaning(Weight.HARMFUL),
    Check.CERTIFICATE_UNREAD: _Meaning(Weight.HARMFUL),
    Check.MISSING_FILE: _Meaning(Weight.HARMFUL, breaks_etcd=False),
    Check.CLIENT_CA: _API_SERVERS_DIFFER,
    Check.SERVICE_ACCOUNT_KEYS: _API_SERVERS_DIFFER,
    Check.ENCRYPTION_DIFFERS: _API_SERVERS_DIFFER,
    Check.ETCD_PREFIX: _Meaning(
        Weight.HARMFUL,
        "give them all the prefix of the cluster's data, or list only one cluster's API servers in the inventory",
        breaks_etcd=False,
    ),
    Check.STATIC_POD_MISSING: _Meaning(
        Weight.HARMFUL, "correct or restore that manifest", breaks_etcd=False, as_warning=Weight.HARMFUL
    ),
    Check.CERTIFICATES: _Meaning(
        Weight.HARMFUL, "restore those files; if they are elsewhere, set `paths.certificates` in the inventory"
    ),
    Check.CLOCK: _Meaning(Weight.HARMFUL, as_warning=None),
    Check.CERTIFICATE_NAMES: _Meaning(
        Weight.ISOLATING, _OWN_CERTIFICATES, breaks_kubernetes=False, as_warning=Weight.ISOLATING
    ),
    Check.MEMBER_REFUSES: _Meaning(Weight.ISOLATING, _OWN_CERTIFICATES),
    Check.PEERS: _Meaning(Weight.ISOLATING, breaks_kubernetes=False),
    Check.MEMBERS: _Meaning(Weight.SUSPECT, breaks_kubernetes=False),
    Check.ETCD_SERVERS: _Meaning(Weight.SUSPECT, breaks_etcd=False),
    Check.STATIC_POD_PORT: _Meaning(Weight.SUSPECT),
    Check.STATIC_POD_PATH: _Meaning(Weight.SUSPECT),
    Check.STATIC_POD_IGNORED: _Meaning(Weight.SUSPECT),
    Check.MISSING_IMAGE: _Meaning(Weight.SUSPECT),
    Check.KUBELET_DOWN: _Meaning(Weight.SUSPECT),
    Check.RUNTIME_DOWN: _Meaning(Weight.SUSPECT),
    Check.ARMED: _Meaning(Weight.SUSPECT, breaks_kubernetes=False),
}
"""By the name of the check, in the order in which to repair them."""
_FLAGS: dict[str, tuple[str, ...]] = {
    Check.CLIENT_CA: CLIENT_CA_FLAGS,
    Check.SERVICE_ACCOUNT_KEYS: SERVICE_ACCOUNT_FLAGS,
    Check.ENCRYPTION_DIFFERS: ("encryption-provider-config",),
}


def read_defects(
    findings: Sequence[Finding], observations: Observations, members: Sequence[Member]
) -> Iterator[Defect]:
    examined = [host.name for host in observations.inventory.hosts_to_stop if host.name in observations.facts]
    empty = {member.host for member in members if member.is_empty}
    in_use = [host for host in examined if host not in empty]
    checked = [finding for finding in findings if finding.checked]
    known = [finding for finding in checked if finding.name in MEANINGS]
    for finding in sorted(known, key=lambda finding: list(MEANINGS).index(finding.name)):
        meaning = MEANINGS[finding.name]
        hosts = _affected(finding, in_use)
        weight = _weight(finding, members)
        if finding.name == Check.CLOCK and _are_all_clocks_off(known, in_use):
            weight = Weight.SUSPECT  # it may be the laptop's clock that is wrong
        if hosts and weight:
            cause = Cause(
                finding.what, _remedy(finding, hosts[0], observations), _commands(finding, hosts[0], observations)
            )
            yield Defect(finding, hosts, cause, weight, meaning.breaks_etcd, meaning.breaks_kubernetes)
    yield from find_dead_addresses(observations)


def _affected(finding: Finding, hosts: Sequence[str]) -> tuple[str, ...]:
    """Return the hosts that the finding lists, or all hosts if it does not list any."""
    named = {finding.host, *finding.hosts} - {""}
    if not named:
        return tuple(hosts)
    return tuple(host for host in hosts if host in named)


def _weight(finding: Finding, members: Sequence[Member]) -> Weight | None:
    meaning = MEANINGS[finding.name]
    if meaning.compares_masters and any(member.data is Data.FOREIGN for member in members):
        return None
    if finding.name in (Check.CERTIFICATE_NAMES, Check.PEERS) and len(members) == 1:
        return None  # it has no peers
    return meaning.weight if finding.severity is Severity.BLOCK else meaning.as_warning


def _are_all_clocks_off(findings: Sequence[Finding], hosts: Sequence[str]) -> bool:
    off = {finding.host for finding in blockers(findings) if finding.name == Check.CLOCK}
    return off.issuperset(hosts)


def _remedy(finding: Finding, host: str, observations: Observations) -> str:
    remedy = MEANINGS[finding.name].remedy or finding.remedy
    if (
        finding.name in (Check.CERTIFICATE_NAMES, Check.MEMBER_REFUSES)
        and "kubeadm" in observations.facts[host].renewal
    ):
        return remedy + WITH_KUBEADM
    return remedy


def _commands(finding: Finding, host: str, observations: Observations) -> tuple[str, ...]:
    """Only show the defect. The operator must decide which file is correct."""
    facts = observations.facts[host]
    etcd = facts.member.config
    if files := api_server_files(facts, _FLAGS.get(finding.name, ())):
        return (shell_line(("ls", "-l", *files)),)
    match finding.name:
        case Check.CERTIFICATE_NAMES if etcd:
            return (shell_line(("openssl", "x509", "-noout", "-text", "-in", etcd.peer_tls.cert)),)
        case Check.STATIC_POD_TWICE | Check.STATIC_POD_MISSING:
            return (shell_line(("ls", "-la", observations.inventory.host(host).paths.manifests)),)
        case Check.CLOCK:
            return ("date -u",)
    return ()

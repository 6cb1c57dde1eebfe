"""Checks of trust: are the masters' certificates valid, and do all masters use the same CAs and keys."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import name_of
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, block, on_hosts, unchecked, warn
from orchestrator.core.text import shell_line

_RENEW = "renew them before the restore"
NO_CERTIFICATE = "renew the certificate, or copy the file from a backup"


def certificates(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Check that etcd's certificates are readable, and have the member's name."""
    remedy = "renew the certificate before the restore"
    for shown in view.member.trust.certificates:
        if shown.state == "unread":
            what = f"{shown.path} is not a certificate: etcd runs, but cannot start again"
            yield block("certificate-unread", host.name, what, NO_CERTIFICATE, can_override=True)
    if view.member.config is None or view.member.config.server_files:
        return
    peer = name_of(view.member.config.peer_url)
    for shown in view.member.trust.certificates:
        if shown.path == view.member.config.peer_tls.cert and shown.names and not _names(shown.names, peer):
            what = f"etcd's certificate {shown.path} is valid for {', '.join(sorted(shown.names))}, not for {peer}"
            yield warn("certificate-names", host.name, what, f"peers connect to {peer}; {remedy}")


def expiry(views: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Report the control plane's expired certificates as one finding, and those that expire soon as another."""
    if blind := [host for host, view in views.items() if "openssl" in view.machine.missing_tools]:
        what = "when its certificates expire: openssl is not installed"
        yield on_hosts(unchecked("certificate-expiry", "", what, "install openssl"), blind)
    for state in ("expired", "soon"):
        affected = {
            (host, shown.path): shown.ends
            for host, view in views.items()
            for shown in (*view.member.trust.certificates, *view.needs.certificates)
            if shown.state == state
        }
        if not affected:
            continue
        hosts = list(dict.fromkeys(host for host, _ in affected))
        (_, path), ends = next(iter(affected.items()))
        which = f"{path} ({ends})" + (f" and {len(affected) - 1} more" if len(affected) > 1 else "")
        renewal = shell_line(views[hosts[0]].renewal)
        remedy = f"on each of these hosts, run `{renewal}`, then restart its control plane" if renewal else _RENEW
        if state == "expired":
            finding = block("certificate-expiry", "", f"expired certificates: {which}", remedy, can_override=True)
        else:
            finding = warn("certificate-expiry", "", f"certificates that expire within 30 days: {which}", remedy)
        yield on_hosts(finding, hosts)


def _names(names: frozenset[str], host: str) -> bool:
    """Whether a certificate with these names is valid for that host (RFC 6125, 6.4.3: a star matches one label)."""
    return host in names or f"*.{host.partition('.')[2]}" in names


def trust_is_shared(masters: Iterable[tuple[Host, HostFacts]]) -> Iterator[Finding]:
    """Blocks if API servers differ in their CA or keys: one would then refuse tokens that another has signed."""
    known = [(host.name, view) for host, view in masters if view.member.trust.files]
    authorities = {host: frozenset((view.member.trust.files.get(view.api.client_ca, ""),)) for host, view in known}
    keys = {
        host: frozenset(view.member.trust.files.get(path, "") for path in view.api.service_account_keys)
        for host, view in known
    }
    remedy = "find out which files are the cluster's, and copy them to all masters"
    if groups := _differ(authorities):
        what = f"the masters' API servers have different client certificate authorities: {groups}"
        yield block("client-ca", "", what, remedy, can_override=True)
    if groups := _differ(keys):
        what = f"the masters' API servers have different service account keys: {groups}"
        yield block("service-account-keys", "", what, remedy, can_override=True)


def _differ(files: dict[str, frozenset[str]]) -> str:
    """The hosts, grouped by equal files; empty if all are equal."""
    groups = [", ".join(host for host, mine in files.items() if mine == some) for some in set(files.values())]
    return " | ".join(sorted(groups)) if len(groups) > 1 else ""

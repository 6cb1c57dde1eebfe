"""Check that the control plane's certificates are valid, and that all masters use the same CA and keys."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CONTROLLERS, ControlPlaneComponent, end_processes_command
from orchestrator.core.hosts.network import url_host
from orchestrator.core.hosts.start_requirements import KUBELET_KUBECONFIG
from orchestrator.core.hosts.trust import Certificate
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, on_hosts, unchecked, warn
from orchestrator.core.model.settings import Aspect, Difference
from orchestrator.core.settings.compare import compare
from orchestrator.core.settings.value import API_SERVER, MasterSettings, host_settings
from orchestrator.core.text import format_utc, join_names, printable, shell_line

_RENEW_REMEDY = "renew them before the restore"
_NEW_KUBELET_KUBECONFIG = ("kubeadm", "init", "phase", "kubeconfig", "kubelet")
CLIENT_CA_FLAGS = ("client-ca-file",)
SERVICE_ACCOUNT_FLAGS = ("service-account-key-file", "service-account-signing-key-file")
WITH_KUBEADM = (
    "; `kubeadm init phase certs etcd-peer` and `kubeadm init phase certs etcd-server` "
    "create new ones once you have moved the old ones and their keys away"
)
BAD_CERTIFICATE_REMEDY = "renew the certificate, or copy the file from a backup"


def check_etcd_certificates(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Check that etcd's certificates are readable, and that the peer certificate covers the host in the peer URL."""
    remedy = "issue a certificate for this host"
    for certificate in facts.member.trust.certificates:
        if certificate.state == "unread":
            what = f"{certificate.path} is not a certificate: etcd cannot start with it"
            yield block(Check.CERTIFICATE_UNREAD, host.name, what, BAD_CERTIFICATE_REMEDY, can_override=True)
    if facts.member.config is None or facts.member.config.server_files:
        return
    peer = url_host(facts.member.config.peer_url)
    for certificate in facts.member.trust.certificates:
        if (
            certificate.path == facts.member.config.peer_tls.cert
            and facts.member.config.peer_url.startswith("https:")
            and certificate.names
            and not _matches_hostname(certificate.names, peer)
        ):
            names = ", ".join(sorted(certificate.names))
            what = f"etcd's certificate {certificate.path} is valid for {names}, not for {peer}"
            yield warn(Check.CERTIFICATE_NAMES, host.name, what, f"peers connect to {peer}; {remedy}")


def check_certificate_expiry(facts_by_host: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Yield one finding each for the certificates that have expired, are not valid yet, or expire soon."""
    without_openssl = [host for host, facts in facts_by_host.items() if "openssl" in facts.machine.missing_tools]
    if without_openssl:
        what = "when its certificates expire: openssl is not installed"
        yield on_hosts(unchecked(Check.CERTIFICATE_EXPIRY, "", what, "install openssl"), without_openssl)
    for state in ("expired", "early", "soon"):
        affected: dict[tuple[str, str], Certificate] = {}
        for host, facts in facts_by_host.items():
            certificates = (*facts.member.trust.certificates, *facts.needs.certificates)
            affected |= {(host, found.path): found for found in certificates if found.state == state}
        if not affected:
            continue
        hosts = list(dict.fromkeys(host for host, _ in affected))
        first = next(iter(affected.values()))
        summary = join_names([f"{first.path} ({first.ends})"], total=len(affected))
        remedy = _renewal_remedy(facts_by_host[hosts[0]], {path for _, path in affected})
        if state == "expired":
            finding = block(Check.CERTIFICATE_EXPIRY, "", f"expired certificates: {summary}", remedy, can_override=True)
        elif state == "early":
            valid_from = format_utc(max(found.starts_s for found in affected.values()))
            what = (
                f"certificates that are not valid before {valid_from}: {join_names([first.path], total=len(affected))}"
            )
            remedy = "correct the hosts' clocks if they are behind; otherwise follow `check`"
            finding = block(Check.CERTIFICATE_EXPIRY, "", what, remedy, can_override=True)
        else:
            finding = warn(Check.CERTIFICATE_EXPIRY, "", f"certificates that expire within 30 days: {summary}", remedy)
        yield on_hosts(finding, hosts)


def _renewal_remedy(facts: HostFacts, paths: set[str]) -> str:
    if facts.is_rebuilt:
        return (
            "they come from the archive: use a newer backup, or write them with `put-back` and renew them on the hosts"
        )
    if not facts.renewal:
        return _RENEW_REMEDY
    steps = [f"run `{shell_line(facts.renewal)}`"] if paths - {KUBELET_KUBECONFIG} else []
    if KUBELET_KUBECONFIG in paths:
        steps.append(f"replace {KUBELET_KUBECONFIG} with `{shell_line(_NEW_KUBELET_KUBECONFIG)}`")
    return f"on each of these hosts, {' and '.join(steps)}, then restart what uses them"


def invalid_certificates(facts: HostFacts, *others: Certificate) -> dict[str, Certificate]:
    """Return a host's certificates and kubeconfigs that have expired or are not valid yet, by path."""
    certificates = (*facts.member.trust.certificates, *facts.needs.certificates, facts.kubelet.certificate, *others)
    return {found.path: found for found in filter(None, certificates) if found.state in ("expired", "early")}


def renewal_commands(host: Host, facts: HostFacts, expired: Sequence[str]) -> tuple[str, ...]:
    """Return the commands that renew these files, or else the control plane's among them. Empty if none is known.

    kubeadm does not renew a CA. It also leaves kubelet's kubeconfig alone, because kubelet normally renews that itself.
    """
    if not facts.renewal or any(path.endswith("ca.crt") for path in expired):
        return ()
    if set(expired) != {KUBELET_KUBECONFIG}:
        return shell_line(facts.renewal), end_processes_command(ControlPlaneComponent.API_SERVER, *CONTROLLERS)
    options = ["--node-name", host.node]
    if server := dict(facts.needs.servers).get(KUBELET_KUBECONFIG):
        options += ["--control-plane-endpoint", server.removeprefix("https://")]
    return (
        shell_line(("mv", "--backup=numbered", KUBELET_KUBECONFIG, f"{KUBELET_KUBECONFIG}.expired")),
        # Without a version, kubeadm asks the internet for the newest one.
        f"{shell_line((*_NEW_KUBELET_KUBECONFIG, *options))} --kubernetes-version $(kubeadm version -o short)",
        shell_line(("systemctl", "restart", host.units.kubelet)),
    )


def _matches_hostname(names: frozenset[str], host: str) -> bool:
    """Return whether a certificate with these names is valid for the host (RFC 6125, 6.4.3: `*` matches one label)."""
    return not {_by_value(host), f"*.{host.lower().partition('.')[2]}"}.isdisjoint(map(_by_value, names))


def _by_value(name: str) -> str:
    """Normalize a name or an address. openssl prints IPv6 in upper case, and with every zero."""
    with suppress(ValueError):
        return str(ip_address(name))
    return name.lower()


def check_shared_credentials(masters: Iterable[tuple[Host, HostFacts]]) -> Iterator[Finding]:
    """Block if the API servers have different client CAs or service account keys.

    One API server would then reject credentials that another one accepts.
    """
    hashed = {host.name: facts for host, facts in masters if facts.needs.hashes}
    settings = {host: host_settings(facts) for host, facts in hashed.items()}
    servers = {host: found for host, found in settings.items() if API_SERVER in found.components}

    def group_by(flags: Sequence[str]) -> list[list[str]]:
        """Skip a master that lacks one of the files, which another check reports."""
        complete = [host for host in servers if _has_files(hashed[host], flags)]
        return _group_by_files({host: servers[host] for host in complete}, flags)

    if len(groups := group_by(CLIENT_CA_FLAGS)) > 1:
        what = f"the masters' API servers have different client certificate authorities: {_sides(groups)}"
        remedy = _copy_remedy(groups, api_server_files(hashed[groups[0][0]], CLIENT_CA_FLAGS))
        yield on_hosts(block(Check.CLIENT_CA, "", what, remedy, can_override=True), _minority(groups))
    if len(groups := group_by(SERVICE_ACCOUNT_FLAGS)) > 1:
        what = f"the masters' API servers have different service account keys: {_sides(groups)}"
        remedy = _copy_remedy(groups, api_server_files(hashed[groups[0][0]], SERVICE_ACCOUNT_FLAGS))
        yield on_hosts(block(Check.SERVICE_ACCOUNT_KEYS, "", what, remedy, can_override=True), _minority(groups))


def check_published_ca(foreign: Mapping[str, Sequence[str]], *, is_live: bool) -> Iterator[Finding]:
    """``foreign`` has, by host, the ConfigMaps with another CA. That is intended after a rotation, so only warn."""
    hosts = [host for host, configmaps in foreign.items() if configmaps]
    if not hosts:
        return
    data = "the live data" if is_live else "the snapshot"
    what = (
        f"the CA in {data} ({join_names(foreign[hosts[0]])}) is not the masters' CA, as after a second "
        "`kubeadm init`: workers, kubeconfigs and tokens from before will be rejected, and `kubeadm join` may fail"
    )
    remedy = (
        "if you have the old pki, put it next to a snapshot, and use `restore --with-secrets`; otherwise update "
        'cluster-info, and give the workers new credentials ("The masters have another CA" in the manual)'
    )
    if is_live:
        remedy = f"if you have rotated the CA on purpose, only update cluster-info; else, {remedy}"
    yield on_hosts(warn(Check.OTHER_CA, "", what, remedy), hosts)


def rejected_tokens(secrets: Sequence[str], key_files: Sequence[str]) -> Finding:
    """Only warn: pods get projected tokens, and the new key may have been the point."""
    what = (
        f"the masters' service account key ({printable(join_names(key_files))}) has signed none of the token Secrets, "
        f"so their tokens will be rejected: {printable(join_names(secrets))}"
    )
    remedy = (
        "if you have the old public key, append it to that file on every master; otherwise recreate those Secrets "
        "after the restore, and give their users the new tokens"
    )
    return warn(Check.TOKEN_SECRETS, "", what, remedy)


def api_server_files(facts: HostFacts, flags: Sequence[str]) -> list[str]:
    """Return the paths that these flags of the host's API server name."""
    server = host_settings(facts).components.get(API_SERVER)
    if server is None or not server.flags:
        return []
    return [path for flag, path in server.flags if flag in flags]


def _has_files(facts: HostFacts, flags: Sequence[str]) -> bool:
    return set(api_server_files(facts, flags)).isdisjoint(facts.needs.missing_files)


def _sides(groups: Sequence[Sequence[str]]) -> str:
    return " | ".join(map(join_names, groups))


def _minority(groups: Sequence[Sequence[str]]) -> list[str]:
    """Return the hosts that differ from a majority, if there is one."""
    largest, *smaller = sorted(groups, key=len, reverse=True)
    others = [*group for group in smaller]
    return others if len(others) < len(largest) else []


def _copy_remedy(groups: Sequence[Sequence[str]], files: Sequence[str]) -> str:
    paths = printable(" and ".join(files)) or "the files"
    minority = _minority(groups)
    if not minority:
        return f"find the master that has the correct files, copy {paths} from there, and restart what uses them"
    source = max(groups, key=len)[0]
    return (
        f"unless it is the others that were changed, copy {paths} from {source} to {join_names(minority)}, "
        "and restart the API server and the controller-manager there"
    )


def _group_by_files(servers: Mapping[str, MasterSettings], flags: Sequence[str]) -> list[list[str]]:
    """Group the hosts whose API servers have the same files for these flags."""
    groups: list[list[str]] = []
    for host, settings in servers.items():
        for group in groups:
            differences = compare(servers[group[0]], settings).differences
            if not any(_is_other_content(difference, flags) for difference in differences):
                group.append(host)
                break
        else:
            groups.append([host])
    return groups


def _is_other_content(difference: Difference, flags: Sequence[str]) -> bool:
    """Ignore a different path, which is harmless by itself."""
    if difference.component != API_SERVER or difference.flag not in flags:
        return False
    return difference.aspect is Aspect.FILE or None in (difference.first, difference.second)

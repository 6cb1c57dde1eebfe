"""Decide which hosts `--with-secrets` rebuilds, and check that the archive's files suit those machines."""

from collections.abc import Collection, Iterable, Iterator, Mapping

from orchestrator.core.backups.host_changes import FileState
from orchestrator.core.backups.pki_copy import PKI
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, node_name
from orchestrator.core.hosts.network import is_address, is_loopback
from orchestrator.core.hosts.rebuild.lost_cluster import EndpointView
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.core.text import printable

_PACKAGE_PEER_URL = "http://localhost:2380"
"""The peer URL of the etcd that Debian's and Red Hat's packages set up."""


def has_lost_files(host: Host, facts: HostFacts) -> bool:
    """Return whether the host lacks a file without which its control plane cannot start."""
    if facts.needs.missing_files or facts.member.missing_certificates:
        return True
    if host.role is Role.MASTER:
        has_only_a_copy = any(pod.component is ControlPlaneComponent.ETCD for pod in facts.moved_pods)
        return facts.member.config is None or has_only_a_copy
    return not facts.api.is_installed


def needs_rebuilding(host: Host, facts: HostFacts, states: Mapping[str, FileState]) -> bool:
    """Return whether the host gets the archive's files. One that can start keeps its own, which may be newer."""
    if all(state is FileState.SAME for state in states.values()):
        return False
    etcd = facts.member.config
    is_as_packaged = etcd is not None and etcd.peer_url == _PACKAGE_PEER_URL and not facts.api.flags
    lacks_most = 2 * list(states.values()).count(FileState.MISSING) > len(states)
    return has_lost_files(host, facts) or is_as_packaged or lacks_most


def check_same_machine(host: Host, facts: HostFacts, remedy: str) -> Iterator[Finding]:
    """Block if the files, which ``facts`` assume, were made for another address or host name."""
    etcd = facts.member.config
    own = facts.machine.own_addresses
    for address in dict.fromkeys((etcd.address if etcd else "", facts.api.address)):
        if own and is_address(address) and not is_loopback(address) and address not in own:
            what = f"its files in the archive are for the address {address}, which this machine does not have"
            yield block(Check.OTHER_MACHINES, host.name, what, remedy, can_override=True)
    certified = facts.kubelet.certified_name
    name = facts.kubelet.configured_name or node_name(facts.machine.hostname)
    if certified and name != certified:
        what = f"its kubelet's certificate in the archive is for {certified}, but this machine is called {name}"
        yield block(Check.OTHER_MACHINES, host.name, what, remedy, can_override=True)


def check_archived_endpoint(
    views: Mapping[str, EndpointView | None], present: Iterable[HostFacts]
) -> Iterator[Finding]:
    """Check the cluster's endpoint for machines with the old addresses. An unreachable host has no view."""
    may_be_ours = any(
        (facts.member.config or facts.api.flags) and facts.api.port in facts.machine.listens for facts in present
    )
    for host, view in views.items():
        if view is None:
            what = "where the cluster's endpoint points: the host did not report it"
            yield unchecked(Check.API_ENDPOINT, host, what, "make sure that it points to these masters")
        elif not view.addresses:
            what = f"the name of the endpoint {view.url} does not resolve"
            yield block(Check.API_ENDPOINT, host, what, "add it to DNS or to /etc/hosts", can_override=True)
        elif view.answering and not may_be_ours:
            what = f"an API server still responds at {view.url}, and no master of the inventory runs it"
            yield block(Check.OLD_CLUSTER, host, what, "stop it, or power the old masters off", can_override=True)


def check_pki_copy(address: str, *, has_snapshots_ca: bool) -> Iterator[Finding]:
    what = printable(f"the keys will come from {address}, and the settings from the snapshot, except kubelet's flags")
    remedy = "if kubelet had flags of its own, such as --cloud-provider, put them into KUBELET_EXTRA_ARGS first"
    yield warn(Check.REBUILD, "", what, remedy)
    if not has_snapshots_ca:
        what = printable(f"the CA in {address} is not the snapshot's: workers, kubeconfigs and tokens will be rejected")
        remedy = "put this cluster's pki next to the snapshot; if it is lost for good: --override other-ca"
        yield block(Check.OTHER_CA, "", what, remedy, can_override=True)


def check_kept_ca(facts: HostFacts, copied_sha256: Collection[str]) -> Iterator[Finding]:
    """Block if a master would keep a CA that is not the copy's, as it has after a second `kubeadm init`."""
    own_sha256 = facts.member.trust.files.get(facts.api.client_ca)
    if own_sha256 and own_sha256 not in copied_sha256:
        what = "its ca.crt is not the copy's, and a master that can start keeps its own files"
        remedy = f"to replace them, run there: `systemctl stop kubelet && mv -T {PKI} {PKI}.other`"
        yield block(Check.OTHER_CA, facts.host, what, remedy, can_override=True)

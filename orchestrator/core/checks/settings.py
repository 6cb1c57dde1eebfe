"""Check that the versions of Kubernetes fit the data and each other, and that `--with-settings` can revert them.

Source: Kubernetes documentation, "Version Skew Policy". Only minor versions matter.
"""

from collections.abc import Collection, Iterator, Mapping

from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory, Role
from orchestrator.core.inventory.kubectl import choose_kubectl
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.core.settings.value import API_SERVER, KUBELET, host_settings
from orchestrator.core.text import join_names, printable
from orchestrator.etcd.versions import format_version, minor_version

CURED_BY_SETTINGS = (
    Check.KUBERNETES_VERSION,
    Check.NEWER_VERSION,
    Check.REFUSED_VERSION,
    Check.MISSING_IMAGE,
    Check.TOOL,
)
"""The blockers that may come from having other versions than the snapshot."""


def check_kubernetes_version(host: str, data_version: str, server_version: str, remedy: str = "") -> Iterator[Finding]:
    """Block data that is newer than the host's API server, or more than one minor version older.

    The caller reports unknown versions.
    """
    data = minor_version(data_version)
    server = minor_version(server_version)
    if data is None or server is None:
        return
    if data > server:
        risk = "an older API server drops the fields that it does not know, and cannot read newer objects"
    elif server > (data[0], data[1] + 1):
        risk = "that skips a minor version, so some objects may be unreadable"
    else:
        return
    what = f"the data is from Kubernetes {data_version}, but {server_version} would serve it: {risk}"
    remedy = remedy or f"install Kubernetes {format_version(data)} first"
    remedy += "; to take the risk: --override kubernetes-version"
    yield block(Check.KUBERNETES_VERSION, host, what, remedy, can_override=True)


def check_snapshot_version(
    snapshot: SnapshotSettings, inventory: Inventory, facts_by_host: Mapping[str, HostFacts], distro: Distro
) -> Iterator[Finding]:
    """Check each API server against the Kubernetes that wrote the snapshot."""
    remedy = distro.settings_instructions
    if snapshot.pods and not remedy:
        remedy = "use `restore --with-settings`"
    servers = {
        host.name: component_version(facts_by_host.get(host.name), API_SERVER) for host in inventory.hosts_to_stop
    }
    serving = {minor_version(server) for server in servers.values() if server}
    if serving == set(map(minor_version, snapshot.kubernetes_versions)):
        return  # these versions have already served this data together
    for host in inventory.hosts_to_stop:
        server = servers[host.name]
        recorded = snapshot.of_node(host.node).component(API_SERVER).version
        if minor_version(recorded) == minor_version(server):
            continue  # it has already served this data, possibly during an upgrade
        if snapshot.kubernetes_versions:
            yield from check_kubernetes_version(host.name, snapshot.kubernetes_versions[-1], server, remedy)
        elif kubelets := snapshot.versions_of(KUBELET):
            # Without mirror pods, all that is known is that no kubelet was newer than the API servers.
            yield from _check_newer_kubelet_in_data(host.name, kubelets[-1], server)


def _check_newer_kubelet_in_data(host: str, kubelet: str, server: str) -> Iterator[Finding]:
    if _is_newer(kubelet, server):
        yield from check_kubernetes_version(host, kubelet, server)


def check_kubelet_versions(
    snapshot: SnapshotSettings, inventory: Inventory, facts_by_host: Mapping[str, HostFacts], server: str
) -> Iterator[Finding]:
    """Block each kubelet that is newer than ``server``, the oldest API server after `--with-settings`."""
    unknown = set(snapshot.nodes) - {host.node for host in inventory.left_out}
    for host in (*inventory.hosts_to_stop, *inventory.workers):
        facts = facts_by_host.get(host.name)
        if facts and snapshot.is_external_etcd(host.node, facts):
            continue  # its kubelet does not connect to an API server
        kubelet = component_version(facts, KUBELET)
        if kubelet and server:
            unknown.discard(host.node)
        elif host.role is Role.WORKER:
            unknown.add(host.node)
        if _is_newer(kubelet, server):
            what = f"kubelet {kubelet} would be newer than the API server, {server}, which Kubernetes does not support"
            remedy = f"install kubelet {server} there first; to do that afterwards: --override kubelet-newer"
            yield block(Check.KUBELET_NEWER, host.name, what, remedy, can_override=True)
    if unknown:
        what = f"whether kubelet is newer than the API server on {printable(join_names(sorted(unknown)))}"
        listing = choose_kubectl(inventory).in_sentence("get", "nodes")
        yield unchecked(Check.KUBELET_NEWER, "", what, f"afterwards, compare the versions in {listing}")


def should_restore_settings(recorded: tuple[str, ...], hosts: Collection[HostFacts]) -> bool:
    """Return whether to advise `--with-settings` for a snapshot with these versions of Kubernetes, after an upgrade.

    An upgraded kubelet blocks that option. Then the new version serves the old data, if it can.
    """
    if not recorded:
        return False
    if not any(_is_newer(component_version(facts, KUBELET), recorded[0]) for facts in hosts):
        return True
    return any(
        any(check_kubernetes_version(facts.host, recorded[-1], component_version(facts, API_SERVER))) for facts in hosts
    )


def component_version(facts: HostFacts | None, component: str) -> str:
    return host_settings(facts).component(component).version if facts else ""


def _is_newer(version: str, other: str) -> bool:
    first = minor_version(version)
    second = minor_version(other)
    return first is not None and second is not None and first > second

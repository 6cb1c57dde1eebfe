"""What an archive and a snapshot record about kubeadm's lost masters, and what is known about their replacements."""

import posixpath
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.hosts.completion import SUPER_ADMIN
from orchestrator.core.hosts.flags import FlagPairs
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.join.kubeadm import OWN_CERTIFICATES, KubeadmMachine, addresses_in_flags
from orchestrator.core.hosts.join.node_marks import NodeMarks
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.network import is_address, peer_addresses, url_host
from orchestrator.core.inventory.inventory import Host

KUBEADM_FLAGS = "/var/lib/kubelet/kubeadm-flags.env"
KUBELET_PKI = "/var/lib/kubelet/pki"
KUBELET_CERTIFICATE = f"{KUBELET_PKI}/kubelet-client-issued.pem"
SOCKET_ANNOTATION = "kubeadm.alpha.kubernetes.io/cri-socket"


@dataclass(frozen=True, slots=True)
class Balancer:
    """What a master runs in front of the API servers.

    Attributes:
        paths: Its manifests and configuration files.
        interfaces: The network interface of each virtual address; empty if the program chooses it.
        announces: Whether a static pod announces those addresses.
        ports: The ports on which a static pod accepts connections to forward.
    """

    paths: frozenset[str] = frozenset()
    interfaces: Mapping[str, str] = field(default_factory=dict)
    announces: bool = False
    ports: frozenset[int] = frozenset()


@dataclass(frozen=True, slots=True)
class LostMaster:
    """A master in the archive.

    Attributes:
        paths: The paths of its archived files.
        server: The URL in its admin.conf.
        alt_names: The names and addresses in each of its certificates, by path.
        has_expired: Whether one of its certificates has expired.
        is_derived: Whether its files were derived from a snapshot. Its certificates may then be another master's.
        provider_id: The id of its cloud instance, if kubelet's settings have one.
        foreign: The addresses that are not its own, although its settings may name them.
    """

    host: str
    node: str
    pods: tuple[StaticPod, ...] = field(repr=False)
    kubelet_flags: FlagPairs = field(repr=False)
    paths: frozenset[str]
    server: str
    alt_names: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    has_expired: bool = False
    provider_id: str = ""
    balancer: Balancer = field(default_factory=Balancer)
    foreign: frozenset[str] = frozenset()
    is_derived: bool = False

    @property
    def is_kubeadms(self) -> bool:
        """Whether kubeadm has set it up together with its etcd. The other properties assume that."""
        if KUBEADM_FLAGS not in self.paths:
            return False
        if not any(pod.component is ControlPlaneComponent.API_SERVER for pod in self.pods):
            return False
        has_etcd = {"name", "initial-advertise-peer-urls"} <= self.etcd_flags.keys()
        has_api = {"advertise-address", "secure-port", "client-ca-file"} <= self.api_flags.keys()
        return has_etcd and has_api and self.api_flags["secure-port"].isdecimal()

    @property
    def api_server(self) -> StaticPod:
        return next(pod for pod in self.pods if pod.component is ControlPlaneComponent.API_SERVER)

    @property
    def api_flags(self) -> dict[str, str]:
        return dict(self.api_server.flags)

    @property
    def etcd_flags(self) -> dict[str, str]:
        return dict(flag for pod in self.pods for flag in pod.etcd_settings or ())

    @property
    def peer_url(self) -> str:
        return self.etcd_flags["initial-advertise-peer-urls"].partition(",")[0]

    @property
    def advertised(self) -> str:
        return self.api_flags["advertise-address"]

    @property
    def address(self) -> str:
        """Its own address: the API server's, or else etcd's."""
        candidates = (self.advertised, url_host(self.peer_url), *self.addresses)
        return next((address for address in candidates if address in self.addresses), self.advertised)

    @property
    def port(self) -> int:
        return int(self.api_flags["secure-port"])

    @property
    def addresses(self) -> tuple[str, ...]:
        """Every own address that its components listen on or advertise."""
        named = addresses_in_flags(self.pods, self.kubelet_flags)
        return tuple(address for address in named if address not in self.foreign)

    @property
    def pki(self) -> str:
        return posixpath.dirname(self.api_flags["client-ca-file"])

    @property
    def issued_paths(self) -> tuple[str, ...]:
        """The files that `stage/certificates.sh` creates for a machine with this master's settings."""
        paths = [f"{self.pki}/{name}.{suffix}" for name in OWN_CERTIFICATES for suffix in ("crt", "key")]
        paths += (f"/etc/kubernetes/{name}.conf" for name in ("admin", "controller-manager", "scheduler", "kubelet"))
        if SUPER_ADMIN in self.paths:
            paths.append(SUPER_ADMIN)
        return (*paths, KUBELET_CERTIFICATE)

    def is_at(self, facts: HostFacts) -> bool:
        """Return whether the machine has this master's address. That of the API server may be a shared one."""
        peer = url_host(self.peer_url)
        return (peer if is_address(peer) else self.address) in facts.machine.own_addresses


@dataclass(frozen=True, slots=True)
class MasterNode:
    """The Node of a master in the snapshot. ``socket`` is its annotation, which `kubeadm upgrade` reads."""

    uid: str
    address: str
    marks: NodeMarks
    socket: str = ""
    provider_id: str = ""


@dataclass(frozen=True, slots=True)
class LostCluster:
    """The cluster as it was.

    Attributes:
        minor: The minor version of Kubernetes.
        endpoint: The URL at which clients reached it. Without a controlPlaneEndpoint, it is a master's own.
        configuration: kubeadm's ClusterConfiguration; empty if it cannot be read.
        topology_keys: The labels that CSI drivers set.
    """

    masters: Mapping[str, LostMaster]
    nodes: Mapping[str, MasterNode]
    minor: int
    endpoint: str
    configuration: Mapping[str, Any] = field(default_factory=dict, repr=False)
    topology_keys: frozenset[str] = frozenset()

    @property
    def addresses(self) -> dict[str, str]:
        """The address of every master by its Node's name, also of those that the archive lacks."""
        addresses = {name: node.address for name, node in self.nodes.items()}
        for master in self.masters.values():
            if master.address not in master.foreign:
                addresses[master.node] = master.address
        return addresses

    @property
    def virtual_addresses(self) -> frozenset[str]:
        foreign = frozenset(address for master in self.masters.values() for address in master.foreign)
        return foreign.difference(self.addresses.values())

    def provider_id(self, node: str) -> str:
        """Return the id of the cloud instance that had this Node; empty if there was none."""
        if node in self.nodes and self.nodes[node].provider_id:
            return self.nodes[node].provider_id
        return next((master.provider_id for master in self.masters.values() if master.node == node), "")


@dataclass(frozen=True, slots=True)
class NewMachine:
    """A master of the inventory. ``routes`` has the address from which it would reach each old address."""

    host: Host
    facts: HostFacts
    kubeadm: KubeadmMachine = field(default_factory=KubeadmMachine)
    routes: Mapping[str, str] = field(default_factory=dict)

    @property
    def candidates(self) -> tuple[str, ...]:
        """The addresses at which the other masters may reach it: several, if that is ambiguous."""
        if self.host.advertise_address:
            return (self.host.advertise_address,)
        return peer_addresses(self.host, self.facts)


@dataclass(frozen=True, slots=True)
class EndpointView:
    """Where a host looks for the cluster.

    Attributes:
        url: The cluster's endpoint, or on a worker the server in kubelet's kubeconfig.
        addresses: What its name resolves to on that host.
        answering: The URLs at which an API server responds to the host.
    """

    url: str
    addresses: frozenset[str]
    answering: frozenset[str] = frozenset()

"""What is known about an empty machine that kubeadm will set up as a master, and the members that it replaces."""

import ipaddress
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.flags import FlagPairs, input_files
from orchestrator.core.hosts.host_facts import Disk, HostFacts, LiveMember, MemberFacts, VolumeFacts
from orchestrator.core.hosts.join.node_marks import NodeMarks, inherited_marks
from orchestrator.core.hosts.kubelet import DOCKER, ControlPlaneComponent, StaticPod, node_name
from orchestrator.core.hosts.network import https_url, is_address, is_loopback, url_host
from orchestrator.core.inventory.inventory import Host
from orchestrator.kubernetes.bindings import Grant

SHARED_FILES = (
    *("ca.crt", "ca.key", "sa.pub", "sa.key"),
    *("front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key"),
)
"""The files in the certificates' directory from which kubeadm generates the rest."""
OWN_CERTIFICATES = (
    *("apiserver", "apiserver-etcd-client", "apiserver-kubelet-client", "front-proxy-client"),
    *("etcd/server", "etcd/peer", "etcd/healthcheck-client"),
)
_KUBECONFIGS = ("admin", "controller-manager", "scheduler", "kubelet", "bootstrap-kubelet")
_SOCKETS = {
    "containerd": "unix:///var/run/containerd/containerd.sock",
    "crio": "unix:///var/run/crio/crio.sock",
    "docker": "unix:///var/run/cri-dockerd.sock",
}
_DOCKERSHIM_SOCKET = "/var/run/dockershim.sock"
"""kubeadm recognizes dockershim by exactly this text (kubeadm 1.22, app/phases/kubelet/flags.go)."""
_KUBELET_INPUTS = (
    *("client-ca-file", "tls-cert-file", "tls-private-key-file", "cloud-config", "config-dir", "resolv-conf"),
    *("image-credential-provider-config", "image-credential-provider-bin-dir"),
)
"""kubelet's flags for the files and directories that it reads, and that kubeadm does not write."""


@dataclass(frozen=True, slots=True)
class KubeadmCluster:
    """The ConfigMap kubeadm-config, and what else a healthy master reports about the cluster.

    Attributes:
        minor: The minor version of Kubernetes.
        endpoint: `HOST:PORT` of the control plane; empty if it has none.
        services: The subnets of Services.
        rendered: The pods that kubeadm builds from the ConfigMap. If there are none, ``render_error`` says why.
        allows_swap: Whether the configuration that kubeadm gives a new kubelet lets it run with swap.
        learner_gate: The feature gate EtcdLearnerMode, if it is set.
        answering: The peer URLs at which a member responds.
        topology_keys: The labels that CSI drivers set on Nodes.
        grants: What the ClusterRoleBindings grant.
    """

    minor: int
    endpoint: str
    pki: str = "/etc/kubernetes/pki"
    data: str = "/var/lib/etcd"
    services: str = ""
    rendered: tuple[StaticPod, ...] = ()
    render_error: str = ""
    allows_swap: bool = False
    learner_gate: bool | None = None
    nodes: frozenset[str] = frozenset()
    master_nodes: Mapping[str, NodeMarks] = field(default_factory=dict)
    answering: frozenset[str] = frozenset()
    topology_keys: frozenset[str] = frozenset()
    grants: frozenset[Grant] = frozenset()

    @property
    def adds_learner(self) -> bool:
        """Whether a new member votes only once it has caught up (kubeadm, app/features/features.go)."""
        return self.minor >= 29 if self.learner_gate is None else self.learner_gate

    @property
    def api_version(self) -> str:
        return "kubeadm.k8s.io/v1beta4" if self.minor >= 31 else "kubeadm.k8s.io/v1beta3"

    @property
    def shared_paths(self) -> tuple[str, ...]:
        return tuple(f"{self.pki}/{file}" for file in SHARED_FILES)


@dataclass(frozen=True, slots=True)
class KubeadmMachine:
    """What `kubeadm join` would find on a machine.

    Attributes:
        minors: The minor versions of kubeadm and kubelet, if they are installed.
        objections: The errors of kubeadm's own checks, by the check's name.
        was_checked: Whether kubeadm got as far as those checks.
        kubelet_flags: The machine's KUBELET_EXTRA_ARGS, which come after kubeadm's flags.
        data_disk: The disk for etcd's data; None if /etc/fstab has one that is not mounted.
        paths: Those of the requested paths that exist, each with its sha256 if it is a file.
    """

    minors: Mapping[str, int] = field(default_factory=dict)
    objections: Mapping[str, str] = field(default_factory=dict)
    was_checked: bool = True
    has_swap: bool = False
    kubelet_flags: FlagPairs = field(default=(), repr=False)
    data_disk: Disk | None = None
    endpoint_addresses: frozenset[str] = frozenset()
    reaches_endpoint: bool = False
    paths: Mapping[str, str] = field(default_factory=dict)
    kubeadm_version: str = ""
    has_kubectl: bool = True
    interfaces: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Replacement:
    """An empty machine, and the healthy master, its sponsor, that admits it and serves as its model.

    Attributes:
        gone: The members or Nodes that the operator has declared lost.
        has_images: Whether the machine is known to have the control plane's images.
        routes: The address from which the machine reaches each of the sponsor's ``bound_addresses``.
    """

    host: Host
    facts: HostFacts
    machine: KubeadmMachine
    sponsor: HostFacts
    sponsor_machine: KubeadmMachine
    cluster: KubeadmCluster
    gone: Collection[str] = ()
    has_images: bool = False
    routes: Mapping[str, str] = field(default_factory=dict)

    @property
    def live(self) -> LiveMember:
        assert self.sponsor.member.live is not None
        return self.sponsor.member.live

    @property
    def node(self) -> str:
        """The name of the new Node and member: the declared or the old one, or else the hostname."""
        if self.host.node != self.host.name or self.host.name in self.cluster.nodes:
            return self.host.node
        return node_name(self.facts.machine.hostname) or self.host.name

    @property
    def address(self) -> str:
        return choose_address(self.host, self.facts, self.sponsor, self.routes) or self.host.address

    @property
    def old_members(self) -> dict[str, str]:
        """The peer URL of each member that has the machine's name or address, or is gone."""
        names = {self.node, self.etcd.peer_url, *self.gone}
        return {key: urls[0] for key, urls in self.live.members.items() if urls and names & {key, *urls}}

    @property
    def old_nodes(self) -> list[str]:
        return sorted(self.cluster.nodes & {self.node, *self.old_members, *self.gone})

    @property
    def predecessors(self) -> list[str]:
        """The masters' Nodes that the machine replaces: the one with its name or address, or else all old ones."""
        old = [node for node in self.old_nodes if node in self.cluster.master_nodes]
        if self.node in old:
            return [self.node]
        return [node for node in old if self.old_members.get(node) == self.etcd.peer_url] or old

    @property
    def marks(self) -> NodeMarks | None:
        return inherited_marks(self.cluster.master_nodes, self.predecessors, self.node, self.cluster.topology_keys)

    @property
    def etcd(self) -> EtcdConfig:
        """The sponsor's member, at the URLs under which kubeadm adds it (kubeadm, app/phases/etcd/local.go)."""
        return replace(
            self.sponsor_etcd,
            member=self.node,
            peer_url=https_url(self.address, 2380),
            other_peer_urls=(),
            client_url=https_url(self.address, 2379),
            address=self.address,
            client_address=self.address,
        )

    @property
    def expected_facts(self) -> HostFacts:
        """The machine's facts after the join."""
        return replace(
            self.facts,
            member=MemberFacts(self.etcd, trust=self.sponsor.member.trust, installed=self.sponsor.member.version),
            volume=VolumeFacts(parent_disk=self.machine.data_disk),
            api=replace(self.sponsor.api, address=self.address),
            pods=tuple(pod for pod in self.sponsor.pods if pod.component),
        )

    @property
    def copied_encryption(self) -> str | None:
        """The path of the sponsor's encryption configuration, if the machine lacks it. An existing file stays."""
        path = self.sponsor.api.encryption
        if path in self.sponsor_machine.paths and path not in self.machine.paths:
            return path
        return None

    @property
    def sponsor_etcd(self) -> EtcdConfig:
        assert self.sponsor.member.config is not None
        return self.sponsor.member.config


def generated_paths(pki: str, member_path: str) -> tuple[str, ...]:
    """Return the paths that `kubeadm join` creates for one machine."""
    return (
        *(f"/etc/kubernetes/manifests/{component}.yaml" for component in ControlPlaneComponent),
        *(f"/etc/kubernetes/{name}.conf" for name in _KUBECONFIGS),
        *(f"{pki}/{name}.{suffix}" for name in OWN_CERTIFICATES for suffix in ("crt", "key")),
        member_path,
    )


def needed_paths(sponsor: HostFacts) -> dict[str, str]:
    """Return the paths that a master with the sponsor's settings needs, each with the component that uses it."""
    needed: dict[str, str] = {}
    for pod in sponsor.pods:
        if pod.component:
            needed |= dict.fromkeys((*pod.files, *input_files(pod.etcd_settings or ())), pod.component.value)
    for flag, value in sponsor.kubelet.flags or ():
        if flag in _KUBELET_INPUTS and value.startswith("/"):
            needed[value] = "kubelet"
    return needed


def bound_addresses(facts: HostFacts) -> tuple[str, ...]:
    """Return the addresses on which a master's components listen, or that they advertise. etcd's come first."""
    assert facts.member.config is not None
    peer = url_host(facts.member.config.peer_url)
    candidates = [peer, *facts.machine.resolves.get(peer, ())]
    candidates += addresses_in_flags(facts.pods, facts.kubelet.flags or ())
    return tuple(filter(_is_specific, dict.fromkeys(candidates)))


def addresses_in_flags(pods: Collection[StaticPod], kubelet_flags: FlagPairs) -> tuple[str, ...]:
    candidates: list[str] = []
    flags = list(kubelet_flags)
    for pod in pods:
        if pod.component:
            flags += pod.etcd_settings or pod.flags
    for flag, value in flags:
        if flag.endswith(("address", "node-ip", "-urls")):
            candidates += (url_host(item) or item for item in value.split(","))
    return tuple(filter(_is_specific, dict.fromkeys(candidates)))


def _is_specific(address: str) -> bool:
    return is_address(address) and not is_loopback(address) and not ipaddress.ip_address(address).is_unspecified


def choose_address(host: Host, facts: HostFacts, sponsor: HostFacts, routes: Mapping[str, str]) -> str | None:
    """Return the machine's address in etcd's network: the declared one, its old member's, or that of its route."""
    if host.advertise_address:
        return host.advertise_address
    assert sponsor.member.live is not None
    listed = {url_host(url) for urls in sponsor.member.live.members.values() for url in urls}
    if inherited := sorted(filter(_is_specific, listed & facts.machine.own_addresses)):
        return inherited[0]
    targets = bound_addresses(sponsor)
    return routes.get(targets[0]) if targets else None


def runtime_socket(facts: HostFacts, sponsor: HostFacts, minor: int) -> str:
    """Return the socket of the sponsor's runtime if the host runs that too. Otherwise kubeadm looks for one."""
    runtime = sponsor.kubelet.runtime
    if facts.machine.runtimes.get(f"{runtime}.service") != "active":
        return ""
    flags = dict(sponsor.kubelet.flags or ())
    if runtime == DOCKER and minor < 24 and flags.get("container-runtime") != "remote":
        return _DOCKERSHIM_SOCKET
    return _SOCKETS.get(runtime, "")


def api_server_flags(facts: HostFacts) -> dict[str, str]:
    return facts.pod_flags(ControlPlaneComponent.API_SERVER)


def kubectl_values(host: Host, facts: HostFacts) -> dict[str, str]:
    """Return the script values with which kubectl reaches the host's own API server."""
    address = api_server_flags(facts).get("advertise-address", host.address)
    return {"kubeconfig": host.paths.kubeconfig, "server": https_url(address, facts.api.port)}

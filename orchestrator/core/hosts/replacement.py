"""What is known about an empty machine that kubeadm is to make a master, and about the members that it replaces."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember, MemberFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, node_name
from orchestrator.core.hosts.network import is_loopback, url_host
from orchestrator.core.inventory.inventory import Host

SHARED_FILES = (
    *("ca.crt", "ca.key", "sa.pub", "sa.key"),
    *("front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key"),
)
"""The files in the certificates' directory from which kubeadm makes the rest."""
_OWN_CERTIFICATES = (
    *("apiserver", "apiserver-etcd-client", "apiserver-kubelet-client", "front-proxy-client"),
    *("etcd/server", "etcd/peer", "etcd/healthcheck-client"),
)
_KUBECONFIGS = ("admin", "controller-manager", "scheduler", "kubelet", "bootstrap-kubelet")
_SOCKETS = {
    "containerd": "unix:///var/run/containerd/containerd.sock",
    "crio": "unix:///var/run/crio/crio.sock",
    "docker": "unix:///var/run/cri-dockerd.sock",
}


@dataclass(frozen=True, slots=True)
class KubeadmCluster:
    """The ConfigMap kubeadm-config, and what else a healthy master reports about the cluster.

    Attributes:
        minor: The minor version of Kubernetes.
        endpoint: `HOST:PORT` of the control plane; empty if it has none.
        api_flags: The names of the API server's `extraArgs`.
        learner_gate: The feature gate EtcdLearnerMode, if it is set.
        answering: The peer URLs at which a member responds.
    """

    minor: int
    endpoint: str
    pki: str = "/etc/kubernetes/pki"
    data: str = "/var/lib/etcd"
    api_flags: frozenset[str] = frozenset()
    learner_gate: bool | None = None
    nodes: frozenset[str] = frozenset()
    master_nodes: frozenset[str] = frozenset()
    answering: frozenset[str] = frozenset()

    @property
    def adds_learner(self) -> bool:
        """Whether a new member votes only once it has caught up (kubeadm, app/features/features.go)."""
        return self.minor >= 29 if self.learner_gate is None else self.learner_gate

    @property
    def shared_paths(self) -> tuple[str, ...]:
        return tuple(f"{self.pki}/{file}" for file in SHARED_FILES)


@dataclass(frozen=True, slots=True)
class KubeadmMachine:
    """What `kubeadm join` would find on a machine.

    Attributes:
        minors: The minor versions of kubeadm and kubelet, if they are installed.
        objections: The errors of kubeadm's own checks, by the check's name.
        paths: Those of the requested paths that exist, each with its sha256 if it is a file.
    """

    minors: Mapping[str, int] = field(default_factory=dict)
    objections: Mapping[str, str] = field(default_factory=dict)
    endpoint_addresses: frozenset[str] = frozenset()
    reaches_endpoint: bool = False
    paths: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Replacement:
    """An empty machine, and the healthy master, its sponsor, that lets it in and serves as its model.

    Attributes:
        gone: The members or Nodes that the operator has declared lost.
        has_images: Whether the machine is known to have the control plane's images.
    """

    host: Host
    facts: HostFacts
    machine: KubeadmMachine
    sponsor: HostFacts
    sponsor_machine: KubeadmMachine
    cluster: KubeadmCluster
    gone: Collection[str] = ()
    has_images: bool = False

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
        """The machine's address in etcd's network, which need not be the one for SSH."""
        listed = {url_host(url) for urls in self.live.members.values() for url in urls}
        model = url_host(self._model.peer_url)

        def suitability(address: str) -> tuple[bool, int, bool]:
            shared = posixpath.commonprefix((address, model))
            return address in listed, shared.count(".") + shared.count(":"), address == self.host.address

        own = sorted(address for address in self.facts.machine.own_addresses if not is_loopback(address))
        return max(own, key=suitability, default=self.host.address)

    @property
    def old_members(self) -> dict[str, str]:
        """The peer URL of each member that has the machine's name or address, or is gone."""
        names = {self.node, self.etcd.peer_url, *self.gone}
        return {key: urls[0] for key, urls in self.live.members.items() if urls and names & {key, *urls}}

    @property
    def old_nodes(self) -> list[str]:
        return sorted(self.cluster.nodes & {self.node, *self.old_members, *self.gone})

    @property
    def etcd(self) -> EtcdConfig:
        """The member as kubeadm will configure it (kubeadm, app/phases/etcd/local.go)."""
        return replace(
            self._model,
            member=self.node,
            peer_url=https_url(self.address, 2380),
            other_peer_urls=(),
            client_url=https_url(self.address, 2379),
            address=self.address,
            client_address=self.address,
            data=self.cluster.data,
            member_path=f"{self.cluster.data}/member",
        )

    @property
    def expected_facts(self) -> HostFacts:
        """The machine's facts after the join."""
        return replace(
            self.facts,
            member=MemberFacts(self.etcd),
            api=replace(self.sponsor.api, address=self.address),
            pods=tuple(pod for pod in self.sponsor.pods if pod.component),
        )

    @property
    def _model(self) -> EtcdConfig:
        assert self.sponsor.member.config is not None
        return self.sponsor.member.config


def is_empty(facts: HostFacts) -> bool:
    """Return whether no part of a control plane is configured on the host."""
    return facts.member.config is None and not any(pod.component for pod in facts.pods)


def can_sponsor(facts: HostFacts) -> bool:
    """Return whether the host is a serving master that kubeadm has set up together with its etcd."""
    components = {pod.component for pod in facts.pods}
    is_stacked = {ControlPlaneComponent.ETCD, ControlPlaneComponent.API_SERVER} <= components
    return is_stacked and facts.member.has_quorum and "kubeadm" in facts.renewal


def generated_paths(pki: str, member_path: str) -> tuple[str, ...]:
    """Return the paths that `kubeadm join` creates for one machine."""
    return (
        *(f"/etc/kubernetes/manifests/{component}.yaml" for component in ControlPlaneComponent),
        *(f"/etc/kubernetes/{name}.conf" for name in _KUBECONFIGS),
        *(f"{pki}/{name}.{suffix}" for name in _OWN_CERTIFICATES for suffix in ("crt", "key")),
        member_path,
    )


def runtime_socket(facts: HostFacts, sponsor: HostFacts) -> str:
    """Return the socket of the sponsor's runtime if the host runs that too. Otherwise kubeadm looks for one."""
    runtime = sponsor.kubelet.runtime
    return _SOCKETS.get(runtime, "") if facts.machine.runtimes.get(f"{runtime}.service") == "active" else ""


def api_server_flags(facts: HostFacts) -> dict[str, str]:
    return dict(flag for pod in facts.pods if pod.component is ControlPlaneComponent.API_SERVER for flag in pod.flags)


def kubectl_values(host: Host, facts: HostFacts) -> dict[str, str]:
    """Return the script values with which kubectl reaches the host's own API server."""
    address = api_server_flags(facts).get("advertise-address", host.address)
    return {"kubeconfig": host.paths.kubeconfig, "server": https_url(address, facts.api.port)}


def https_url(address: str, port: int) -> str:
    return f"https://[{address}]:{port}" if ":" in address else f"https://{address}:{port}"

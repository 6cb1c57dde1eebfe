"""The steps that make other machines the masters of a kubeadm cluster.

These objects refer to the old masters (kubeadm 1.34, app/phases and app/util/config/cluster.go):

- Their Nodes, with the Leases and pods. `kubeadm join` finds etcd by the annotations of the mirror pods.
- The Leases that identify their API servers.
- kubeadm-config, in its lists of certificate names.
- kubeadm-config, cluster-info and kube-proxy, if the endpoint was a master's own address.
- The master leases, from which the Endpoints `kubernetes` are made. They expire 15 s after etcd starts.

The steps change them through the API, because any of them may be encrypted in the snapshot.
"""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.completion import SUPER_ADMIN
from orchestrator.core.hosts.join.kubeadm import KubeadmCluster
from orchestrator.core.hosts.network import https_url, url_host
from orchestrator.core.hosts.rebuild.lost_cluster import (
    KUBELET_CERTIFICATE,
    SOCKET_ANNOTATION,
    LostCluster,
    LostMaster,
)
from orchestrator.core.model.plan import Step
from orchestrator.core.model.rebuild import Move, ServingPair, Successor
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import StepName
from orchestrator.core.plans.master import RunHost
from orchestrator.core.plans.rebuild.successors import marks_of
from orchestrator.core.plans.steps import script_step
from orchestrator.core.text import join_names, printable

_CERTIFICATE_SETTINGS = ("clusterName", "encryptionAlgorithm", "certificateValidityPeriod")
"""The rest of kubeadm's configuration has flags, which may hold secrets, and subnets that are valid only with those."""
_SERVING_PAIRS = {
    ServingPair.KEPT: "kubelet will keep the certificate in tlsCertFile",
    ServingPair.OWN: "kubelet will generate its own certificate: its tlsCertFile has expired or is for another machine",
}


@dataclass(frozen=True, slots=True)
class MovePlanner:
    lost: LostCluster
    move: Move

    def steps(self, hosts: Sequence[RunHost]) -> Iterator[Step]:
        """Every master changes the objects, so that the run does not depend on any single master."""
        successors = {successor.host: successor for successor in self.move.successors}
        for host in hosts:
            successor = successors[host.name]
            if successor.is_issued:
                yield self._certificates_step(host, successor)
            if successor.is_intact and self.move.heirs:
                yield self._kubeconfigs_step(host)
            if self.move.gone_nodes:
                yield self._forget_step(host, successor)
            if self._has_new_node(successor):
                yield self._register_step(host, successor)
            if self.move.heirs:
                yield self._addresses_step(host, successor)

    def describe(self) -> Iterator[str]:
        move = self.move
        for each in move.successors:
            if each.renames:
                yield f"{each.host} will become Node {each.node} at {each.address}, with the settings of {each.model}"
        for each in move.successors:
            has_own_id = any(flag.startswith("--provider-id=") for flag in each.kubelet_flags)
            if each.is_new_instance and not (each.renames or has_own_id):
                yield (
                    f"{each.host} counts as a new cloud instance, and will lose the old providerID; "
                    "if no cloud controller sets one, add --provider-id to KUBELET_EXTRA_ARGS there, and plan again"
                )
        issued = [successor.host for successor in move.successors if successor.is_issued]
        if issued:
            yield f"kubeadm will issue new certificates for {join_names(issued)}, from the old CAs"
        for pair, sentence in _SERVING_PAIRS.items():
            hosts = [successor.host for successor in move.successors if successor.serving_pair is pair]
            if hosts:
                yield f"on {join_names(hosts)}, {sentence}"
        if move.gone_nodes:
            yield printable(
                f"these old Nodes will be deleted, with their pods and Leases: {', '.join(move.gone_nodes)}"
            )
        if move.heirs:
            yield "the new names and addresses will replace the old ones in kubeadm-config, cluster-info and kube-proxy"
        if move.endpoint != self.lost.endpoint:
            yield (
                f"kubeadm-config, cluster-info and kube-proxy will get the endpoint {move.endpoint}; "
                "kube-proxy will restart"
            )
        if labels := self._lost_marks():
            yield printable(f"the new Nodes will not get these labels and taints of the old ones: {', '.join(labels)}")

    def _has_new_node(self, successor: Successor) -> bool:
        return successor.node in self.move.gone_nodes or successor.node not in self.lost.nodes

    def _lost_marks(self) -> list[str]:
        names: set[str] = set()
        for node in self.move.gone_nodes:
            marks = marks_of(self.lost, node, "")
            names.update(marks.labels, marks.left_out, map(str, marks.taints))
        for successor in self.move.successors:
            marks = marks_of(self.lost, successor.node, successor.address)
            names.difference_update(marks.labels, map(str, marks.taints))
        return sorted(names)

    def _certificates_step(self, host: RunHost, successor: Successor) -> Step:
        values: ScriptValues = {
            "root": host.unpack_dir,
            "configuration": self.configuration(successor),
            "kubelet_certificate": KUBELET_CERTIFICATE,
            "paths": self.lost.masters[successor.model].issued_paths,
        }
        title = "generate its certificates and kubeconfigs with kubeadm, in the run's directory"
        name = StepName.STAGE_CERTIFICATES
        return script_step(name, host, title, values, timeout_s=timeouts.KUBEADM_S, rerunnable=True)

    def configuration(self, successor: Successor) -> str:
        """Return the part of kubeadm's configuration on which certificates and kubeconfigs depend."""
        model = self.lost.masters[successor.model]
        endpoint = self.move.endpoint.removeprefix("https://")
        version = KubeadmCluster(self.lost.minor, endpoint).api_version
        own = {
            "apiVersion": version,
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": successor.address, "bindPort": model.port},
            "nodeRegistration": {"name": successor.node, "criSocket": "unix:///unused"},
        }
        etcd = {f"{use}CertSANs": self._alt_names(successor, f"etcd/{use}") for use in ("server", "peer")}
        shared = {
            "apiVersion": version,
            "kind": "ClusterConfiguration",
            "kubernetesVersion": f"v1.{self.lost.minor}.0",  # without one, kubeadm queries the internet
            "controlPlaneEndpoint": endpoint,
            "certificatesDir": model.pki,
            "apiServer": {"certSANs": [url_host(self.lost.endpoint), *self._alt_names(successor, "apiserver")]},
            "etcd": {"local": etcd},
            "networking": self._networking(model),
        }
        shared |= {key: value for key, value in self.lost.configuration.items() if key in _CERTIFICATE_SETTINGS}
        return "\n---\n".join(json.dumps(document, default=str) for document in (own, shared))

    def _networking(self, model: LostMaster) -> dict[str, str]:
        # The Service `kubernetes` has its address in the first subnet.
        services = model.api_flags.get("service-cluster-ip-range", "").partition(",")[0]
        declared = self.lost.configuration.get("networking")
        domain = declared.get("dnsDomain", "") if isinstance(declared, dict) else ""
        return {"serviceSubnet": services, "dnsDomain": domain}

    def _alt_names(self, successor: Successor, certificate: str) -> list[str]:
        """Take the names from the old certificate, which also has those that are missing from kubeadm-config."""
        model = self.lost.masters[successor.model]
        renames = self.move.heirs | successor.renames
        names = set(model.alt_names.get(f"{model.pki}/{certificate}.crt", ()))
        if model.is_derived:
            names -= {*self.lost.addresses, *self.lost.addresses.values()}
            names |= {*model.addresses, url_host(model.peer_url), *self._declared_names(certificate)}
        return sorted({renames.get(name, name) for name in names})

    def _declared_names(self, certificate: str) -> Iterator[str]:
        match certificate, self.lost.configuration:
            case (
                ("apiserver", {"apiServer": {"certSANs": list(names)}})
                | ("etcd/server", {"etcd": {"local": {"serverCertSANs": list(names)}}})
                | ("etcd/peer", {"etcd": {"local": {"peerCertSANs": list(names)}}})
            ):
                yield from map(str, names)

    def _kubeconfigs_step(self, host: RunHost) -> Step:
        heirs = tuple(f"{old}={new}" for old, new in self.move.url_heirs.items())
        values: ScriptValues = {"folder": "/etc/kubernetes", "heirs": heirs}
        title = "replace the lost masters' addresses in its kubeconfigs"
        undo = "restore the replaced files"
        return script_step(StepName.COMMIT_KUBECONFIGS, host, title, values, rerunnable=True, undo=undo)

    def _forget_step(self, host: RunHost, successor: Successor) -> Step:
        # A Node whose name is reused is deleted by its own host, so that nobody deletes the new Node by mistake.
        others = {each.node for each in self.move.successors} - {successor.node}
        nodes = tuple(f"{name}={uid}" for name, uid in self.move.gone_nodes.items() if name not in others)
        title = "delete the old masters' Nodes, pods and Leases"
        return self._api_step(StepName.API_FORGET, host, successor, title, {"node": successor.node, "nodes": nodes})

    def _register_step(self, host: RunHost, successor: Successor) -> Step:
        values = {"node": successor.node}
        if successor.is_intact or successor.node in self.move.gone_nodes:
            values["kubelet"] = host.host.units.kubelet
        old = self.lost.nodes.get(self.lost.masters[successor.model].node)
        if old and old.socket:
            values["annotation"] = f"{SOCKET_ANNOTATION}={old.socket}"
        changes = marks_of(self.lost, successor.node, successor.address).label_changes
        title = "wait for its Node, and label it"
        return self._api_step(StepName.API_REGISTER, host, successor, title, {**values, "changes": changes})

    def _addresses_step(self, host: RunHost, successor: Successor) -> Step:
        values: ScriptValues = {
            "old_endpoint": _bracketed_host(self.lost.endpoint),
            "new_endpoint": _bracketed_host(self.move.endpoint),
            "heirs": tuple(f"{old}={new}" for old, new in self.move.heirs.items()),
        }
        title = "replace the old addresses in kubeadm's ConfigMaps"
        return self._api_step(StepName.API_ADDRESSES, host, successor, title, values)

    def _api_step(self, name: StepName, host: RunHost, successor: Successor, title: str, own: ScriptValues) -> Step:
        kubeconfig = host.host.paths.kubeconfig
        # Since 1.29 kubeadm has super-admin.conf. Unlike admin.conf, it works without a role binding in the data.
        if successor.is_issued and self.lost.minor >= 29:
            kubeconfig = host.unpack_dir + SUPER_ADMIN
        values: ScriptValues = {
            "kubeconfig": kubeconfig,
            "server": https_url(successor.address, self.lost.masters[successor.model].port),
            "seconds": str(timeouts.FIRST_WRITE_WAIT_S),
            **own,
        }
        return script_step(name, host, title, values, timeout_s=timeouts.READY_WAIT_S, rerunnable=True)


def _bracketed_host(url: str) -> str:
    return url.removeprefix("https://").rpartition(":")[0]

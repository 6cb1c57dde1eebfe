"""The archive and the Nodes of kubeadm's masters `old-N` at 10.0.0.N, and empty machines to replace them."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import yaml

from orchestrator.core.backups.host_files import FileKind, HostFile
from orchestrator.core.hosts.host_facts import HostFacts, MachineFacts
from orchestrator.core.hosts.join.kubeadm import SHARED_FILES, KubeadmMachine
from orchestrator.core.hosts.rebuild.lost_cluster import LostCluster, NewMachine
from orchestrator.distros.rebuild.kubeadm_archive import ArchivedFiles, read_lost_master
from orchestrator.distros.rebuild.lost_cluster import read_lost_cluster
from tests.support.builders import inventory

ROLE = "node-role.kubernetes.io/control-plane"
PKI = "/etc/kubernetes/pki"
KUBE_VIP = "/etc/kubernetes/manifests/kube-vip.yaml"
_ETCD = (Path(__file__).parents[1] / "unit/distros/kubeadm_etcd.yaml").read_text()


def archive(
    numbers: Iterable[int] = (1, 2, 3), endpoint: str = "cp.example", *, has_provider_id: bool = False
) -> ArchivedFiles:
    archived = {f"old-{number}": _files(f"old-{number}", f"10.0.0.{number}", endpoint) for number in numbers}
    if has_provider_id:
        return archived
    setting = re.compile(rb" --provider-id=\S+|providerID: .*\n")
    return {
        host: tuple(replace(file, content=setting.sub(b"", file.content)) for file in files)
        for host, files in archived.items()
    }


def static_pod(name: str, mount: str, **variables: str) -> str:
    container = {"name": name, "image": f"{name}:1", "volumeMounts": [{"name": "files", "mountPath": mount}]}
    container["env"] = [{"name": key, "value": value} for key, value in variables.items()]
    spec = {"containers": [container], "volumes": [{"name": "files", "hostPath": {"path": mount}}]}
    return yaml.safe_dump({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})


def with_kube_vip(archived: ArchivedFiles, address: str) -> ArchivedFiles:
    extended = {}
    for host, files in archived.items():
        variables = {"address": address, "vip_interface": "eth0", "bgp_routerid": f"10.0.0.{host[-1]}"}
        pod = static_pod("kube-vip", "/etc/kubernetes/admin.conf", **variables)
        extended[host] = with_texts(files, {KUBE_VIP: pod})
    return extended


def _files(name: str, address: str, endpoint: str) -> tuple[HostFile, ...]:
    etcd = _ETCD.replace("@INITIAL_CLUSTER@", "@HOST@=https://@ADDRESS@:2380").replace("@STATE@", "new")
    etcd = etcd.replace("@DATA@", "/var/lib/etcd")
    command = [
        *("kube-apiserver", f"--advertise-address={address}", "--secure-port=6443", f"--client-ca-file={PKI}/ca.crt"),
        *("--etcd-servers=https://10.0.0.1:2379,https://10.0.0.2:2379", "--service-account-issuer=https://10.0.0.1"),
    ]
    container = {"name": "api", "image": "kube-apiserver:v1.34.3", "command": command}
    container["volumeMounts"] = [{"name": "pki", "mountPath": PKI}]
    spec = {"containers": [container], "volumes": [{"name": "pki", "hostPath": {"path": PKI}}]}
    metadata = {"name": "kube-apiserver", "namespace": "kube-system"}
    api_server = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    texts = {
        "/etc/kubernetes/manifests/etcd.yaml": etcd.replace("@HOST@", name).replace("@ADDRESS@", address),
        "/etc/kubernetes/manifests/kube-apiserver.yaml": yaml.safe_dump(api_server),
        "/etc/kubernetes/admin.conf": f"server: https://{endpoint}:6443\n",
        "/etc/default/kubelet": f'KUBELET_EXTRA_ARGS=--node-ip {address} --provider-id="vm://{name}" --max-pods=7\n',
        "/var/lib/kubelet/kubeadm-flags.env": f'KUBELET_KUBEADM_ARGS="--hostname-override={name}"\n',
        "/var/lib/kubelet/config.yaml": f"providerID: vm://{name}\naddress: {address}\n",
        "/var/lib/kubelet/pki/kubelet.crt": name,
        f"{PKI}/apiserver.crt": name,
        **{f"{PKI}/{file}": "shared" for file in SHARED_FILES},
    }
    return tuple(HostFile(path, FileKind.FILE, 0o600, content=text.encode()) for path, text in texts.items())


def node(number: int) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": f"old-{number}", "uid": f"uid-{number}", "labels": {ROLE: "", "rack": f"r{number}"}},
        "spec": {"taints": [{"key": ROLE, "effect": "NoSchedule"}]},
        "status": {"addresses": [{"type": "InternalIP", "address": f"10.0.0.{number}"}]},
    }


def lost_cluster(archived: ArchivedFiles, numbers: Iterable[int] = (1, 2, 3)) -> LostCluster:
    masters = {host: master for host, files in archived.items() if (master := read_lost_master(host, files))}
    return read_lost_cluster(masters, [node(number) for number in numbers])


def empty_machines(addresses: Mapping[str, str]) -> list[NewMachine]:
    machines = []
    for name, address in addresses.items():
        host = inventory().masters[0].model_copy(update={"name": name, "node": name, "address": address})
        facts = HostFacts(name, machine=MachineFacts(hostname=name, own_addresses=frozenset({address, "127.0.0.1"})))
        machines.append(NewMachine(host, facts, KubeadmMachine({"kubeadm": 34, "kubelet": 34})))
    return machines


def with_texts(files: Iterable[HostFile], texts: Mapping[str, str]) -> tuple[HostFile, ...]:
    added = (HostFile(path, FileKind.FILE, 0o600, content=text.encode()) for path, text in texts.items())
    return (*(file for file in files if file.path not in texts), *added)

"""Derive the files of kubeadm's masters from a snapshot and one master's `pki`.

The manifests come from the mirror pods, even if the copy has some: those are one master's, and may predate an upgrade.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.backups.host_files import FileKind, HostFile
from orchestrator.core.backups.pki_copy import KUBERNETES, PKI, PkiCopy
from orchestrator.core.hosts.completion import SUPER_ADMIN
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.network import https_url, is_address
from orchestrator.core.hosts.rebuild.lost_cluster import KUBEADM_FLAGS, SOCKET_ANNOTATION
from orchestrator.core.settings.revert import revert_manifest
from orchestrator.core.text import to_int
from orchestrator.distros.encryption_file import has_encryption_keys
from orchestrator.distros.host_yaml import read_mapping, write_document
from orchestrator.distros.join.kubeadm_facts import lookup
from orchestrator.distros.pod import parse_pod
from orchestrator.distros.rebuild.host_needs import pod_paths
from orchestrator.distros.static_pods import read_static_pod
from orchestrator.etcd.versions import kubernetes_minor
from orchestrator.kubernetes.mirror_pods import MirrorPod, entries
from orchestrator.reasons import InvalidValueError

_NAME = re.compile(r"[a-z0-9][a-z0-9.-]{0,252}")
_MANIFESTS = f"{KUBERNETES}/manifests"
_SOCKETS = {"cri-o": "unix:///var/run/crio/crio.sock", "docker": "unix:///var/run/cri-dockerd.sock"}


def derive_files(
    copy: PkiCopy, node: Mapping[str, Any], mirrors: Sequence[MirrorPod], kubelet_config: str
) -> tuple[HostFile, ...]:
    """Return one master's files, for which kubeadm is yet to issue the credentials. Raises ValueError."""
    pods = [_static_pod(mirror) for mirror in mirrors]
    components = {pod.component: pod for pod in pods}
    absent = [component for component in ControlPlaneComponent if component not in components]
    if absent:
        raise InvalidValueError(f"it has no mirror pod of {', '.join(absent)}")
    api_server = components[ControlPlaneComponent.API_SERVER]
    flags = dict(api_server.flags)
    if flags.get("client-ca-file") != f"{PKI}/ca.crt":
        raise InvalidValueError(f"its certificates were not in {PKI}")
    minor = kubernetes_minor(api_server.image)
    texts = {pod.path: pod.text for pod in pods} | _kubelet_texts(node, kubelet_config, minor)
    # These only tell the planner which kubeconfigs to issue, and for which server if there is no controlPlaneEndpoint.
    server = https_url(flags.get("advertise-address", ""), to_int(flags.get("secure-port", "")))
    texts[f"{KUBERNETES}/admin.conf"] = f"server: {server}\n"
    texts[f"{KUBERNETES}/kubelet.conf"] = ""
    if minor >= 29:
        texts[SUPER_ADMIN] = ""
    files = {file.path: file for file in _opened_files(copy.tree, pods)}
    for directory in (_MANIFESTS, *map(posixpath.dirname, files)):
        files[directory] = HostFile(directory, FileKind.DIRECTORY, 0o755)
    for path, text in texts.items():
        files[path] = HostFile(path, FileKind.FILE, 0o600, content=text.encode())
    return tuple(files[path] for path in sorted(files))


def _valid_name(document: Mapping[str, Any]) -> str:
    name = lookup(document, "metadata", "name")
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        raise InvalidValueError("its Node or one of its mirror pods has no valid name")
    return name


def _static_pod(mirror: MirrorPod) -> StaticPod:
    path = f"{_MANIFESTS}/{_valid_name(mirror.manifest)}.yaml"
    pod = read_static_pod(path, write_document(mirror.sent or mirror.manifest))
    if pod.component is None:
        return pod
    return read_static_pod(path, write_document(revert_manifest(None, mirror, pod.container)))


def _opened_files(tree: FileTree, pods: Sequence[StaticPod]) -> Iterator[HostFile]:
    """Yield `pki`, and what the pods open. The keys become private, whatever mode they had on the laptop."""
    wanted = {f"{PKI}/"}
    for pod in pods:
        wanted.update(f"{opened.path}/" for opened in pod_paths(parse_pod(pod.text, pod.path), tree))
    for file in tree.files:
        if file.path.startswith(_MANIFESTS) or not f"{file.path}/".startswith(tuple(wanted)):
            continue
        if file.path.endswith(".crt"):
            yield replace(file, mode=0o644)
        elif file.path.startswith(PKI) or has_encryption_keys(file):
            yield replace(file, mode=0o600)
        else:
            yield replace(file, mode=file.mode & 0o755)


def _kubelet_texts(node: Mapping[str, Any], configuration: str, minor: int) -> dict[str, str]:
    """Return what `kubeadm init phase kubelet-start` writes. That phase would also start kubelet."""
    document = read_mapping(configuration)
    if not document:
        raise InvalidValueError("the ConfigMap kubelet-config is missing or unreadable")
    flags = [f"--hostname-override={_valid_name(node)}"]
    if addresses := _node_addresses(node):
        flags.append(f"--node-ip={','.join(addresses)}")
    texts = {}
    if minor >= 34:
        instance = {"containerRuntimeEndpoint": _runtime_socket(node)}
        texts["/var/lib/kubelet/instance-config.yaml"] = write_document(instance)
        document |= instance
    else:
        flags.append(f"--container-runtime-endpoint={_runtime_socket(node)}")
    texts["/var/lib/kubelet/config.yaml"] = write_document(document)
    texts[KUBEADM_FLAGS] = f'KUBELET_KUBEADM_ARGS="{" ".join(flags)}"\n'
    return texts


def _node_addresses(node: Mapping[str, Any]) -> list[str]:
    """Return the first internal address of each IP family."""
    by_family: dict[bool, str] = {}
    for entry in entries(node.get("status"), "addresses"):
        address = str(entry.get("address")).partition("%")[0]
        if entry.get("type") == "InternalIP" and is_address(address):
            by_family.setdefault(":" in address, address)
    return list(by_family.values())


def _runtime_socket(node: Mapping[str, Any]) -> str:
    socket = str(lookup(node, "metadata", "annotations", SOCKET_ANNOTATION))
    if re.fullmatch(r"unix:///[\w./-]+", socket):
        return socket
    runtime = str(lookup(node, "status", "nodeInfo", "containerRuntimeVersion")).partition(":")[0]
    return _SOCKETS.get(runtime, "unix:///var/run/containerd/containerd.sock")

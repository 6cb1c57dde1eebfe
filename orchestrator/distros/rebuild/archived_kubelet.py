"""The settings with which kubelet will start from a host's archived files.

Source: Kubernetes 1.34, cmd/kubelet/app/server.go. A flag wins over a drop-in, which wins over the main file.
"""

import posixpath
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.backups.host_files import FileKind, HostFile
from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.flags import extract_flags
from orchestrator.core.inventory.inventory import Host
from orchestrator.distros.host_yaml import read_mapping
from orchestrator.distros.rebuild.unit_file import environment_texts, format_properties, read_unit
from orchestrator.distros.unit import parse_service

_KUBEADM_FLAGS = "/var/lib/kubelet/kubeadm-flags.env"
_PACKAGED_DROP_IN = f"""
Environment="KUBELET_KUBECONFIG_ARGS=--kubeconfig=/etc/kubernetes/kubelet.conf"
Environment="KUBELET_CONFIG_ARGS=--config=/var/lib/kubelet/config.yaml"
EnvironmentFile=-{_KUBEADM_FLAGS}
EnvironmentFile=-/etc/default/kubelet
EnvironmentFile=-/etc/sysconfig/kubelet
ExecStart=kubelet $KUBELET_KUBECONFIG_ARGS $KUBELET_CONFIG_ARGS $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS
"""
"""What kubeadm's package installs as `10-kubeadm.conf`, outside the archived directories."""

DEFAULT_UNIT_PATH = "/etc/systemd/system/kubelet.service"


@dataclass(frozen=True, slots=True)
class ArchivedKubelet:
    """kubelet as the archive configures it.

    Attributes:
        program: What its unit starts; empty if the archive configures no kubelet.
        flag_files: The paths of the unit, its drop-ins and its environment files.
        documents: The configuration file and its drop-ins by path, in the order in which kubelet reads them.
    """

    program: str
    flags: Mapping[str, str] = field(repr=False)
    flag_files: tuple[str, ...]
    documents: Mapping[str, Mapping[str, Any]] = field(repr=False)

    def setting(self, flag: str, *keys: str) -> str:
        """Return the value of the flag, or else that at these nested keys. It is empty if neither is set."""
        if flag in self.flags:
            return self.flags[flag]
        for document in reversed(list(self.documents.values())):
            value: Any = document
            for key in keys:
                value = value.get(key) if isinstance(value, dict) else None
            if isinstance(value, str | bool):
                return str(value)
        return ""

    def path(self, flag: str, *keys: str) -> str:
        """Like ``setting``, for a path. In the configuration, a relative path starts at that file's directory."""
        value = self.setting(flag, *keys)
        if not value:
            return ""
        base = "/" if flag in self.flags else posixpath.dirname(self.flags.get("config", "/"))
        return posixpath.normpath(posixpath.join(base, value))

    @property
    def runtime_endpoint(self) -> str:
        return self.setting("container-runtime-endpoint", "containerRuntimeEndpoint")

    @property
    def serving_pair(self) -> tuple[str, str]:
        return self.path("tls-cert-file", "tlsCertFile"), self.path("tls-private-key-file", "tlsPrivateKeyFile")


def kubelet_unit_path(host: Host) -> str:
    return f"{host.paths.units}/{service_name(host.units.kubelet)}"


def read_kubelet(tree: FileTree, unit_path: str = DEFAULT_UNIT_PATH) -> ArchivedKubelet:
    has_own_command = unit_path in tree and len(read_unit(tree, unit_path)["ExecStart"]) > 1
    packaged_path = f"{unit_path}.d/10-kubeadm.conf"
    if _KUBEADM_FLAGS in tree and not has_own_command and packaged_path not in tree:
        packaged = HostFile(packaged_path, FileKind.FILE, 0o644, content=_PACKAGED_DROP_IN.encode())
        tree = FileTree((*tree.files, packaged))
    unit = read_unit(tree, unit_path)
    service = parse_service(format_properties(unit), environment_texts(tree, unit))
    flags = dict(extract_flags(service.argv))
    paths = [flags.get("config", "")]
    if drop_ins := flags.get("config-dir", "").rstrip("/"):
        below = [path for path in tree.texts() if path.startswith(f"{drop_ins}/")]
        paths += [path for path in below if path.endswith(".conf")]
    documents = {path: read_mapping(tree.text(path)) for path in paths if path in tree}
    return ArchivedKubelet(
        program=service.argv[0] if service.argv else "",
        flags=flags,
        flag_files=(unit_path, *tree.glob(f"{unit_path}.d/*.conf"), *service.files),
        documents=documents,
    )

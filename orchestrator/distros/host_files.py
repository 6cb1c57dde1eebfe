"""The files that are needed to rebuild a master on a new machine: its configuration, certificates and keys.

etcd's data is not included. Binaries are not included either, because they come from packages.
"""

import posixpath
import re
from collections.abc import Iterable, Iterator

from orchestrator.core.hosts.distro import MEMBER_ROLES, Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host

KUBERNETES_DIR = "/etc/kubernetes"
KUBELET_DIR = "/var/lib/kubelet"
_KUBELET_CONFIG_FILES = ("config.yaml", "instance-config.yaml", "kubeadm-flags.env", "pki")
"""The configuration files in kubelet's directory. The rest of that directory holds the pods' volumes.

Source: Kubernetes documentation, "Configuring each kubelet in your cluster using kubeadm".
"""
_CLUSTER_DIRECTORY = re.compile("etcd|kube")


def config_paths(distro: Distro, host: Host, facts: HostFacts) -> tuple[str, ...]:
    """Return the files and directories that are needed to rebuild this host. Some may not exist."""
    etcd = distro.etcd.config_paths(host, facts) if host.role in MEMBER_ROLES else ()
    return with_cluster_directories((*etcd, *distro.control.config_paths(host, facts)), facts)


def unit_paths(host: Host, *units: str) -> tuple[str, ...]:
    """Return the paths of these units' files and drop-ins in the directory for locally installed units."""
    return tuple(f"{host.paths.units}/{unit}{suffix}" for unit in units for suffix in ("", ".d"))


def kubelet_paths(host: Host, unit: str) -> tuple[str, ...]:
    """Return the paths of the configuration of kubelet, kubeadm and the static pods."""
    directory = posixpath.dirname(host.paths.manifests)
    config_directory = directory if _is_cluster_directory(directory, (KUBELET_DIR,)) else host.paths.manifests
    defaults = ("/etc/default/kubelet", "/etc/sysconfig/kubelet")
    return (
        KUBERNETES_DIR,
        config_directory,
        *(f"{KUBELET_DIR}/{name}" for name in _KUBELET_CONFIG_FILES),
        *defaults,
        *unit_paths(host, unit),
    )


def member_tls_paths(facts: HostFacts) -> tuple[str, ...]:
    etcd = facts.member.config
    all_tls = (etcd.peer_tls, etcd.client_tls, *etcd.server_files) if etcd else ()
    return tuple(path for tls in all_tls for path in (tls.ca, tls.cert, tls.key))


def with_cluster_directories(paths: Iterable[str], facts: HostFacts) -> tuple[str, ...]:
    """Add the paths' parent directories that belong to the cluster, then drop every path that lies inside another.

    A parent directory is added if its path mentions etcd or kube and it holds no data of etcd or kubelet. Adding the
    whole directory picks up the CA's key, which no flag names.
    """
    return outermost_paths(included for path in paths for included in _with_cluster_directory(path, facts))


def outermost_paths(paths: Iterable[str]) -> tuple[str, ...]:
    """Return the absolute paths that lie inside no other."""
    normalized = sorted({posixpath.normpath(path) for path in paths if path.startswith("/")})
    return tuple(path for path in normalized if not any(path.startswith(f"{other}/") for other in normalized))


def _with_cluster_directory(path: str, facts: HostFacts) -> Iterator[str]:
    yield path
    directory, etcd = posixpath.dirname(path), facts.member.config
    data_paths = (KUBELET_DIR, *((etcd.data, etcd.member_path, etcd.wal_dir) if etcd else ()))
    if _is_cluster_directory(directory, data_paths):
        yield directory


def _is_cluster_directory(directory: str, data_paths: Iterable[str]) -> bool:
    """Return whether a directory is named after etcd or Kubernetes, and is neither a home nor a parent of data."""
    has_data = any(f"{path}/".startswith(f"{directory}/") for path in data_paths if path)
    return bool(_CLUSTER_DIRECTORY.search(directory)) and not has_data and posixpath.dirname(directory) != "/home"

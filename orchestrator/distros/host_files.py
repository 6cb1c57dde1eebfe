"""The files with which a new machine becomes this master: configuration, certificates and keys. Pure.

Data is not among them, nor programs: packages bring those.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.distros.settings import Words

READ = (
    *("cert-file", "key-file", "ca-file", "certfile", "keyfile", "cafile", "config-file", "policy-file", "auth-file"),
    *("kubeconfig", "-config", "-certificate", "-key"),
)
"""Ends of flags that name a file to read (Kubernetes, command line references)."""

KUBERNETES = "/etc/kubernetes"
KUBELET = "/var/lib/kubelet"
_OF_KUBELET = ("config.yaml", "instance-config.yaml", "kubeadm-flags.env", "pki")
"""What kubelet reads from its folder; the rest there are volumes of pods (Kubernetes documentation, "Configuring each
kubelet in your cluster using kubeadm")."""
_OWN_FOLDER = re.compile("etcd|kube")


def of_units(host: Host, *units: str) -> tuple[str, ...]:
    """The files and drop-ins of these units, as far as the operator's tools have written them."""
    return tuple(f"{host.paths.units}/{unit}{end}" for unit in units for end in ("", ".d"))


def of_kubelet(host: Host, unit: str) -> tuple[str, ...]:
    """The configuration of kubelet, kubeadm and the static pods."""
    folder = posixpath.dirname(host.paths.manifests)
    above = folder if _OWN_FOLDER.search(folder) else host.paths.manifests
    defaults = ("/etc/default/kubelet", "/etc/sysconfig/kubelet")
    return (KUBERNETES, above, *(f"{KUBELET}/{name}" for name in _OF_KUBELET), *defaults, *of_units(host, unit))


def of_member(view: HostFacts) -> tuple[str, ...]:
    """The certificates and keys of the member."""
    etcd = view.member.config
    all_tls = (etcd.peer_tls, etcd.client_tls, *etcd.server_files) if etcd else ()
    return tuple(path for tls in all_tls for path in (tls.ca, tls.cert, tls.key))


def named_by(words: Words) -> tuple[str, ...]:
    """The files that a command line names to read."""
    return tuple(value for name, value in words if value.startswith("/") and name.endswith(READ))


def together(paths: Iterable[str], view: HostFacts) -> tuple[str, ...]:
    """Files and folders, none within another. The folder of a file comes along if it is the cluster's own: the key of a
    certificate authority is there, and no flag names it."""
    found = sorted(
        {posixpath.normpath(whole) for path in paths if path[:1] == "/" for whole in _with_folder(path, view)}
    )
    return tuple(path for path in found if not any(path.startswith(f"{other}/") for other in found))


def _with_folder(path: str, view: HostFacts) -> Iterator[str]:
    yield path
    folder, etcd = posixpath.dirname(path), view.member.config
    data = (KUBELET, *((etcd.data, etcd.member_path, etcd.wal_dir) if etcd else ()))
    if _OWN_FOLDER.search(folder) and not any(f"{it}/".startswith(f"{folder}/") for it in data if it):
        yield folder

"""The certificate and key that kubelet's settings name, on a machine for which kubeadm issues new credentials.

kubeadm does not issue this pair. kubelet exits if a named file is missing, and generates its own pair if none is named.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import replace

from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.backups.host_files import HostFile
from orchestrator.core.hosts.rebuild.lost_cluster import KUBELET_PKI
from orchestrator.core.hosts.trust import Certificate
from orchestrator.core.model.rebuild import ServingPair, Successor
from orchestrator.distros.host_yaml import write_document
from orchestrator.distros.rebuild.archived_kubelet import read_kubelet

_MADE_BY_KUBELET = {f"{KUBELET_PKI}/{name}" for name in ("kubelet.crt", "kubelet.key", "kubelet-server-current.pem")}
_KEYS = ("tlsCertFile", "tlsPrivateKeyFile")
_FLAG = re.compile(rb"""(["']?)--tls-(?:cert|private-key)-file(?:=| +)(\\?["']|)[^\s"'\\]*\2\1""")


def choose_serving_pair(
    successor: Successor, archived: Sequence[HostFile], read_certificate: Callable[[FileTree, str], Certificate | None]
) -> Successor:
    """Return the successor with its ``serving_pair``. ``archived`` are the files of its model."""
    tree = FileTree(archived)
    path, _ = read_kubelet(tree).serving_pair
    certificate = read_certificate(tree, path) if path else None
    if not successor.is_issued or certificate is None:  # a pair that the archive lacks must be on the machine
        return successor
    new_names = {successor.renames[name] for name in certificate.names if name in successor.renames}
    names_machine = not certificate.names.isdisjoint((successor.node, successor.address))
    fits_machine = not successor.renames or (names_machine and new_names <= certificate.names)
    is_valid = certificate.state not in ("expired", "unread")
    pair = ServingPair.KEPT if fits_machine and is_valid else ServingPair.OWN
    return replace(successor, serving_pair=pair)


def with_serving_pair(
    files: Sequence[HostFile], archived: Sequence[HostFile], successor: Successor, issued: Iterable[str]
) -> tuple[HostFile, ...]:
    """Complete the successor's ``files``, which lack the credentials among its model's ``archived`` files."""
    if successor.serving_pair is None:
        return tuple(files)
    tree = FileTree(archived)
    named = set(read_kubelet(tree).serving_pair)
    if successor.serving_pair is ServingPair.OWN:
        files = tuple(_without_pair_settings(files))
        # Other files stay, because `kubeadm upgrade` names them again if the cluster's kubelet-config does.
        named -= _MADE_BY_KUBELET
    dropped = {*named, *map(tree.resolve, named)}.difference(issued, (file.path for file in files))
    return (*files, *(file for file in archived if file.path in dropped))


def _without_pair_settings(files: Sequence[HostFile]) -> Iterator[HostFile]:
    tree = FileTree(files)
    kubelet = read_kubelet(tree)
    flag_files = set(map(tree.resolve, kubelet.flag_files))
    documents = {tree.resolve(path): document for path, document in kubelet.documents.items()}
    for file in files:
        document = documents.get(file.path, {})
        if file.path in flag_files:
            yield replace(file, content=_FLAG.sub(b"", file.content))
        elif any(key in document for key in _KEYS):
            kept = {key: value for key, value in document.items() if key not in _KEYS}
            yield replace(file, content=write_document(kept).encode())
        else:
            yield file

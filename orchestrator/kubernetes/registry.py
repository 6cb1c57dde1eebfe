"""Where Kubernetes stores its objects in etcd: ``PREFIX/RESOURCE[/NAMESPACE]/NAME``.

The prefix is the API server's ``--etcd-prefix``, by default `/registry`. A resource whose first part has a dot is
stored below its group; services and endpoints share a folder.

Source: kubernetes/kubernetes staging/src/k8s.io/apiserver/pkg/registry/generic/registry/store.go
(NamespaceKeyFunc), pkg/registry/core/rest/storage_core.go, pkg/controlplane/reconcilers/lease.go (masterleases).
"""

import re
from collections import Counter
from typing import NamedTuple

DEFAULT_PREFIX = b"/registry/"

_KUBECTL_NAMES = {"minions": "nodes", "services/specs": "services", "services/endpoints": "endpoints"}
_SHARED_FOLDER = "services"
_LANDMARK = re.compile(
    rb"(.*?/)(namespaces|masterleases|minions|leases/kube-node-lease|persistentvolumes"
    rb"|persistentvolumeclaims/[^/]+|apiextensions\.k8s\.io/customresourcedefinitions"
    rb"|(?:mutating|validating)webhookconfigurations)",
    re.DOTALL,
)
_NAMESPACES, _KUBE_SYSTEM = b"namespaces", b"kube-system"

OTHER = "other keys"
"""The resource of a key that is not an object of Kubernetes, such as ``compact_rev_key``."""


class ObjectKey(NamedTuple):
    """The parts of a key. ``resource`` is named as in kubectl, with any group: `nodes`, `widgets.example.com`."""

    resource: str
    namespace: str  # "" for cluster-wide objects
    name: str

    @property
    def full_name(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


def read_key(prefix: bytes, key: bytes) -> ObjectKey:
    """Split a key into its parts. ``prefix`` ends with a slash. Bytes that are not UTF-8 become U+FFFD."""
    if not key.startswith(prefix):
        return ObjectKey(OTHER, "", key.decode("utf-8", "replace"))
    first, *rest = key[len(prefix) :].decode("utf-8", "replace").split("/")
    grouped = len(rest) > 1 and ("." in first or first == _SHARED_FOLDER)
    if grouped:
        kind, *rest = rest
        stored = f"{first}/{kind}"
        resource = _KUBECTL_NAMES.get(stored, f"{kind}.{first}")
    else:
        resource = _KUBECTL_NAMES.get(first, first)
    if not rest:
        return ObjectKey(OTHER, "", first)
    return ObjectKey(resource, rest[0] if len(rest) > 1 else "", "/".join(rest[1:] or rest))


class Landmark(NamedTuple):
    """A folder of keys that only Kubernetes writes: the part before it may be the prefix."""

    prefix: bytes
    kind: bytes  # such as b"persistentvolumes"

    def has(self, name: bytes) -> bool:
        """Return whether the key of that name counts: kube-system is the only namespace that every cluster has."""
        return bool(name) and (self.kind != _NAMESPACES or name == _KUBE_SYSTEM)


def landmark(folder: bytes) -> Landmark | None:
    """Recognise a folder, which is a key up to its last slash; None for all that are not landmarks."""
    match = _LANDMARK.fullmatch(folder)
    return Landmark(match[1], match[2]) if match else None


class _Folder:
    """The number of keys in a folder, and of those that show that it is Kubernetes' own."""

    __slots__ = ("keys", "landmark", "votes")

    def __init__(self, name: bytes) -> None:
        self.keys, self.votes, self.landmark = 0, 0, landmark(name)


class Folders:
    """Counts keys by folder, and finds the prefix of Kubernetes' keys among them."""

    def __init__(self) -> None:
        self._folders: dict[bytes, _Folder] = {}

    def add(self, user_key: bytes, _pair: object = None, _revision: int = 0) -> Landmark | None:
        """Count a key. Return its landmark if the key is one of those that only Kubernetes writes."""
        name, _, last = user_key.rpartition(b"/")
        folder = self._folders.get(name)
        if folder is None:
            folder = self._folders[name] = _Folder(name)
        folder.keys += 1
        if folder.landmark is None or not folder.landmark.has(last):
            return None
        folder.votes += 1
        return folder.landmark

    def prefix(self) -> bytes:
        """Return the prefix that has the namespace kube-system, else the one with most kinds, then most keys: a custom
        resource may look like a landmark, but only of one kind. `/registry/` if there is no landmark."""
        kinds: dict[bytes, Counter[bytes]] = {}
        for folder in self._folders.values():
            if folder.landmark and folder.votes:
                prefix, kind = folder.landmark
                kinds.setdefault(prefix, Counter())[kind.partition(b"/")[0]] += folder.votes

        def weight(prefix: bytes) -> tuple[bool, int, int, int]:
            found = kinds[prefix]
            return _NAMESPACES in found, len(found), found.total(), -len(prefix)

        return max(kinds, key=weight, default=DEFAULT_PREFIX)

    def places(self, prefix: bytes) -> dict[bytes, ObjectKey]:
        """Return resource and namespace of each folder."""
        return {name: read_key(prefix, name + b"/") for name in self._folders}

    def objects(self, prefix: bytes) -> Counter[tuple[str, str]]:
        """Return the number of objects by resource and namespace."""
        counts: Counter[tuple[str, str]] = Counter()
        for name, place in self.places(prefix).items():
            counts[place.resource, place.namespace] += self._folders[name].keys
        return counts

    def tenants(self, prefix: bytes) -> dict[str, int]:
        """Return the number of keys below each root folder that is not Kubernetes' own, such as `/calico` or
        `cilium`."""
        found: Counter[str] = Counter()
        for name, folder in self._folders.items():
            if name and not (name + b"/").startswith(prefix):
                root = name[:1] + name[1:].partition(b"/")[0]
                found[root.decode("utf-8", "replace")] += folder.keys
        return dict(sorted(found.items()))

"""Parse the keys under which Kubernetes stores its objects in etcd: ``PREFIX/RESOURCE[/NAMESPACE]/NAME``.

The prefix is the API server's ``--etcd-prefix``, by default `/registry`. For a custom resource, RESOURCE is
`GROUP/PLURAL`, and the group is recognized by the dot in its name. Services and endpoints are both stored under
`services/`.

A key's *directory* is the key up to its last slash.

Source: kubernetes/kubernetes staging/src/k8s.io/apiserver/pkg/registry/generic/registry/store.go
(NamespaceKeyFunc), pkg/registry/core/rest/storage_core.go, pkg/controlplane/reconcilers/lease.go (masterleases).

The key of a built-in resource does not contain its API group, so a table supplies it. Source: kubernetes/kubernetes
v1.20 to v1.37, pkg/kubeapiserver/default_storage_factory_builder.go (SpecialDefaultResourcePrefixes) and the storage
providers in pkg/registry/*/rest/storage_*.go.
"""

import re
from collections import Counter
from typing import NamedTuple

DEFAULT_PREFIX = b"/registry/"

_KUBECTL_NAMES = {"minions": "nodes", "services/specs": "services", "services/endpoints": "endpoints"}
_SHARED_DIRECTORY = "services"
_KNOWN_DIRECTORY = re.compile(
    rb"(.*?/)(namespaces|masterleases|minions|leases/kube-node-lease|persistentvolumes"
    rb"|persistentvolumeclaims/[^/]+|apiextensions\.k8s\.io/customresourcedefinitions"
    rb"|(?:mutating|validating)webhookconfigurations)",
    re.DOTALL,
)
_NAMESPACES, _KUBE_SYSTEM = b"namespaces", b"kube-system"

OTHER_KEYS = "other keys"
"""The resource name for keys that are not Kubernetes objects, such as ``compact_rev_key``."""


class ObjectKey(NamedTuple):
    """The parts of a key. ``resource`` is a plural, with the group if the key has one: `nodes`, `widgets.a.io`."""

    resource: str
    namespace: str  # "" for cluster-wide objects
    name: str

    @property
    def full_name(self) -> str:
        """`NAMESPACE/NAME`, or only the name of a cluster-wide object."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


def parse_key(prefix: bytes, key: bytes) -> ObjectKey:
    """Split a key into its parts. ``prefix`` ends with a slash. Bytes that are not UTF-8 become U+FFFD."""
    if not key.startswith(prefix):
        return ObjectKey(OTHER_KEYS, "", key.decode("utf-8", "replace"))
    first, *rest = key[len(prefix) :].decode("utf-8", "replace").split("/")
    grouped = len(rest) > 1 and ("." in first or first == _SHARED_DIRECTORY)
    if grouped:
        kind, *rest = rest
        stored = f"{first}/{kind}"
        resource = _KUBECTL_NAMES.get(stored, f"{kind}.{first}")
    else:
        resource = _KUBECTL_NAMES.get(first, first)
    if not rest:
        return ObjectKey(OTHER_KEYS, "", first)
    return ObjectKey(resource, rest[0] if len(rest) > 1 else "", "/".join(rest[1:] or rest))


class KnownDirectory(NamedTuple):
    """A key directory that only Kubernetes writes, such as `/registry/minions`.

    ``kind`` is the well-known end of the path. ``prefix`` is the text before it, and may be the API server's prefix.
    """

    prefix: bytes
    kind: bytes  # such as b"persistentvolumes"

    def suggests_prefix(self, name: bytes) -> bool:
        """Return whether a key with this name suggests that ``prefix`` is the API server's.

        Among namespaces, only kube-system counts, because other applications have a `namespaces` directory too.
        """
        return bool(name) and (self.kind != _NAMESPACES or name == _KUBE_SYSTEM)


def known_directory(directory: bytes) -> KnownDirectory | None:
    """Return the prefix and kind of a directory that only Kubernetes writes, or None for any other directory."""
    match = _KNOWN_DIRECTORY.fullmatch(directory)
    return KnownDirectory(match[1], match[2]) if match else None


class _DirectoryCount:
    """The number of keys in a directory, and how many of them (``votes``) are evidence for its prefix."""

    __slots__ = ("keys", "known", "votes")

    def __init__(self, name: bytes) -> None:
        self.keys, self.votes, self.known = 0, 0, known_directory(name)


class KeyCounter:
    """Counts keys by directory, and infers the API server's prefix from them."""

    def __init__(self) -> None:
        self._directories: dict[bytes, _DirectoryCount] = {}

    def add(self, user_key: bytes, _pair: object = None, _revision: int = 0) -> KnownDirectory | None:
        """Count a key. Return its directory if that is a ``KnownDirectory`` and the key suggests its prefix.

        The unused arguments let this method serve as the callback of a key scan.
        """
        name, _, last = user_key.rpartition(b"/")
        directory = self._directories.get(name)
        if directory is None:
            directory = self._directories[name] = _DirectoryCount(name)
        directory.keys += 1
        if directory.known is None or not directory.known.suggests_prefix(last):
            return None
        directory.votes += 1
        return directory.known

    def prefix(self) -> bytes:
        """Return the most likely prefix, or `/registry/` if there is no evidence.

        Candidates are ranked by whether they have the namespace kube-system, then by their number of well-known
        resources, then by their number of keys. Resources rank above keys because a custom resource can mimic one
        well-known directory, but not several.
        """
        kinds: dict[bytes, Counter[bytes]] = {}
        for directory in self._directories.values():
            if directory.known and directory.votes:
                prefix, kind = directory.known
                kinds.setdefault(prefix, Counter())[kind.partition(b"/")[0]] += directory.votes

        def weight(prefix: bytes) -> tuple[bool, int, int, int]:
            votes = kinds[prefix]
            return _NAMESPACES in votes, len(votes), votes.total(), -len(prefix)

        return max(kinds, key=weight, default=DEFAULT_PREFIX)

    def directories(self, prefix: bytes) -> dict[bytes, ObjectKey]:
        """Return the resource and namespace of each directory."""
        return {name: parse_key(prefix, name + b"/") for name in self._directories}

    def objects(self, prefix: bytes) -> Counter[tuple[str, str]]:
        counts: Counter[tuple[str, str]] = Counter()
        for name, key in self.directories(prefix).items():
            counts[key.resource, key.namespace] += self._directories[name].keys
        return counts

    def foreign_prefixes(self, prefix: bytes) -> dict[str, int]:
        """Return the number of keys under each top-level prefix that is not Kubernetes' own, such as `/calico`."""
        counts: Counter[str] = Counter()
        for name, directory in self._directories.items():
            if name and not (name + b"/").startswith(prefix):
                root = name[:1] + name[1:].partition(b"/")[0]
                counts[root.decode("utf-8", "replace")] += directory.keys
        return dict(sorted(counts.items()))


NOT_SERVED = frozenset(("masterleases", "peerserverleases", "ranges", OTHER_KEYS))
"""The resources in etcd that no API serves.

These are the API servers' own leases, the addresses and ports that they allocated, and keys that are not objects.
"""
_BUILT_IN = {
    "": "configmaps endpoints events limitranges namespaces nodes persistentvolumeclaims persistentvolumes pods "
    "podtemplates replicationcontrollers resourcequotas secrets serviceaccounts services",
    "admissionregistration.k8s.io": "mutatingadmissionpolicies mutatingadmissionpolicybindings "
    "mutatingwebhookconfigurations validatingadmissionpolicies "
    "validatingadmissionpolicybindings validatingwebhookconfigurations",
    "apps": "controllerrevisions daemonsets deployments replicasets statefulsets",
    "autoscaling": "horizontalpodautoscalers",
    "batch": "cronjobs jobs",
    "certificates.k8s.io": "certificatesigningrequests clustertrustbundles podcertificaterequests",
    "coordination.k8s.io": "leasecandidates leases",
    "discovery.k8s.io": "endpointslices",
    "flowcontrol.apiserver.k8s.io": "flowschemas prioritylevelconfigurations",
    "internal.apiserver.k8s.io": "storageversions",
    "lifecycle.k8s.io": "evictionrequests",
    "networking.k8s.io": "clustercidrs ingressclasses ingresses ipaddresses networkpolicies servicecidrs",
    "node.k8s.io": "runtimeclasses",
    "policy": "poddisruptionbudgets podsecuritypolicies",
    "rbac.authorization.k8s.io": "clusterrolebindings clusterroles rolebindings roles",
    "resource.k8s.io": "deviceclasses devicetaintrules podschedulingcontexts resourceclaims resourceclaimtemplates "
    "resourceclasses resourcepoolstatusrequests resourceslices",
    "scheduling.k8s.io": "compositepodgroups podgroups priorityclasses workloads",
    "storage.k8s.io": "csidrivers csinodes csistoragecapacities storageclasses volumeattachments "
    "volumeattributesclasses",
    "storagemigration.k8s.io": "storageversionmigrations",
}
_GROUPS = {resource: group for group, resources in _BUILT_IN.items() for resource in resources.split()}
BUILT_IN_GROUPS = frozenset(_BUILT_IN)
_STORED_AS = {"controllers": "replicationcontrollers", "ingress": "ingresses"}
"""Resources that etcd stores under another name. `kubernetes.registry` handles nodes, services and endpoints."""


def api_resource(resource: str) -> str:
    """Return `GROUP/RESOURCE` for the ``resource`` of an ``ObjectKey``, such as `apps/deployments` or `/pods`.

    Return "" if no known API serves the resource, as for address ranges and the leases of API servers.
    """
    name, _, group = resource.partition(".")
    if group:
        return f"{group}/{name}"
    name = _STORED_AS.get(name, name)
    return f"{_GROUPS[name]}/{name}" if name in _GROUPS else ""


def stored_resource(served: str) -> str | None:
    """Reverse `api_resource`. The group of a built-in resource may be `*`. Return None if etcd has no such resource."""
    group, _, name = served.partition("/")
    if name in _GROUPS and group in ("*", _GROUPS[name]):
        return next((stored for stored, plural in _STORED_AS.items() if plural == name), name)
    return f"{name}.{group}" if "." in group else None


def key_directory(resource: str) -> str:
    """Return the path after the prefix under which etcd has the ``resource`` of an ``ObjectKey``."""
    for directory, name in _KUBECTL_NAMES.items():
        if name == resource:
            return directory
    return "/".join(reversed(resource.split(".", 1)))


def singular_resource(resource: str) -> str:
    """Return `configmap` for `configmaps`. A custom resource keeps its plural, as etcd's keys have no singular."""
    if resource.startswith("customresourcedefinitions."):
        return "crd"
    if "." in resource or not api_resource(resource):
        return resource
    plural = api_resource(resource).rpartition("/")[2]
    if plural == "endpoints":
        return plural
    return re.sub(r"(?<=ss)es$|s$", "", re.sub(r"ies$", "y", plural))


_RARELY_SERVED = ("compositepodgroups", "evictionrequests", "podgroups", "resourceclasses", "workloads")
"""Alpha resources whose names popular custom resources use too, such as Kueue's `workloads`."""
BUILT_IN_RESOURCES = frozenset(
    (
        *(_GROUPS.keys() - {*_STORED_AS.values(), *_RARELY_SERVED}),
        *_STORED_AS,
        "apiservices.apiregistration.k8s.io",
        "customresourcedefinitions.apiextensions.k8s.io",
    )
)
"""The resources that every cluster has, named as in an ``ObjectKey``."""

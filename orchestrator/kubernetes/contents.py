"""Summarize the Kubernetes objects of a snapshot: counts, and the objects that matter for a restore.

The field numbers are from ``generated.proto`` in these directories below staging/src/k8s.io in kubernetes/kubernetes:
apimachinery/pkg/apis/meta/v1, api/core/v1 (PersistentVolume, PersistentVolumeClaim, Namespace), api/coordination/v1
(Lease), api/admissionregistration/v1, apiextensions-apiserver/pkg/apis/apiextensions/v1. Field numbers never change
there.
"""

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from copy import replace
from datetime import datetime

from orchestrator.etcd.live import MAX_VALUE_HEADER_BYTES, read_value
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.fields import (
    ENCRYPTED_PREFIX,
    IDENTITY,
    METADATA,
    NAME,
    STATUS,
    UID,
    Field,
    Message,
    ObjectError,
    encryption_key_name,
    get_message,
    get_messages,
    get_text,
    get_texts,
    open_object,
)
from orchestrator.kubernetes.leases import read_lease
from orchestrator.kubernetes.registry import KeyCounter, KnownDirectory, parse_key
from orchestrator.kubernetes.volumes import Pvc, Volume, read_pvc, read_volume

_ENCRYPTED_PREFIX, _PREFIX_SEARCH_BYTES = (
    re.compile(re.escape(ENCRYPTED_PREFIX)),
    MAX_VALUE_HEADER_BYTES + len(ENCRYPTED_PREFIX),
)
_STORED_VERSIONS = Field(3, "storedVersions")
_WEBHOOKS, _FAILURE_POLICY = Field(2, "webhooks"), Field(4, "failurePolicy")


class ObjectCount(Frozen):
    """The number of objects of a resource in a namespace. ``namespace`` is empty for cluster-wide objects."""

    resource: str
    namespace: str
    objects: int


class Definition(Frozen):
    """A CustomResourceDefinition; etcd may hold its objects in any of the stored versions."""

    name: str
    stored_versions: tuple[str, ...]


class Webhook(Frozen):
    """One admission webhook. With policy `Fail`, it blocks matching requests while its server is down.

    ``configuration`` is the name of the webhook configuration object that contains the webhook.
    """

    configuration: str
    kind: str  # "mutating" or "validating"
    name: str
    failure_policy: str


class Encryption(Frozen):
    """The number of objects of one resource that are encrypted at rest with one key.

    ``provider`` is the encryption provider, such as `aescbc`, and ``key`` is the key's name.
    """

    resource: str
    provider: str
    key: str
    objects: int


class Contents(Frozen):
    """A summary of the Kubernetes objects in a snapshot.

    Attributes:
        prefix: The prefix of Kubernetes' keys, such as `/registry/`.
        nodes: The names of the Nodes.
        master_leases: The addresses of the API servers, each of which keeps a lease in etcd.
        claims: The PersistentVolumeClaims.
        definitions: The CustomResourceDefinitions.
        plain_secrets: The number of Secrets that are not encrypted at rest.
        kube_system_uid: The UID of the namespace kube-system, which identifies the cluster.
        newest_renewal_utc: The newest renewal of a kubelet's lease (ISO 8601), which approximates the snapshot's time.
        unreadable: The number of objects that could not be decoded, among the few kinds that this module decodes.
        tenants: The number of keys under each top-level prefix that is not Kubernetes' own, such as `/calico`.
    """

    prefix: str
    objects: tuple[ObjectCount, ...]
    nodes: tuple[str, ...]
    master_leases: tuple[str, ...]
    volumes: tuple[Volume, ...]
    claims: tuple[Pvc, ...]
    definitions: tuple[Definition, ...]
    webhooks: tuple[Webhook, ...]
    encryption: tuple[Encryption, ...]
    plain_secrets: int
    kube_system_uid: str | None
    newest_renewal_utc: str | None
    unreadable: int
    tenants: dict[str, int]

    def with_cluster_facts(self, facts: SnapshotFacts) -> SnapshotFacts:
        """Return etcd's facts about this snapshot, completed with those about its Kubernetes cluster."""
        return replace(
            facts,
            kube_system_uid=self.kube_system_uid,
            newest_renewal_utc=self.newest_renewal_utc,
            api_servers=self.master_leases,
            nodes=self.nodes,
            stored_with=self.encryption_by_resource,
        )

    @property
    def encryption_by_resource(self) -> dict[str, tuple[str, ...]]:
        """Each resource's encryption keys, such as `aescbc key1`, plus `identity` if some objects are unencrypted."""
        plain: Counter[str] = Counter()
        for row in self.objects:
            plain[row.resource] += row.objects
        keys: dict[str, list[str]] = {resource: [] for resource in plain}
        for use in self.encryption:
            plain[use.resource] -= use.objects
            keys.setdefault(use.resource, []).append(f"{use.provider} {use.key}".strip())
        return {resource: (*names, *((IDENTITY,) if plain[resource] > 0 else ())) for resource, names in keys.items()}

    def with_changes(self, values: Mapping[bytes, bytes | None], existing: Collection[bytes]) -> Contents:
        """Return the counts, Nodes and volumes after these writes. None deletes a key. Everything else is unchanged.

        ``existing`` has those of the keys that were live before.
        """
        counts = {(row.resource, row.namespace): row for row in self.objects}
        nodes = set(self.nodes)
        volumes = {volume.name: volume for volume in self.volumes}
        for etcd_key, value in values.items():
            resource, namespace, name = parse_key(self.prefix.encode(), etcd_key)
            row = counts.get((resource, namespace))
            number = (row.objects if row else 0) + (value is not None) - (etcd_key in existing)
            counts[resource, namespace] = ObjectCount(resource=resource, namespace=namespace, objects=number)
            if resource == "nodes" and value:
                nodes.add(name)
            if resource == "persistentvolumes" and value:
                volumes[name] = read_volume(value)
        rows = [counts[place] for place in sorted(counts)]
        return replace(
            self,
            objects=tuple(row for row in rows if row.objects),
            nodes=tuple(sorted(nodes)),
            volumes=tuple(volumes[name] for name in sorted(volumes)),
        )


class ContentsReader:
    """Builds a ``Contents`` from the live keys: call ``add`` for each key, then ``result``.

    PVs and PVCs take most of the time. A caller that needs only the prefix and `with_cluster_facts` can skip them.
    """

    def __init__(self, *, skips_volumes: bool = False) -> None:
        self._readers = _READERS if skips_volumes else _READERS | _VOLUME_READERS
        self._folders = KeyCounter()
        self._encrypted: Counter[tuple[bytes, str, str]] = Counter()
        self._objects: dict[KnownDirectory, list[tuple[bytes, object]]] = {}

    def add(self, user_key: bytes, pair: memoryview, _mod_revision: int) -> None:
        """Count one key. ``pair`` is its mvccpb.KeyValue.

        Raises ``CorruptError`` if ``pair`` is malformed. A malformed Kubernetes object does not raise an error.
        """
        known, encryption = self._folders.add(user_key), None
        if _ENCRYPTED_PREFIX.search(pair, len(user_key), len(user_key) + _PREFIX_SEARCH_BYTES):
            encryption = encryption_key_name(read_value(pair))
        if encryption:
            self._encrypted[user_key.rpartition(b"/")[0], *encryption] += 1
        if known:
            read = None if encryption else self._readers.get(known.kind.partition(b"/")[0])
            self._objects.setdefault(known, []).append((user_key, _read(read, read_value(pair)) if read else None))

    def result(self) -> Contents:
        prefix = self._folders.prefix()
        counts = self._folders.objects(prefix)
        encrypted: Counter[tuple[str, str, str]] = Counter()
        for (folder, provider, key), number in self._encrypted.items():
            encrypted[parse_key(prefix, folder + b"/").resource, provider, key] += number
        secrets = sum(number for (resource, _), number in counts.items() if resource == "secrets")
        hidden = sum(number for (resource, *_), number in encrypted.items() if resource == "secrets")
        renewals = self._values_of(prefix, b"leases/kube-node-lease", datetime)
        return Contents(
            prefix=prefix.decode("utf-8", "replace"),
            objects=tuple(
                ObjectCount(resource=resource, namespace=namespace, objects=number)
                for (resource, namespace), number in sorted(counts.items())
            ),
            nodes=self._names(prefix, b"minions"),
            master_leases=self._names(prefix, b"masterleases"),
            volumes=tuple(self._values_of(prefix, b"persistentvolumes", Volume)),
            claims=tuple(self._values_of(prefix, b"persistentvolumeclaims/", Pvc)),
            definitions=tuple(self._values_of(prefix, b"apiextensions.k8s.io/customresourcedefinitions", Definition)),
            webhooks=tuple(hook for hooks in self._values_of(prefix, b"", tuple) for hook in hooks),
            encryption=tuple(
                Encryption(resource=resource, provider=provider, key=key, objects=number)
                for (resource, provider, key), number in sorted(encrypted.items())
            ),
            plain_secrets=secrets - hidden,
            kube_system_uid=next(iter(self._values_of(prefix, b"namespaces", str)), None) or None,
            newest_renewal_utc=max(renewals).isoformat() if renewals else None,
            unreadable=len(self._values_of(prefix, b"", ObjectError)),
            tenants=self._folders.foreign_prefixes(prefix),
        )

    def _values_of[T](self, prefix: bytes, kind: bytes, wanted: type[T]) -> list[T]:
        """Return the objects of the ``wanted`` type whose resource starts with ``kind``, sorted by key."""
        matches = sorted(
            (key, value)
            for known, values in self._objects.items()
            if known.prefix == prefix and known.kind.startswith(kind)
            for key, value in values
            if isinstance(value, wanted)
        )
        return [value for _, value in matches if isinstance(value, wanted)]

    def _names(self, prefix: bytes, kind: bytes) -> tuple[str, ...]:
        return tuple(
            sorted(parse_key(prefix, key).name for key, _ in self._objects.get(KnownDirectory(prefix, kind), ()))
        )


def _read(reader: Callable[[bytes], object], value: bytes) -> object:
    """Return what ``reader`` decodes from the value, or the ``ObjectError`` that it raises."""
    try:
        return reader(value)
    except ObjectError as error:
        return error


def _definition(value: bytes) -> Definition:
    definition = open_object(value)
    name = get_text(definition, METADATA, NAME)
    return Definition(name=name, stored_versions=get_texts(get_message(definition, STATUS), _STORED_VERSIONS))


def _webhooks(kind: str) -> Callable[[bytes], tuple[Webhook, ...]]:
    def read(value: bytes) -> tuple[Webhook, ...]:
        configuration = open_object(value)
        return tuple(_hooks(kind, get_text(configuration, METADATA, NAME), get_messages(configuration, _WEBHOOKS)))

    return read


def _hooks(kind: str, configuration: str, hooks: Iterable[Message]) -> Iterable[Webhook]:
    for hook in hooks:
        policy = get_text(hook, _FAILURE_POLICY)
        yield Webhook(configuration=configuration, kind=kind, name=get_text(hook, NAME), failure_policy=policy)


def read_uid(value: bytes) -> str:
    """Return the UID of an object of any kind. Raises ``ObjectError``."""
    return get_text(open_object(value), METADATA, UID)


_READERS: dict[bytes, Callable[[bytes], object]] = {
    b"leases": lambda value: read_lease(value).renewed_at_utc,
    b"apiextensions.k8s.io": _definition,
    b"mutatingwebhookconfigurations": _webhooks("mutating"),
    b"validatingwebhookconfigurations": _webhooks("validating"),
    b"namespaces": read_uid,
}
"""The reader for each well-known resource. Nodes and master leases need none, because only their names matter."""
_VOLUME_READERS: dict[bytes, Callable[[bytes], object]] = {
    b"persistentvolumes": read_volume,
    b"persistentvolumeclaims": read_pvc,
}

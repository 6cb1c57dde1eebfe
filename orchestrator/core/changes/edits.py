"""Describe each write of a WAL as an edit of an object: what it replaced, who made it, and whether a controller did."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache, lru_cache, partial
from typing import Any

from orchestrator.core.changes.changes import ROUTINE_RESOURCES, ChangeVerb
from orchestrator.core.changes.helm import HOOK_ANNOTATION, VERB_BY_STATUS, ChartObject, chart_objects, recorded_release
from orchestrator.core.changes.inference import LoggedWrite
from orchestrator.core.objects.authors import Author, find_author, is_control_plane, managers_of, time_within
from orchestrator.core.objects.derived import USUALLY_DERIVED, presumed_source
from orchestrator.core.objects.differences import without_bookkeeping
from orchestrator.kubernetes.fields import Decrypt, ObjectError, is_being_deleted, without_deletion_mark, without_keys
from orchestrator.kubernetes.registry import ObjectKey, parse_key
from orchestrator.kubernetes.schema import Schema
from orchestrator.kubernetes.status_updates import read_status_update

Json = Any
Object = Mapping[str, Json]

_MAINTAINED_BY_CONTROLLERS = frozenset(
    (
        *("certificatesigningrequests", "controllerrevisions", "csinodes", "csistoragecapacities", "endpoints"),
        *("endpointslices", "ipaddresses", "replicasets", "resourceslices", "volumeattachments"),
    )
)
"""Resources whose objects a controller creates and deletes, unless their field managers show otherwise."""
_DISPOSABLE = _MAINTAINED_BY_CONTROLLERS | ROUTINE_RESOURCES | {"jobs", "pods", "resourceclaims"}
"""Resources whose objects their owner deletes in the normal course of things."""
_AUTOMATIC_TAINTS = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/")
_MANUAL_TAINT = "node.kubernetes.io/out-of-service"
_AUTOMATIC_API_SERVICE = "kube-aggregator.kubernetes.io/automanaged"


@dataclass(frozen=True, slots=True)
class ObjectReader:
    schema: Schema
    decrypt: Decrypt = without_keys

    def read(self, value: bytes | None, etcd_key: bytes, *, only_metadata: bool = False) -> Object | None:
        """Return the object, or None if there is no value, or it cannot be decrypted or decoded."""
        if not value:
            return None
        try:
            decoded, _ = self.schema.decode(self.decrypt(value, etcd_key), only_metadata=only_metadata)
        except ObjectError:
            return None
        return decoded if isinstance(decoded.get("metadata"), dict) else None


@dataclass(slots=True)  # a frozen one takes five times as long to create
class Edit:
    """One write of one object. A deletion that takes several writes is its first; the others are by controllers.

    Attributes:
        old: The stored value that the write replaced; None for a creation, and if no source has it.
        author: It may be unknown for an update that changed only the status.
        is_by_controller: Whether the cluster made the write by itself.
        is_substantial: False for an update that changed only the status, or continued a deletion.
        owners: The UIDs of the object's owners.
        release: The namespace and the name of the Helm release that the object belongs to.
        release_status: If the object is Helm's record of that release, its status.
        read_chart: For the record of a Helm command at work, returns the objects that it names. Few need this.
        is_hook: Whether the object is a Helm hook. A hook does not name its release.
    """

    key: ObjectKey
    verb: ChangeVerb
    write: LoggedWrite = field(repr=False)
    old: bytes | None = field(repr=False)
    author: Author = Author()  # noqa: RUF009 - immutable
    is_by_controller: bool = False
    is_substantial: bool = True
    uid: str = ""
    owners: tuple[str, ...] = ()
    release: tuple[str, str] | None = None
    release_status: str = ""
    read_chart: Callable[[], tuple[ChartObject, ...]] = field(default=tuple, repr=False)
    is_hook: bool = False

    @property
    def revision(self) -> int:
        return self.write.revision

    @property
    def deletes_lasting_dependent(self) -> bool:
        """Whether this deletes an object that normally lives as long as its owner, such as an operator's Secret."""
        return self.verb.is_deletion and bool(self.owners) and self.key.resource not in _DISPOSABLE

    @property
    def may_delete_handmade_object(self) -> bool:
        """Whether only its kind suggests that the deleted object was a controller's."""
        return self.verb.is_deletion and self.lacks_old and self.key.resource in USUALLY_DERIVED

    @property
    def lacks_old(self) -> bool:
        return self.old is None and self.verb is not ChangeVerb.CREATED


def find_edits(
    writes: Iterable[LoggedWrite], prefix: bytes, reader: ObjectReader, earlier: Mapping[bytes, bytes], first: int = 0
) -> Iterator[Edit]:
    """Yield the edits from the revision ``first`` on. Decoding takes most of the time, so earlier ones are skipped.

    The exception is the deletion of a namespace or a CRD, which explains the deletions that follow it.
    """
    values: dict[bytes, bytes | None] = dict(earlier)
    key_of = lru_cache(maxsize=1 << 14)(partial(parse_key, prefix))  # few objects get most of the writes
    doubtful: dict[tuple[bytes, int], bytes | None] = {}
    for write in writes:
        if write.is_doubtful:
            doubtful[write.key, write.revision] = write.value
            continue
        if doubtful and (created := doubtful.pop((write.key, write.expected), None)):  # it did succeed
            values[write.key] = created
        key = key_of(write.key)
        old, values[write.key] = None if write.is_creation else values.get(write.key), write.value
        if write.revision >= first or key.resource.partition(".")[0] in ("namespaces", "customresourcedefinitions"):
            yield _describe(key, write, old, reader)


def _describe(key: ObjectKey, write: LoggedWrite, old: bytes | None, reader: ObjectReader) -> Edit:
    plain = reader.decrypt(write.value, write.key) if write.value else b""
    if old and (same := read_status_update(reader.decrypt(old, write.key), plain, reader.schema)):
        uid, owners = same
        return Edit(
            key, ChangeVerb.UPDATED, write, old, is_by_controller=True, is_substantial=False, uid=uid, owners=owners
        )
    only_metadata = not (old and plain) and key.resource != "persistentvolumes"  # see `_is_automatic`
    before = reader.read(old, write.key, only_metadata=only_metadata)
    after = reader.read(write.value, write.key, only_metadata=only_metadata)
    author, is_substantial = Author(), True
    if write.value is None or (after["metadata"].get("deletionTimestamp") if after else is_being_deleted(plain)):
        verb = ChangeVerb.DELETED if write.value is None else ChangeVerb.DELETING
        is_substantial = not (before and before["metadata"].get("deletionTimestamp"))
        if old is None and plain:  # the write that sets the deletion timestamp has the whole object
            old = without_deletion_mark(plain)
    else:
        is_creation = write.is_creation or (old is None and _is_new(after, write))
        verb = ChangeVerb.CREATED if is_creation else ChangeVerb.UPDATED
        if after:
            author = find_author({} if is_creation else before, after, (write.time_s, write.until_s))
            is_substantial = _content(before) != _content(after) if before else not author.wrote_status
    value = after or before or {"metadata": {}}
    references = [owner for owner in value["metadata"].get("ownerReferences") or () if isinstance(owner, Mapping)]
    is_owned = any(owner.get("controller") for owner in references) and not author.name.startswith("kubectl")
    is_by_controller = is_owned or is_control_plane(author.name) or _is_automatic(key, verb, value)
    if key.resource == "nodes" and before and after and not author.name:  # a removal records no author
        is_by_controller |= _without_automatic_taints(before) == _without_automatic_taints(after)
    release, status = _helm_release(key, value)
    return Edit(
        key,
        verb,
        write,
        old,
        author,
        is_by_controller or not is_substantial,
        is_substantial,
        str(value["metadata"].get("uid") or ""),
        tuple(str(owner.get("uid")) for owner in references),
        release,
        status,
        cache(partial(_read_chart, key, write, reader)) if status in VERB_BY_STATUS else tuple,
        HOOK_ANNOTATION in _texts(value, "annotations"),
    )


def _read_chart(key: ObjectKey, write: LoggedWrite, reader: ObjectReader) -> tuple[ChartObject, ...]:
    return chart_objects(key, reader.read(write.value, write.key) or {})


def _is_new(value: Object | None, write: LoggedWrite) -> bool:
    """Return whether a write that names no earlier revision stores an object that was created just then."""
    if write.expected or value is None:
        return False
    return time_within(value["metadata"].get("creationTimestamp"), (write.time_s, write.until_s)) is not None


def _without_automatic_taints(node: Object) -> Object:
    """Drop the taints by which the node controllers mirror a node's conditions."""
    spec = node.get("spec") or {}
    taints = [
        taint
        for taint in spec.get("taints") or ()
        if taint.get("key") == _MANUAL_TAINT or not str(taint.get("key")).startswith(_AUTOMATIC_TAINTS)
    ]
    return {**_content(node), "spec": {**spec, "taints": taints}}


def _content(value: Object) -> Object:
    return {name: part for name, part in without_bookkeeping(value).items() if name != "status"}


def _is_automatic(key: ObjectKey, verb: ChangeVerb, value: Object) -> bool:
    """Return whether the cluster makes such a write by itself, although nothing in the object says so."""
    if key.resource in ROUTINE_RESOURCES or _AUTOMATIC_API_SERVICE in _texts(value, "labels"):
        return True
    if key.resource in USUALLY_DERIVED and not value["metadata"]:
        return presumed_source(key) is not None
    if key.resource in _MAINTAINED_BY_CONTROLLERS:
        return all(map(is_control_plane, managers_of(value)))
    if key.resource == "persistentvolumes" and verb.is_deletion:  # its provisioner has deleted the disk
        policy, phase = (value.get("spec") or {}).get("persistentVolumeReclaimPolicy"), value.get("status") or {}
        return (policy, phase.get("phase")) == ("Delete", "Released")
    # The controller manager creates an account in each namespace, and one for each of its controllers.
    is_own_account = key.resource == "serviceaccounts" and (key.name == "default" or key.namespace == "kube-system")
    return is_own_account and verb is ChangeVerb.CREATED and not managers_of(value)


def _helm_release(key: ObjectKey, value: Object) -> tuple[tuple[str, str] | None, str]:
    if release := recorded_release(key):
        return (key.namespace, release), str(_texts(value, "labels").get("status", ""))
    annotations = _texts(value, "annotations")
    if name := annotations.get("meta.helm.sh/release-name"):
        return (str(annotations.get("meta.helm.sh/release-namespace")), str(name)), ""
    return None, ""


def _texts(value: Object, part: str) -> Mapping[str, Json]:
    texts = value["metadata"].get(part)
    return texts if isinstance(texts, Mapping) else {}

"""Describe each write of a WAL as an edit of an object: what it replaced, who made it, and whether a controller did."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache, lru_cache, partial
from typing import Any

from orchestrator.core.changes.changes import ChangeVerb
from orchestrator.core.changes.helm import HOOK_ANNOTATION, VERB_BY_STATUS, ChartObject, chart_objects, recorded_release
from orchestrator.core.changes.inference import LoggedWrite
from orchestrator.core.changes.origin import DISPOSABLE, AuthorKind, content, find_origin, metadata_texts, owners_of
from orchestrator.core.objects.authors import Author, find_author, time_within
from orchestrator.core.objects.derived import USUALLY_DERIVED
from orchestrator.kubernetes.deletion import is_being_deleted, without_deletion_mark
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, PROTOBUF_PREFIX, Decrypt, ObjectError, without_keys
from orchestrator.kubernetes.metadata import read_metadata
from orchestrator.kubernetes.registry import ObjectKey, parse_key
from orchestrator.kubernetes.schema import Schema
from orchestrator.kubernetes.status_updates import RECENT_VALUES, read_status_update, without_same_spec

Json = Any
Object = Mapping[str, Json]


@dataclass(frozen=True, slots=True)
class ObjectReader:
    schema: Schema
    decrypt: Decrypt = without_keys

    def plaintext(self, value: bytes, etcd_key: bytes) -> bytes:
        return self.decrypt(value, etcd_key) if value.startswith(ENCRYPTED_PREFIX) else value

    def read(
        self, value: bytes | None, etcd_key: bytes, *, only_metadata: bool = False, shares_parts: bool = False
    ) -> Object | None:
        """Return the object, or None if there is no value, or it cannot be decrypted or decoded."""
        if not value:
            return None
        try:
            plain = self.plaintext(value, etcd_key)
            if only_metadata and plain.startswith(PROTOBUF_PREFIX):
                return {"metadata": read_metadata(plain)}
            decoded, _ = self.schema.decode(plain, shares_parts=shares_parts)
        except ObjectError:
            return None
        return decoded if isinstance(decoded.get("metadata"), dict) else None


@dataclass(slots=True)  # a frozen one takes five times as long to create
class Edit:
    """One write of one object. If a deletion takes several writes, all but the first count as the controllers'.

    Attributes:
        old: The stored value that the write replaced; None for a creation, and if no source has it.
        author: It may be unknown for an update that changed only the status.
        is_substantial: False for an update that changed only the status, or continued a deletion.
        owners: The UIDs of the object's owners.
        release: The namespace and the name of the Helm release that the object belongs to.
        release_status: If the object is Helm's record of that release, its status.
        read_chart: For the record of a running Helm command, returns the objects that it lists. Rarely needed.
        is_hook: Whether the object is a Helm hook. A hook does not name its release.
    """

    key: ObjectKey
    verb: ChangeVerb
    write: LoggedWrite = field(repr=False)
    old: bytes | None = field(repr=False)
    author: Author = Author()  # noqa: RUF009 - immutable
    origin: AuthorKind = AuthorKind.CONTROLLER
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
    def is_by_controller(self) -> bool:
        return self.origin is AuthorKind.CONTROLLER

    @property
    def deletes_lasting_dependent(self) -> bool:
        """Whether this deletes an object that normally lives as long as its owner, such as an operator's Secret."""
        return self.verb.is_deletion and bool(self.owners) and self.key.resource not in DISPOSABLE

    @property
    def may_delete_handmade_object(self) -> bool:
        """Whether the deleted object may have been created manually, although controllers usually manage its kind."""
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
    read = lru_cache(maxsize=RECENT_VALUES)(partial(reader.read, shares_parts=True))
    doubtful: dict[tuple[bytes, int], bytes | None] = {}
    for write in writes:
        if write.is_doubtful:
            doubtful[write.key, write.revision] = write.value
            continue
        if doubtful and (created := doubtful.pop((write.key, write.expected), None)):  # it did succeed
            values[write.key] = created
        key = key_of(write.key)
        old = None if write.is_creation else values.get(write.key)
        values[write.key] = write.value
        if write.revision >= first or key.resource.partition(".")[0] in ("namespaces", "customresourcedefinitions"):
            yield _describe(key, write, old, reader, read)


def by_object(edits: Iterable[Edit]) -> dict[ObjectKey, list[Edit]]:
    writes = defaultdict(list)
    for edit in edits:
        writes[edit.key].append(edit)
    return writes


def _describe(
    key: ObjectKey, write: LoggedWrite, old: bytes | None, reader: ObjectReader, read: Callable[..., Object | None]
) -> Edit:
    plain = reader.plaintext(write.value, write.key) if write.value else b""
    plain_old = reader.plaintext(old, write.key) if old else b""
    if same := read_status_update(plain_old, plain, reader.schema):
        uid, owners = same
        return Edit(key, ChangeVerb.UPDATED, write, old, is_substantial=False, uid=uid, owners=owners)
    only_metadata = False
    compared = (plain_old, plain)
    if key.resource != "persistentvolumes":  # `find_origin` reads a volume's spec
        only_metadata = not (old and plain)
        compared = without_same_spec(plain_old, plain, reader.schema)
    before, after = (read(part, write.key, only_metadata=only_metadata) if part else None for part in compared)
    edit = Edit(key, ChangeVerb.UPDATED, write, old)
    if write.value is None or (after["metadata"].get("deletionTimestamp") if after else is_being_deleted(plain)):
        edit.verb = ChangeVerb.DELETED if write.value is None else ChangeVerb.DELETING
        edit.is_substantial = not (before and before["metadata"].get("deletionTimestamp"))
        if old is None and plain and is_being_deleted(plain):  # the write that sets the mark has the whole object
            edit.old = without_deletion_mark(plain)
    else:
        if write.is_creation or (old is None and _is_new(after, write)):
            edit.verb = ChangeVerb.CREATED
        if after:
            replaced = {} if edit.verb is ChangeVerb.CREATED else before
            edit.author = find_author(replaced, after, (write.time_s, write.until_s))
            edit.is_substantial = content(before) != content(after) if before else not edit.author.wrote_status
    value = after or before or {"metadata": {}}
    if edit.is_substantial:
        edit.origin = find_origin(key, edit.verb, edit.author, before, value)
    _add_relations(edit, value, reader)
    return edit


def _add_relations(edit: Edit, value: Object, reader: ObjectReader) -> None:
    edit.uid = str(value["metadata"].get("uid") or "")
    edit.owners = tuple(str(owner.get("uid")) for owner in owners_of(value))
    edit.release, edit.release_status = _helm_release(edit.key, value)
    edit.is_hook = HOOK_ANNOTATION in metadata_texts(value, "annotations")
    if edit.release_status in VERB_BY_STATUS:
        edit.read_chart = cache(partial(_read_chart, edit.key, edit.write, reader))


def _read_chart(key: ObjectKey, write: LoggedWrite, reader: ObjectReader) -> tuple[ChartObject, ...]:
    return chart_objects(key, reader.read(write.value, write.key) or {})


def _is_new(value: Object | None, write: LoggedWrite) -> bool:
    """Return whether a write that does not specify an earlier revision stores a newly created object."""
    if write.expected or value is None:
        return False
    return time_within(value["metadata"].get("creationTimestamp"), (write.time_s, write.until_s)) is not None


def _helm_release(key: ObjectKey, value: Object) -> tuple[tuple[str, str] | None, str]:
    if release := recorded_release(key):
        return (key.namespace, release), str(metadata_texts(value, "labels").get("status", ""))
    annotations = metadata_texts(value, "annotations")
    if name := annotations.get("meta.helm.sh/release-name"):
        return (str(annotations.get("meta.helm.sh/release-namespace")), str(name)), ""
    return None, ""

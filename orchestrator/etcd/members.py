"""Parsers for the JSON responses of a running member.

The peer port serves three requests, even without a quorum:

- ``GET /members``, whose response has the cluster id in the header ``X-Etcd-Cluster-Id``
- ``GET /members/hashkv``, with the request body ``{"revision": R}``
- ``GET /version``

The client port serves ``GET /health``. Its gRPC gateway serves ``POST /v3/kv/range`` and
``POST /v3/maintenance/status``. The gateway writes numbers as strings and bytes as base64, and omits zeros.

Source: etcd v3.6.14 server/etcdserver/api/etcdhttp/{peer,health,version}.go, server/etcdserver/corrupt.go
(hashKVHandler), api/etcdserverpb/rpc.proto.
"""

from base64 import b64decode
from dataclasses import dataclass
from typing import Annotated, Any, TypeForm

from pydantic import (
    AliasPath,
    BeforeValidator,
    ConfigDict,
    Field,
    TypeAdapter,
    ValidationError,
)
from pydantic_core import from_json

from orchestrator.etcd.ids import hex_id
from orchestrator.frozen import Frozen
from orchestrator.reasons import json_fault, model_fault

_SHOWN_CHARACTERS = 200
_adapters: dict[object, TypeAdapter[Any]] = {}


class ResponseError(ValueError):
    """A member's response is malformed. The message gives the reason and quotes the start of the response."""


def _as_hex(number: object) -> str:
    """Convert an id to hexadecimal: etcd's JSON writes ids as decimal numbers, or as strings of them."""
    if isinstance(number, int | str):
        return hex_id(int(number))
    raise ValueError("an id must be a number")


def _from_base64(text: object) -> bytes:
    if isinstance(text, str):
        return b64decode(text, validate=True)
    raise ValueError("bytes must be base64")


HexId = Annotated[str, BeforeValidator(_as_hex)]
Bytes = Annotated[bytes, BeforeValidator(_from_base64)]
type BoundedList[T] = Annotated[tuple[T, ...], Field(fail_fast=True, max_length=20_000)]
"""A list of limited length, so that a huge response cannot exhaust memory: each item takes about a kilobyte."""


class _Response(Frozen):
    """The base of all responses. Unknown fields are ignored, because later versions of etcd add some."""

    model_config = ConfigDict(extra="ignore", populate_by_name=True)


class ListedMember(_Response):
    """A member of the cluster as its peers know it. ``name`` is empty until the member's first start."""

    id: HexId
    name: str = ""
    peer_urls: BoundedList[str] = Field(validation_alias="peerURLs")
    client_urls: BoundedList[str] = Field(default=(), validation_alias="clientURLs")
    is_learner: bool = Field(default=False, validation_alias="isLearner")


class HashKv(_Response):
    """The hash of a member's keyspace.

    ``revision`` comes from the response's header. It is the hashed revision if the latest one was requested.
    ``compacted_revision`` is -1 if the member never compacted.
    """

    revision: int = Field(validation_alias=AliasPath("header", "revision"), ge=1)
    compacted_revision: int = Field(validation_alias="compact_revision")
    hash_kv: int = Field(default=0, validation_alias="hash", ge=0, lt=1 << 32)


class ReportedVersions(_Response):
    """The versions of a member and its cluster. ``cluster`` is "not_decided" until the cluster has a leader."""

    server: str = Field(validation_alias="etcdserver")
    cluster: str = Field(default="", validation_alias="etcdcluster")


class Health(_Response):
    healthy: bool = Field(validation_alias="health")
    reason: str = ""


class Status(_Response):
    """The status of a member.

    Attributes:
        size_bytes: The size of the database file.
        used_bytes: The part of that size that is in use. Defragmentation frees the rest.
        leader: The leader's id, or None if there is no leader.
        errors: Alarms in protobuf's text format, plus `etcdserver: no leader` if there is no leader.
    """

    cluster_id: HexId = Field(validation_alias=AliasPath("header", "cluster_id"))
    member_id: HexId = Field(validation_alias=AliasPath("header", "member_id"))
    revision: int = Field(default=0, validation_alias=AliasPath("header", "revision"))
    version: str
    size_bytes: int = Field(default=0, validation_alias="dbSize")
    used_bytes: int = Field(default=0, validation_alias="dbSizeInUse")
    leader: HexId | None = None
    errors: BoundedList[str] = ()


class _Alarm(_Response):
    alarm: str


class _Alarms(_Response):
    alarms: BoundedList[_Alarm] = ()
    error: None = None  # Without alarms the response is `{}`, so only this field distinguishes a failure from it.


@dataclass(frozen=True, slots=True)
class KeyValue:
    """One key of a range. A response has thousands, and pydantic models would take over twice the memory."""

    key: Bytes
    value: Bytes = b""
    create_revision: int = 0
    mod_revision: int = 0
    lease: int = 0


class Range(_Response):
    """The keys of a range. ``count`` is the number of keys in the range; ``kvs`` may hold fewer because of a limit."""

    revision: int = Field(validation_alias=AliasPath("header", "revision"))
    cluster_id: HexId | None = Field(default=None, validation_alias=AliasPath("header", "cluster_id"))
    count: int = 0
    kvs: BoundedList[KeyValue] = ()


class LeaseTime(_Response):
    """The state of an etcd lease. If etcd does not know the lease, ``granted_s`` is 0."""

    id: int = Field(validation_alias="ID")
    remaining_s: int = Field(default=0, validation_alias="TTL")
    granted_s: int = Field(default=0, validation_alias="grantedTTL")


class _Read(_Response):
    kvs: BoundedList[KeyValue] = Field(default=(), validation_alias=AliasPath("response_range", "kvs"))


class _Reads(_Response):
    responses: BoundedList[_Read]


def parse_members(body: str) -> tuple[ListedMember, ...]:
    """Parse the peer port's ``/members``. Raises ``ResponseError``, like all parsers here."""
    return _parse(BoundedList[ListedMember], "/members", body)


def parse_hash_kv(body: str) -> HashKv:
    """Parse the peer port's ``/members/hashkv``; a future or compacted revision is a ``ResponseError``."""
    return _parse(HashKv, "/members/hashkv", body)


def parse_versions(body: str) -> ReportedVersions:
    """Parse ``/version``, which both ports serve."""
    return _parse(ReportedVersions, "/version", body)


def parse_health(body: str) -> Health:
    """Parse ``/health``, whose JSON is the same with status 200 and 503."""
    return _parse(Health, "/health", body)


def parse_status(body: str) -> Status:
    """Parse the gateway's ``/v3/maintenance/status``."""
    return _parse(Status, "/v3/maintenance/status", body)


def parse_alarms(body: str) -> tuple[str, ...]:
    """Parse the gateway's ``/v3/maintenance/alarm`` into names, such as `NOSPACE`."""
    return tuple(entry.alarm for entry in _parse(_Alarms, "/v3/maintenance/alarm", body).alarms)


def parse_range(body: str) -> Range:
    """Parse the gateway's ``/v3/kv/range``."""
    return _parse(Range, "/v3/kv/range", body)


def parse_lease_time(body: str) -> LeaseTime:
    """Parse the gateway's ``/v3/kv/lease/timetolive``."""
    return _parse(LeaseTime, "/v3/kv/lease/timetolive", body)


def parse_reads(body: str) -> dict[bytes, bytes]:
    """Parse the gateway's ``/v3/kv/txn`` for a transaction that only reads, into values by key."""
    reads = _parse(_Reads, "/v3/kv/txn", body).responses
    return {pair.key: pair.value for read in reads for pair in read.kvs}


def _adapter[T](kind: TypeForm[T]) -> TypeAdapter[T]:
    """Return the cached validator of a type. Building one takes longer than parsing a hundred responses."""
    if kind not in _adapters:
        _adapters[kind] = TypeAdapter(kind)
    return _adapters[kind]


def _parse[T](kind: TypeForm[T], path: str, body: str) -> T:
    try:
        return _adapter(kind).validate_python(from_json(body))  # `validate_json` copies its input into each error
    except ValidationError as error:
        reason = model_fault(error)
    except ValueError as error:
        reason = json_fault(error)
    raise ResponseError(f"invalid response from etcd on {path}: {reason}; it begins with {body[:_SHOWN_CHARACTERS]!r}")

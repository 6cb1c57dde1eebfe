"""Decode the client requests in Raft entries.

Any field that is not known here raises ``UnsupportedError``, because it could change what the request does.
"""

from collections.abc import Iterator
from enum import IntEnum
from itertools import islice
from typing import NamedTuple

from google.protobuf.unknown_fields import UnknownFieldSet

from orchestrator.etcd import wire
from orchestrator.etcd.messages import WITHOUT_EFFECT, DecodeError, Message, parse_request, parse_usual

_ID, _V2_REQUEST, _TXN, _HEADER = 1, 2, 6, 100
_MALFORMED = "a malformed request"
_AUTH_CHANGES = range(1000, 1300)
_MAX_NESTING = 16
_MAX_TXN_PARTS = 100_000
"""The limit on the conditions and operations in one request, nested ones included. etcd's default limit is 128 for each
list of a transaction."""
_HIGHEST_REQUEST = 9999
_TOO_DEEP = f"a transaction that is nested more than {_MAX_NESTING} times"
_UNKNOWN_IN = {
    "Txn": "a transaction with an unknown field",
    "Compare": "a comparison with an unknown field",
    "Operation": "a transaction with an unknown operation",
}


class UnsupportedError(ValueError):
    """The request is malformed, or its effect cannot be determined with certainty."""


class Put(NamedTuple):
    """Write one key. With ``ignore_value`` or ``ignore_lease``, the key keeps its present value or lease."""

    key: bytes
    value: bytes
    lease: int = 0
    ignore_value: bool = False
    ignore_lease: bool = False


class DeleteRange(NamedTuple):
    """Delete ``key``, or the keys from it up to ``range_end``. A ``range_end`` of one zero byte means no limit."""

    key: bytes
    range_end: bytes = b""


class Read(NamedTuple):
    """A read inside a transaction. It matters only because an invalid ``revision`` fails the transaction."""

    revision: int


class CompareTarget(IntEnum):
    VERSION, CREATE, MOD, VALUE, LEASE = range(5)


class CompareOperator(IntEnum):
    EQUAL, GREATER, LESS, NOT_EQUAL = range(4)


class Compare(NamedTuple):
    """One condition of a transaction, on a key or a range of keys."""

    key: bytes
    range_end: bytes
    target: CompareTarget
    operator: CompareOperator
    operand: int | bytes


class Txn(NamedTuple):
    """A transaction, which runs ``success`` if all conditions hold, and otherwise ``failure``."""

    conditions: list[Compare]
    success: list[Operation]
    failure: list[Operation]


class Compaction(NamedTuple):
    """Discard the history before a revision."""

    revision: int


class LeaseGrant(NamedTuple):
    lease: int
    ttl_s: int


class LeaseRevoke(NamedTuple):
    """Delete a lease with its keys. The leader sends this when a lease expires."""

    lease: int


class AlarmChange(NamedTuple):
    """Raise or clear one member's alarm. ``alarm`` is 1 for NOSPACE and 2 for CORRUPT."""

    is_raised: bool
    member: int
    alarm: int


Operation = Put | DeleteRange | Read | Txn
Maintenance = Compaction | LeaseGrant | LeaseRevoke | AlarmChange
"""The requests that are not key-value operations or transactions."""
Request = Txn | Put | DeleteRange | Maintenance
_TARGETS, _OPERATORS = dict(enumerate(CompareTarget)), dict(enumerate(CompareOperator))
_MOD = CompareTarget.MOD.value
_OPERANDS = {target.value: target.name.lower() for target in CompareTarget}


def decode_request(data: bytes) -> Request | None:
    """Return the request in a normal entry, or None if it changes no key, lease or alarm.

    Raises ``UnsupportedError``.
    """
    try:
        if len(data) > 2 * _MAX_TXN_PARTS:  # a part takes two bytes or more, and about a hundred once it is parsed
            _require_few_parts(memoryview(data))
        if (message := _parse_unless_v2(data)) is None:
            return None
        size_bytes = message.ByteSize()
        message.DiscardUnknownFields()
        if message.ByteSize() != size_bytes:
            raise UnsupportedError(_describe_unknown(parse_request(data)))
        bodies = [(field.number, body) for field, body in message.ListFields() if field.number not in (_ID, _HEADER)]
        if len(bodies) == 1:
            return _decode(*bodies[0])
        if all(number in WITHOUT_EFFECT for number, _ in bodies):  # an empty entry starts a leader's term
            return None
    except (DecodeError, wire.WireError, KeyError) as error:
        raise UnsupportedError(_MALFORMED) from error
    raise UnsupportedError(_MALFORMED)


def decode_sender(data: bytes) -> tuple[bytes, int]:
    """Return the username and auth_revision from the header of a request that ``decode_request`` has accepted."""
    try:
        header = wire.nested(memoryview(data), _HEADER)
        return wire.nested(header, 2).tobytes(), wire.integer(header, 3)
    except wire.WireError as error:
        raise UnsupportedError(_MALFORMED) from error


def decode_usual_write(data: bytes) -> tuple[Put | DeleteRange, int] | None:
    """Return Kubernetes' write of one key, and the revision that the key must have; None for any other request.

    This is a shortcut for ``decode_request``. The request has only the expected fields, each once, if they encode to
    the same bytes again.
    """
    try:
        message = parse_usual(data)
    except DecodeError:
        return None
    message.DiscardUnknownFields()
    txn = message.txn
    compare, write = txn.compare, txn.success
    key, put = compare.key, write.put
    if compare.target != _MOD or not key or message.SerializeToString() != data:
        return None
    if not txn.failure.HasField("read") and txn.HasField("failure"):
        return None
    if put.key == key:
        return Put(key, put.value, put.lease), compare.mod
    return (DeleteRange(key), compare.mod) if write.delete.key == key else None


def _parse_unless_v2(data: bytes) -> Message | None:
    """Return None for a request of the v2 API. It has field 2, and need not be an InternalRaftRequest."""
    try:
        message = parse_request(data)
    except DecodeError:
        if wire.nested(memoryview(data), _V2_REQUEST):
            return None
        raise
    return None if message.HasField("v2") else message


def _decode(number: int, body: Message) -> Request | None:
    match number:
        case 6:
            return _txn(body, 0)
        case 4:
            return _put(body)
        case 5:
            return DeleteRange(body.key, body.range_end)
        case 7:
            return Compaction(body.revision)
        case 8:
            return LeaseGrant(body.lease, body.ttl)
        case 9:
            return LeaseRevoke(body.lease)
        case 10 if body.action in (1, 2) and body.alarm:  # action 0 only lists the alarms
            return AlarmChange(body.action == 1, body.member, body.alarm)
    return None


def _put(put: Message) -> Put:
    return Put(put.key, put.value, put.lease, put.ignore_value, put.ignore_lease)


def _txn(txn: Message, depth: int) -> Txn:
    if depth > _MAX_NESTING:
        raise UnsupportedError(_TOO_DEEP)
    # A slice is a list, and spares the IndexError with which the iteration of a repeated field ends.
    return Txn(
        [_compare(compare) for compare in txn.compare[:]],
        [_operation(operation, depth) for operation in txn.success[:]],
        [_operation(operation, depth) for operation in txn.failure[:]],
    )


def _compare(compare: Message) -> Compare:
    target = compare.target
    operand = getattr(compare, _OPERANDS[target])
    return Compare(compare.key, compare.range_end, _TARGETS[target], _OPERATORS[compare.result], operand)


def _operation(operation: Message, depth: int) -> Operation:
    match operation.WhichOneof("choice"):
        case "put":
            return _put(operation.put)
        case "read":
            return Read(operation.read.revision)
        case "delete":
            return DeleteRange(operation.delete.key, operation.delete.range_end)
        case "txn":
            return _txn(operation.txn, depth + 1)
    raise UnsupportedError(_MALFORMED)


def _require_few_parts(request: memoryview) -> None:
    if any(islice(_parts(request, _TXN, 0), _MAX_TXN_PARTS, None)):
        raise UnsupportedError(f"a transaction with more than {_MAX_TXN_PARTS:,} conditions and operations")


def _parts(message: memoryview, txn_field: int, depth: int) -> Iterator[bool]:
    """Yield True for each condition and operation of the transactions in a request or an operation."""
    for field, txn in wire.fields(message):
        if field == txn_field and isinstance(txn, memoryview):
            if depth > _MAX_NESTING:
                raise UnsupportedError(_TOO_DEEP)
            for number, part in wire.fields(txn):
                yield True
                if number in (2, 3) and isinstance(part, memoryview):
                    yield from _parts(part, 4, depth + 1)


def _describe_unknown(request: Message) -> str:
    """Describe the first field of a request that `etcd.messages` does not know, or that has another type."""
    message = next(message for message in _messages_in(request) if len(UnknownFieldSet(message)))
    number, name = UnknownFieldSet(message)[0].field_number, message.DESCRIPTOR.name
    if number in message.DESCRIPTOR.fields_by_number:
        return _MALFORMED
    if name == "Request" and number <= _HIGHEST_REQUEST:
        is_auth = number in _AUTH_CHANGES
        return "a change of etcd's users or authentication" if is_auth else f"an unknown request ({number})"
    return f"{_UNKNOWN_IN.get(name, 'a request with an unknown field')} ({number})"


def _messages_in(message: Message) -> Iterator[Message]:
    yield message
    for field, value in message.ListFields():
        if field.message_type:
            for child in value if message.DESCRIPTOR.name == "Txn" else (value,):
                yield from _messages_in(child)

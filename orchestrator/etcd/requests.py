"""Decode the client requests in Raft entries.

Any field that is not known here raises ``UnsupportedError``, because it could change what the request does.

Source: etcd v3.6.16 api/etcdserverpb/{raft_internal,rpc}.proto.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import IntEnum
from itertools import count
from typing import NamedTuple

from orchestrator.etcd import wire

_V2_REQUEST, _HEADER = 2, 100
_WITHOUT_EFFECT = frozenset((3, 11, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302, 9900))
"""Requests that change no key: reads, lease checkpoints, logins, and the versions and attributes of members."""
_AUTH_CHANGES = range(1000, 1300)
_MAX_NESTING = 16
_MAX_TXN_PARTS = 100_000
"""The limit on the conditions and operations in one request, nested ones included. etcd's default limit is 128 for each
list of a transaction."""
_HIGHEST_REQUEST, _RANGE_END = 9999, 64
_EMPTY = memoryview(b"")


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


def decode_request(data: bytes) -> Request | None:
    """Return the request in a normal entry, or None if it changes no key, lease or alarm.

    Raises ``UnsupportedError``.
    """
    try:
        fields = _known_fields(memoryview(data), _HIGHEST_REQUEST)
        fields.pop(_HEADER, None)
        fields.pop(1, None)  # the request's id
        # An empty entry starts a leader's term.
        # Requests of the v2 API have field 2, whether they are inside an InternalRaftRequest or stand alone.
        if not fields or _V2_REQUEST in fields or fields.keys() <= _WITHOUT_EFFECT:
            return None
        ((number, body),) = fields.items()
        return _decode(number, _message(body))
    except UnsupportedError:
        raise
    except (ValueError, KeyError) as error:
        raise UnsupportedError("a malformed request") from error


def decode_sender(data: bytes) -> tuple[bytes, int]:
    """Return the username and auth_revision from the header of a request that ``decode_request`` has accepted."""
    try:
        header = wire.nested(memoryview(data), _HEADER)
        return wire.nested(header, 2).tobytes(), wire.integer(header, 3)
    except wire.WireError as error:
        raise UnsupportedError("a malformed request") from error


def _decode(number: int, body: memoryview) -> Request | None:
    match number:
        case 4:
            return _put(body)
        case 5:
            return _delete_range(body)
        case 6:
            return _txn(body, 0, count(1))
        case 7:
            return Compaction(_number(_known_fields(body, 2), 1))
        case 8:
            fields = _known_fields(body, 2)
            return LeaseGrant(_number(fields, 2), _number(fields, 1))
        case 9:
            return LeaseRevoke(_number(_known_fields(body, 1), 1))
        case 10:
            fields = _known_fields(body, 3)
            action, alarm = _number(fields, 1), _number(fields, 3)  # action 0 only lists the alarms
            return AlarmChange(action == 1, _number(fields, 2), alarm) if action in (1, 2) and alarm else None
    raise UnsupportedError(
        "a change of etcd's users or authentication" if number in _AUTH_CHANGES else f"an unknown request ({number})"
    )


def _put(body: memoryview) -> Put:
    fields = _known_fields(body, 6)
    return Put(_bytes(fields, 1), _bytes(fields, 2), _number(fields, 3), bool(fields.get(5)), bool(fields.get(6)))


def _delete_range(body: memoryview) -> DeleteRange:
    fields = _known_fields(body, 3)
    return DeleteRange(_bytes(fields, 1), _bytes(fields, 2))


def _txn(body: memoryview, depth: int, parts: Iterator[int]) -> Txn:
    if depth > _MAX_NESTING:
        raise UnsupportedError(f"a transaction that is nested more than {_MAX_NESTING} times")
    txn = Txn([], [], [])
    for number, value in wire.fields(body):
        if next(parts) > _MAX_TXN_PARTS:
            raise UnsupportedError(f"a transaction with more than {_MAX_TXN_PARTS:,} conditions and operations")
        if number == 1:
            txn.conditions.append(_compare(_message(value)))
        elif number in (2, 3):
            (txn.success if number == 2 else txn.failure).append(_operation(_message(value), depth, parts))
        else:
            raise UnsupportedError(f"a transaction with an unknown field ({number})")
    return txn


def _compare(body: memoryview) -> Compare:
    fields = _known_fields(body, _RANGE_END)
    range_end = _message(fields.pop(_RANGE_END, _EMPTY)).tobytes()
    if max(fields, default=0) > 8:
        raise UnsupportedError(f"a comparison with an unknown field ({max(fields)})")
    target = _TARGETS[_number(fields, 2)]
    operand = _bytes(fields, 7) if target is CompareTarget.VALUE else _number(fields, 4 + target)
    return Compare(_bytes(fields, 3), range_end, target, _OPERATORS[_number(fields, 1)], operand)


def _operation(body: memoryview, depth: int, parts: Iterator[int]) -> Operation:
    ((number, value),) = wire.fields(body)
    match number:
        case 1:
            return Read(wire.integer(_message(value), 4))
        case 2:
            return _put(_message(value))
        case 3:
            return _delete_range(_message(value))
        case 4:
            return _txn(_message(value), depth + 1, parts)
    raise UnsupportedError(f"a transaction with an unknown operation ({number})")


def _known_fields(body: memoryview, highest_number: int) -> dict[int, wire.Value]:
    fields = {}
    for number, value in wire.fields(body):
        if number > highest_number:
            raise UnsupportedError(f"a request with an unknown field ({number})")
        fields[number] = value
    return fields


def _message(value: wire.Value) -> memoryview:
    if isinstance(value, int):
        raise wire.WireError("a number where a message belongs")
    return value


def _bytes(fields: dict[int, wire.Value], number: int) -> bytes:
    return _message(fields.get(number, _EMPTY)).tobytes()


def _number(fields: dict[int, wire.Value], number: int) -> int:
    value = fields.get(number, 0)
    if not isinstance(value, int):
        raise wire.WireError("a message where a number belongs")
    return wire.signed(value)

"""The Protocol Buffers messages of Raft entries and etcd's requests.

Source: etcd v3.6.16 api/etcdserverpb/{raft_internal,rpc}.proto, api/mvccpb/kv.proto; raft/raftpb/raft.proto.
"""

from typing import Any

from google.protobuf.message import DecodeError

from orchestrator.etcd.descriptors import message_classes

__all__ = [
    "WITHOUT_EFFECT",
    "DecodeError",
    "KeyValue",
    "Message",
    "parse_entry",
    "parse_request",
    "parse_state",
    "parse_usual",
]

Message = Any
WITHOUT_EFFECT = frozenset((3, 11, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302, 9900))
"""Requests that change no key: reads, lease checkpoints, logins, and the versions and attributes of members."""

_MESSAGES = {
    "Entry": "1 kind uint64, 2 term uint64, 3 index uint64, 4 data bytes",
    "KeyValue": "1 key bytes, 2 create_revision int64, 3 mod_revision int64, 4 version int64, 5 value bytes, "
    "6 lease int64",
    "State": "1 term uint64, 2 vote uint64, 3 commit int64",
    "Request": "1 id uint64, 2 v2 bytes, 4 put Put, 5 delete Delete, 6 txn Txn, 7 compaction Compaction, "
    "8 grant Grant, 9 revoke Revoke, 10 alarm Alarm, 100 header bytes, "
    + ", ".join(f"{number} without_effect_{number} bytes" for number in sorted(WITHOUT_EFFECT)),
    "Put": "1 key bytes, 2 value bytes, 3 lease int64, 4 prev_kv bool, 5 ignore_value bool, 6 ignore_lease bool",
    "Delete": "1 key bytes, 2 range_end bytes, 3 prev_kv bool",
    "Range": "1 key bytes, 2 range_end bytes, 3 limit int64, 4 revision int64, 5 order int64, 6 sort_by int64, "
    "7 serializable bool, 8 keys_only bool, 9 count_only bool, 10 min_mod int64, 11 max_mod int64, "
    "12 min_create int64, 13 max_create int64",
    "Txn": "1 compare []Compare, 2 success []Operation, 3 failure []Operation",
    "Compare": "1 result int64, 2 target int64, 3 key bytes, 4 version |int64, 5 create |int64, 6 mod |int64, "
    "7 value |bytes, 8 lease |int64, 64 range_end bytes",
    "Operation": "1 read |Range, 2 put |Put, 3 delete |Delete, 4 txn |Txn",
    # The only fields that a write of Kubernetes has.
    "Usual": "6 txn UsualTxn, 100 header bytes",
    "UsualTxn": "1 compare UsualCompare, 2 success UsualWrite, 3 failure UsualRead",
    "UsualCompare": "2 target int64, 3 key bytes, 6 mod int64",
    "UsualWrite": "2 put |UsualPut, 3 delete |UsualRange",
    "UsualPut": "1 key bytes, 2 value bytes, 3 lease int64",
    "UsualRead": "1 read UsualRange",
    "UsualRange": "1 key bytes",
    "Compaction": "1 revision int64, 2 physical bool",
    "Grant": "1 ttl int64, 2 lease int64",
    "Revoke": "1 lease int64",
    "Alarm": "1 action int64, 2 member int64, 3 alarm int64",
}
_CLASSES = message_classes(_MESSAGES)

KeyValue = _CLASSES["KeyValue"]
# These raise `DecodeError`.
parse_entry, parse_state = _CLASSES["Entry"].FromString, _CLASSES["State"].FromString
parse_request, parse_usual = _CLASSES["Request"].FromString, _CLASSES["Usual"].FromString

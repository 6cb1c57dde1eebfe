"""The live objects that a copy of the snapshot takes over. They keep changing, and a plan does not store objects.

So the masters keep them beside the plan. Each is as etcd has stored it, so their disks hold them already.
"""

import zlib
from collections.abc import Iterable, Sequence

from orchestrator.core.applications.writes import written_kind
from orchestrator.core.model.applications import ProtectiveWrite
from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore

MAX_CARRIED_BYTES = 512 << 20


def carried_keys(writes: Iterable[ProtectiveWrite], store: OutlineStore) -> list[bytes]:
    return [store.etcd_key(written_kind(write), write.name) for write in writes if write.is_from_live]


def pack_carried(writes: Iterable[ProtectiveWrite], live: OutlineStore | None) -> bytes:
    """Return the values in the order of the writes, or nothing if there are none."""
    values = [(1, live.value(written_kind(write), write.name)) for write in writes if live and write.is_from_live]
    return zlib.compress(wire.encode(*values), 1) if values else b""


def unpack_carried(packed: bytes, keys: Sequence[bytes]) -> dict[bytes, bytes | None]:
    """Raise ObjectError if it is damaged. The hash of the copy shows whether a master has changed a value."""
    try:
        fields = wire.fields(memoryview(zlib.decompressobj().decompress(packed, MAX_CARRIED_BYTES)))
        return dict(zip(keys, (bytes(value) for _, value in fields if isinstance(value, memoryview)), strict=True))
    except (zlib.error, wire.WireError, ValueError) as error:
        raise ObjectError("the carried objects are damaged") from error

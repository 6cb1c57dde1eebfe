"""The live objects that a copy of the snapshot takes over. They keep changing, and a plan does not store objects.

So the masters keep them beside the plan. Each is as etcd has stored it, so their disks hold them already.
"""

import re
import zlib
from collections import defaultdict
from collections.abc import Iterable, Sequence

from orchestrator.core.applications.writes import written_kind
from orchestrator.core.model.applications import ProtectiveWrite
from orchestrator.core.text import join_names, printable
from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore

MAX_CARRIED_BYTES = 512 << 20
_UNSYNCED = re.compile("informer-sync|poststarthook/|readyz check failed")


def carried_keys(writes: Iterable[ProtectiveWrite], store: OutlineStore) -> list[bytes]:
    return [store.etcd_key(written_kind(write), write.name) for write in writes if write.is_from_live]


def describe_carried(problem: str, writes: Iterable[ProtectiveWrite], placed: Iterable[str]) -> list[str]:
    """Return lines for an API server's ``problem``, if an object from the live data may be its cause.

    ``placed`` has the Nodes and pods that were written late, as `RESOURCE NAME`. A failed list names its resource, but
    `/readyz` only says that some informer cannot list its objects.
    """
    carried = [f"{written_kind(write).lower()}s {write.name}" for write in writes if write.is_from_live]
    names_by_resource: dict[str, list[str]] = defaultdict(list)
    for subject in dict.fromkeys((*carried, *placed)):
        resource, _, name = subject.partition(" ")
        names_by_resource[resource].append(name)
    lines = []
    for resource, names in sorted(names_by_resource.items()):
        if _UNSYNCED.search(problem) or re.search(rf"cannot list (\S+/)?{re.escape(resource)}\b", problem):
            suspicion = f"if its log says that it cannot decode {resource}, these came from the live data"
            lines.append(printable(f"{suspicion}: {join_names(names)}"))
    return lines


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

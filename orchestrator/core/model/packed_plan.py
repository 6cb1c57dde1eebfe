"""How the plan of a large cluster is stored. Its steps take 7 kB for each worker, and are nearly all the same.

A packed plan is a JSON object that has the whole plan, compressed, under one key. Beside that key it repeats the parts
that are small enough, so that people and scripts can read them in place. A list there is either complete or absent:
steps without those of the workers would mislead a script without any error.

Only the hosts get that form. Files on the laptop have the expanded form: the whole plan, plus the compressed copy.
Scripts for 0.6.0 read the former, and scripts for 0.7.0 the latter. Each form is derived from the other without
compressing again, because another version of xz may produce other bytes.

The compression is xz. gzip looks back only 32 KiB, so it would store each pod's UID twice.
"""

import base64
import json
import lzma
from collections.abc import Iterable
from typing import Any

from orchestrator.core.inventory.inventory import UNCONTACTED_ROLES, Role
from orchestrator.formats import FormatError
from orchestrator.frozen import canonical_text
from orchestrator.parse_limit import estimate_model_memory

MAX_PLAIN_HOSTS = 250
"""The plan of a cluster with more hosts is packed. Up to here, a plain plan takes about 2 MB at most."""
MAX_PLAN_BYTES = 512 << 20
"""The limit for a run's plan, packed or not. Formats 5 and 6 may need 200 MB, for 2,000 workers and 500 volumes."""
PACKED_KEY = "packed_plan"

# For each byte of a packed plan, how long the whole plan may be, and how much memory it may take by our estimate.
# The plan of 2,000 idle workers needs about a quarter of each.
_MAX_EXPANSION = 200
_MAX_MEMORY_FACTOR = 10_000
_XZ_PRESET = 3  # higher ones are several times slower
_XZ_MEMORY_BYTES = 16 << 20
_ONLY_PACKED = ("applications", "files", "host_keys", "host_volumes", "parking", "phases")
_READABLE_WORKER_KEYS = ("name", "role", "address", "node")
_UNPACK_SCRIPT = f"""grep -o '"{PACKED_KEY}":"[^"]*' "$1" | cut -d '"' -f 4 | base64 -d | xz -d"""


def pack(plan: dict[str, Any], whole_text: bytes) -> dict[str, Any]:
    """Return the packed form of ``plan``, whose JSON is ``whole_text``."""
    compressed = lzma.compress(whole_text, preset=_XZ_PRESET)
    return _readable_parts(plan) | {PACKED_KEY: base64.b64encode(compressed).decode()}


def expand(text: bytes) -> bytes:
    """Return the expanded form of a valid stored plan. A plan that is not packed stays as it is."""
    packed = json.loads(text)
    if PACKED_KEY not in packed:
        return text
    whole_text, _ = decompress(packed, MAX_PLAN_BYTES)
    return canonical_text(json.loads(whole_text) | {PACKED_KEY: packed[PACKED_KEY]}).encode()


def is_expanded(packed: dict[str, Any]) -> bool:
    return "phases" in packed


def collapse(expanded: dict[str, Any], plan: dict[str, Any]) -> bytes:
    """Return the packed plan from which ``expanded`` was made."""
    return canonical_text(_readable_parts(plan) | {PACKED_KEY: expanded[PACKED_KEY]}).encode()


def _readable_parts(plan: dict[str, Any]) -> dict[str, Any]:
    parts = {key: value for key, value in plan.items() if key not in _ONLY_PACKED}
    hosts = [_readable_host(host) for host in plan["inventory"]["hosts"]]
    return parts | {"inventory": plan["inventory"] | {"hosts": hosts}}


def _readable_host(host: dict[str, Any]) -> dict[str, Any]:
    if host["role"] in (Role.WORKER, *UNCONTACTED_ROLES):
        return {key: host[key] for key in _READABLE_WORKER_KEYS}
    return host


def is_credible(whole_text: bytes, file_bytes: int) -> bool:
    """Return whether a packed plan of this size may expand to this text. This guards against decompression bombs."""
    if len(whole_text) > _max_whole_bytes(file_bytes):
        return False
    return estimate_model_memory(whole_text) <= _MAX_MEMORY_FACTOR * file_bytes


def _max_whole_bytes(file_bytes: int) -> int:
    return min(MAX_PLAN_BYTES, _MAX_EXPANSION * file_bytes)


def unpack(packed: dict[str, Any], file_bytes: int) -> bytes:
    """Return the JSON of the whole plan. ``file_bytes`` is the size of the packed plan. Raises FormatError."""
    text, is_complete = decompress(packed, _max_whole_bytes(file_bytes) + 1)
    if not is_credible(text, file_bytes):
        raise FormatError(f"damaged: `{PACKED_KEY}` expands to more than a plan of its size can hold")
    if not is_complete:
        raise FormatError(f"damaged: `{PACKED_KEY}` does not end where it should")
    return text


def decompress(packed: dict[str, Any], max_bytes: int) -> tuple[bytes, bool]:
    """Return the first ``max_bytes`` of the whole plan's JSON, and whether that is all. Raises FormatError."""
    decompressor = lzma.LZMADecompressor(lzma.FORMAT_XZ, memlimit=_XZ_MEMORY_BYTES)
    try:
        text = decompressor.decompress(base64.b64decode(packed[PACKED_KEY], validate=True), max_bytes)
    except (TypeError, ValueError, lzma.LZMAError) as error:
        raise FormatError(f"damaged: `{PACKED_KEY}` cannot be decompressed") from error
    return text, decompressor.eof and not decompressor.unused_data


def check_readable_parts(packed: dict[str, Any], plan: dict[str, Any], keys: Iterable[str]) -> None:
    """Raise FormatError if the uncompressed parts of a packed plan differ from the plan that would run."""
    try:
        parts = _readable_parts(plan)
    except (KeyError, TypeError) as error:
        raise FormatError(f"damaged: `{PACKED_KEY}` has no valid inventory") from error
    if is_expanded(packed):
        parts = plan
    for key in keys:
        if packed.get(key) != parts.get(key):
            raise FormatError(f"damaged: `{key}` differs from its value in `{PACKED_KEY}`")


def print_whole_plan(path: str) -> tuple[str, ...]:
    """Return the command that prints the whole plan from the file at ``path``, whether that is packed or not."""
    return ("sh", "-c", f'{_UNPACK_SCRIPT} || cat "$1"', "sh", path)


def with_whole_plan(path: str, whole_path: str, argv: tuple[str, ...]) -> tuple[str, ...]:
    """Return a command that writes the whole plan to ``whole_path``, and then runs ``argv``."""
    script = f'(umask 077; {_UNPACK_SCRIPT} >"$2" || cat "$1" >"$2") && shift 2 && exec "$@"'
    return ("sh", "-c", script, "sh", path, whole_path, *argv)

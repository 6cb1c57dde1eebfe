"""The query that extracts a master's mirror pods from its member's files, and its parser."""

import base64
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import NamedTuple

from orchestrator.core import timeouts
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.core.times import to_unix_time
from orchestrator.etcd.wire import fields

_USUAL_MEMBER = "/var/lib/etcd/member"
_MAX_PODS = 24
_KEY = re.compile(rb"[!-~]+")
_SEEN = re.compile(rb"config\.seen..([0-9T:.-]{19,29}(?:Z|[+-][0-9:]{5}))", re.DOTALL)


class StoredPod(NamedTuple):
    """``seen_s`` is when kubelet read the manifest, by the host's clock."""

    seen_s: float
    key: bytes
    value: bytes


def stored_pods_query(host: Host, configs: Iterable[EtcdConfig]) -> Script:
    """Look wherever any master keeps its data, because this master's settings may be what is broken."""
    directories = {f"{_USUAL_MEMBER}/snap", f"{_USUAL_MEMBER}/wal"}
    for etcd in configs:
        directories.add(f"{etcd.member_path}/snap")
        directories.add(etcd.wal_dir or f"{etcd.member_path}/wal")
    return Script(
        file="observe/mirror_pods.sh",
        values={"node": host.node, "directories": tuple(sorted(directories))},
        timeout_s=timeouts.QUERY_S,
    )


def read_stored_pods(facts: Mapping[str, str]) -> list[StoredPod]:
    """Return the pods, oldest first. Skip a pod if etcd has partly overwritten its page."""
    pods = []
    for line in facts.get("mirror_pods", "").split()[:_MAX_PODS]:
        with suppress(ValueError):
            pods.append(_read_pod(base64.b64decode(line)))
    return sorted(pods)


def _read_pod(excerpt: bytes) -> StoredPod:
    """Both in the database and in the WAL, the value is the first field after the key that is not a number."""
    key = _KEY.match(excerpt)
    if key is None:
        raise ValueError("no key")
    following = (value for _, value in fields(memoryview(excerpt)[key.end() :]))
    value = next((bytes(value) for value in following if not isinstance(value, int)), b"")
    seen = _SEEN.search(value)
    if seen is None:
        raise ValueError("not a mirror pod")
    return StoredPod(to_unix_time(seen[1].decode()), key[0], value)

"""How etcd 3.2, 3.3 and 3.4.0 to 3.4.3 differ from later versions.

Python code calls the functions here. Host scripts go by the responses of the member or the tool instead, because the
version of a member that is down may be unknown when the plan is made.

| before | difference                                   | handled in                                     |
| ------ | -------------------------------------------- | ---------------------------------------------- |
| 3.4.4  | no `/members/hashkv` on the peer port        | `hashkv.sh`, `snapshot_hashes.py`              |
| 3.4    | the gateway's prefix is `/v3alpha`           | `query_client.sh`, `stream_snapshot.sh`        |
| 3.4    | the status lists no alarms                   | `query_client.sh`                              |
| 3.4    | no learners                                  | `core/plans/join/rejoin.py`                    |
| 3.4    | etcdctl needs `ETCDCTL_API=3`                | every call of etcdctl                          |
| 3.4    | `--enable-v2` is the default                 | `core/checks/v2_store.py`                      |
| 3.3    | `snapshot restore` has no `--wal-dir`        | `stage/restore.sh`                             |
| 3.2.10 | a database must list its free pages          | `core/checks/bump.py`                          |
"""

from orchestrator.etcd.versions import split_version


def is_too_old(version: str) -> bool:
    """Return whether this etcd is known to predate every supported version."""
    return _is_before(version, (3, 2, 0))


def needs_snapshot_for_hash(version: str) -> bool:
    """Return whether this etcd is known to lack HashKV on its peer port (etcd, CHANGELOG-3.4)."""
    return _is_before(version, (3, 4, 4))


def reports_hash_kv(version: str) -> bool:
    """Return whether this etcd is known to have HashKV on its peer port."""
    return _is_at_least(version, (3, 4, 4))


def needs_freelist(version: str) -> bool:
    """Return whether this etcd or etcdctl is known to be unable to open a file of `etcd.bbolt_writer`.

    Only bbolt can do without a list of free pages. It replaced bolt in 3.2.10 (etcd, CHANGELOG-3.2).
    """
    return _is_before(version, (3, 2, 10))


def has_learners(version: str) -> bool:
    return _is_at_least(version, (3, 4, 0))


def has_old_api(version: str) -> bool:
    """Return whether the status omits the alarms, and etcd and etcdctl speak the v2 API by default."""
    return _is_before(version, (3, 4, 0))


def etcdctl_prefix(version: str) -> tuple[str, ...]:
    """Return the words that a suggested etcdctl command begins with."""
    return ("env", "ETCDCTL_API=3") if has_old_api(version) else ()


def lacks_cluster_option(version: str) -> bool:
    """Return whether `etcdctl defrag` must be given every member's URL, because it has no `--cluster`."""
    return _is_before(version, (3, 3, 0))


def _is_before(version: str, limit: tuple[int, int, int]) -> bool:
    # A lower number than 3 is an image's own version, which says nothing about the etcd in it.
    return _is_at_least(version, (3, 0, 0)) and not _is_at_least(version, limit)


def _is_at_least(version: str, limit: tuple[int, int, int]) -> bool:
    numbers = split_version(version)
    return numbers is not None and numbers >= limit

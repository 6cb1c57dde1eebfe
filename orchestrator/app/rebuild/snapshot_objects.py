"""Read the objects in a snapshot on which a rebuild depends."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.encryption_keys import collect_master_keys
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, ObjectError
from orchestrator.kubernetes.store import ObjectQuery, ObjectStore, StoredObject


async def read_objects(cluster: Cluster, scan: SnapshotScan, resources: Iterable[str]) -> list[StoredObject]:
    objects = list(ObjectStore(scan.parsed.keys).find(*map(ObjectQuery, resources)))
    if not any(each.value.startswith(ENCRYPTED_PREFIX) for each in objects):
        return objects
    keys = await collect_master_keys(cluster)
    return [each._replace(value=keys.try_decrypt(each.value, each.etcd_key)) for each in objects]


def decode_objects(objects: Iterable[StoredObject]) -> Iterator[dict[str, Any]]:
    schema = read_schema()
    for each in objects:
        # An object whose key is unread, as with KMS, cannot be decoded. The checks report what they lack.
        with suppress(ObjectError):
            yield schema.decode(each.value).value

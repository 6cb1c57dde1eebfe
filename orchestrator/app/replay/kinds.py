"""Resolve the kind in `before:KIND/NAME`, which may be a short name that only a CRD defines."""

from dataclasses import replace
from pathlib import Path
from typing import Any

from orchestrator.adapters.objects.at_rest import EncryptionKeys
from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.changes.edits import ObjectReader
from orchestrator.core.changes.reconstruction import history_entries
from orchestrator.core.objects.resource_names import resolve_custom_resource
from orchestrator.core.replay.point import BeforeDeletion, Point
from orchestrator.core.replay.timeline import find_resource
from orchestrator.etcd.history import decode_version
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.kubernetes.registry import BUILT_IN_RESOURCES

CRD_DIRECTORY = b"/apiextensions.k8s.io/customresourcedefinitions/"


def definitions_in(snapshot: ParsedSnapshot, keys: EncryptionKeys) -> list[Any]:
    """Return the last version of each CRD in a snapshot, even if it has been deleted since."""
    versions = (decode_version(entry) for key, entry in history_entries(snapshot) if CRD_DIRECTORY in key)
    values = {version.key: version.value for version in versions if version.value}
    reader = ObjectReader(read_schema(), keys.try_decrypt)
    return list(filter(None, (reader.read(value, key) for key, value in values.items())))


def resolve_point(point: Point, snapshot: Path, keys: EncryptionKeys) -> Point:
    if not isinstance(point, BeforeDeletion) or find_resource(point.resource, {*BUILT_IN_RESOURCES}):
        return point
    resource = resolve_custom_resource(
        point.resource, definitions_in(open_snapshot(snapshot, allow_unhashed=True), keys)
    )
    return replace(point, resource=resource or point.resource)

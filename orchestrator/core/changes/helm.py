"""Recognise Helm's records, and the objects of its releases.

Source: helm/helm pkg/storage/driver/secrets.go, pkg/action/validate.go and pkg/action/hooks.go.
"""

import json
import re
import zlib
from base64 import b64decode
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from orchestrator.kubernetes.registry import ObjectKey

HOOK_ANNOTATION = "helm.sh/hook"
VERB_BY_STATUS = {
    "pending-install": "install",
    "pending-upgrade": "upgrade",
    "pending-rollback": "rollback",
    "uninstalling": "uninstall",
}
"""The status that a release's record has while each command is running."""
_RECORD_NAME = re.compile(r"sh\.helm\.release\.v1\.(.+)\.v[0-9]+")
_METADATA = re.compile(r"^metadata:.*(?:\n(?:[ #].*)?$)*", re.MULTILINE)
_KIND = re.compile(r"""^kind: *["']?(\w+)""", re.MULTILINE)
_MAX_RELEASE_BYTES = 64 << 20


class ChartObject(NamedTuple):
    kind: str
    namespace: str
    name: str

    def matches(self, key: ObjectKey) -> bool:
        stem = self.kind.lower().removesuffix("y")  # the stem of the plural
        return key.name == self.name and key.namespace in ("", self.namespace) and key.resource.startswith(stem)


def recorded_release(key: ObjectKey) -> str | None:
    """Return the release's name if the object is a record, in which Helm keeps one version of a release."""
    match = key.resource in ("secrets", "configmaps") and _RECORD_NAME.fullmatch(key.name)
    return match[1] if match else None


def chart_objects(key: ObjectKey, record: Mapping[str, Any]) -> tuple[ChartObject, ...]:
    """Return the objects and hooks that a record lists, or nothing if it cannot be read."""
    try:
        text = record["data"]["release"]
        packed = b64decode(b64decode(text) if key.resource == "secrets" else text)
        release = json.loads(zlib.decompressobj(16 + zlib.MAX_WBITS).decompress(packed, _MAX_RELEASE_BYTES))
        manifests = [part.get("manifest", "") for part in (release, *(release.get("hooks") or ()))]
        return tuple(found for manifest in manifests for found in _objects_in(manifest, key.namespace))
    except AttributeError, KeyError, TypeError, ValueError, RecursionError, zlib.error:
        return ()


def _objects_in(manifest: str, default_namespace: str) -> Iterator[ChartObject]:
    """Search the text, because parsing a large chart's YAML takes seconds."""
    for document in manifest.split("\n---"):
        kind = _KIND.search(document)
        metadata = _METADATA.search(document)
        if kind and metadata:
            for namespace in _values_of("namespace", metadata[0]) or [default_namespace]:
                yield from (ChartObject(kind[1], namespace, name) for name in _values_of("name", metadata[0]))


def _values_of(name: str, text: str) -> list[str]:
    return re.findall(rf"""[ {{,]{name}: +["']?([^\s"',}}]+)""", text)

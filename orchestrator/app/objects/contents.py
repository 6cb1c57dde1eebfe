"""List the live objects that would be deleted with a namespace or a CRD."""

from collections.abc import Sequence
from urllib.parse import quote

from orchestrator.app.objects.live_api import LiveApi
from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse
from orchestrator.core.objects.created import Object
from orchestrator.core.objects.owners import discovery_request
from orchestrator.core.objects.recovery import PVCS, ObjectsByKey
from orchestrator.core.objects.served_versions import api_group, group_versions
from orchestrator.kubernetes.registry import ObjectKey, api_resource

_MAX_CONTENTS = 200


async def objects_of(live: LiveApi, definition: Object) -> ObjectsByKey | None:
    spec = definition["spec"]
    version = max(spec["versions"], key=lambda version: version["served"])["name"]
    path = f"/apis/{spec['group']}/{version}/{spec['names']['plural']}"
    return await objects_at(live, definition["metadata"]["name"], path)


async def objects_in(live: LiveApi, namespace: str) -> ObjectsByKey | None:
    """Return the first page of each resource in a namespace, or None if the list may be incomplete."""
    (groups,) = await live.send_batched([ApiRequest("GET", "/apis")])
    versions = ["v1"]
    for group in groups.body.get("groups") or ():
        versions += group_versions(ApiResponse(200, group))
    discovery = await live.send_batched([discovery_request(version) for version in versions])
    paths: dict[str, str] = {}
    for version, response in zip(versions, discovery, strict=True):
        group = api_group(version)
        for resource in response.body.get("resources") or ():
            name = resource["name"]
            if _is_content(resource):
                path = discovery_request(version).path + quote(f"/namespaces/{namespace}/{name}")
                is_built_in = not group or api_resource(name) == f"{group}/{name}"
                paths.setdefault(name if is_built_in else f"{name}.{group}", path)
    pages = await live.send_batched([ApiRequest("GET", f"{path}?limit={_MAX_CONTENTS}") for path in paths.values()])
    is_cut = any((page.body.get("metadata") or {}).get("continue") for page in pages)
    if is_cut or not all(response.is_success for response in (groups, *discovery, *pages)):
        return None
    contents: dict[ObjectKey, Object] = {}
    for name, page in zip(paths, pages, strict=True):
        contents |= _by_key(name, page.body.get("items") or ())
    return contents


async def pvcs_in(live: LiveApi, namespace: str) -> ObjectsByKey | None:
    return await objects_at(live, PVCS, f"/api/v1/namespaces/{namespace}/{PVCS}")


async def objects_at(live: LiveApi, resource: str, path: str) -> ObjectsByKey | None:
    items = await live.list_all(quote(path))
    return None if items is None else _by_key(resource, items)


def _is_content(resource: Object) -> bool:
    if not resource.get("namespaced") or resource["name"] == "events":
        return False
    return {"list", "delete"} <= set(resource.get("verbs") or ())


def _by_key(resource: str, items: Sequence[Object]) -> ObjectsByKey:
    return {
        ObjectKey(resource, item["metadata"].get("namespace", ""), item["metadata"]["name"]): item for item in items
    }

"""Look at the objects that an undone action created, before a command to delete them is suggested."""

from __future__ import annotations

from collections.abc import Sequence
from urllib.parse import quote

from orchestrator.app.objects.live_api import LiveApi
from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse
from orchestrator.core.objects.created import CreatedObject, Object, reason_to_keep, reason_to_keep_container
from orchestrator.core.objects.owners import discovery_request, live_uid
from orchestrator.core.objects.recovery import CRDS, NAMESPACES, ObjectsByKey
from orchestrator.core.objects.requests import get_object_request
from orchestrator.core.objects.served_versions import api_group, group_versions
from orchestrator.kubernetes.registry import ObjectKey, api_resource

_MAX_CONTENTS = 200


async def review_created(live: LiveApi, created: Sequence[CreatedObject]) -> dict[ObjectKey, str]:
    """Return the objects that still exist, each with the reason to keep it, if there is one."""
    values = await live.to_served_versions({one.key: one.value for one in created if one.value})
    requests = [get_object_request(key, value["apiVersion"]) for key, value in values.items()]
    responses = dict(zip(values, await live.send_batched(requests, "compared"), strict=True))
    reasons = {}
    for one in created:
        response = responses.get(one.key, ApiResponse(0))
        if response.status != 404:
            reasons[one.key] = reason_to_keep(one, response)
    deletable = [key for key, reason in reasons.items() if not reason]
    uids = {live_uid(responses[key]) for key in deletable}
    for key in deletable:
        if key.resource == NAMESPACES:
            reasons[key] = reason_to_keep_container(await _objects_in(live, key.name), uids)
        elif key.resource == CRDS:
            reasons[key] = reason_to_keep_container(await _objects_of(live, responses[key].body), uids)
    return reasons


async def _objects_of(live: LiveApi, definition: Object) -> ObjectsByKey | None:
    spec = definition["spec"]
    version = max(spec["versions"], key=lambda version: version["served"])["name"]
    items = await live.list_all(quote(f"/apis/{spec['group']}/{version}/{spec['names']['plural']}"))
    return None if items is None else _by_key(definition["metadata"]["name"], items)


async def _objects_in(live: LiveApi, namespace: str) -> ObjectsByKey | None:
    """Return the first page of each resource in a namespace, or None if that may not be all."""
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
            if (
                resource.get("namespaced")
                and {"list", "delete"} <= {*(resource.get("verbs") or ())}
                and name != "events"
            ):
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


def _by_key(resource: str, items: Sequence[Object]) -> ObjectsByKey:
    return {
        ObjectKey(resource, item["metadata"].get("namespace", ""), item["metadata"]["name"]): item for item in items
    }

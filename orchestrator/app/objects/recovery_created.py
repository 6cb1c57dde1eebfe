"""Look at the objects that an undone action created, before a command to delete them is suggested."""

from __future__ import annotations

from collections.abc import Sequence

from orchestrator.app.objects.contents import objects_in, objects_of
from orchestrator.app.objects.live_api import LiveApi
from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.created import CreatedObject, reason_to_keep, reason_to_keep_container
from orchestrator.core.objects.owners import live_uid
from orchestrator.core.objects.recovery import CRDS, NAMESPACES
from orchestrator.core.objects.requests import get_object_request
from orchestrator.kubernetes.registry import ObjectKey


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
            reasons[key] = reason_to_keep_container(await objects_in(live, key.name), uids)
        elif key.resource == CRDS:
            reasons[key] = reason_to_keep_container(await objects_of(live, responses[key].body), uids)
    return reasons

"""The requests that read and write objects, and what the API server's answers mean."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from orchestrator.core.hosts.api_calls import APPLY_PATCH, MERGE_PATCH, ApiRequest, ApiResponse
from orchestrator.core.objects.recovery import Item, RecoveryAction
from orchestrator.kubernetes.api_groups import served_as
from orchestrator.kubernetes.registry import ObjectKey

Json = Any

_NOT_YET = ("not found", "status unknown for quota")
_WEBHOOK = re.compile(r'failed calling (?:admission )?webhook "([^"]+)"|conversion webhook for (.+?) failed')


def ask_for(key: ObjectKey, api_version: str) -> ApiRequest:
    """The question for one object."""
    return ApiRequest("GET", f"{_folder(key, api_version)}/{quote(key.name, safe='')}")


def write(item: Item, *, rehearse_in: str | None = None) -> ApiRequest:
    """The request that writes an item. With ``rehearse_in`` the API server only says whether it would: in that
    namespace, if it is not empty, because the item's own does not exist yet."""
    key, value = item.key, item.value
    if rehearse_in and key.namespace:
        key = key._replace(namespace=rehearse_in)
        value = {**value, "metadata": {**value["metadata"], "namespace": rehearse_in}}
    folder = _folder(key, value["apiVersion"])
    one, options = f"{folder}/{quote(key.name, safe='')}", "?fieldManager=orchestrator&fieldValidation=Strict"
    if rehearse_in is not None:
        options += "&dryRun=All"
    if item.fate is RecoveryAction.REPLACE:
        return ApiRequest("PUT", one + options, value)
    if item.fate is RecoveryAction.RECONNECT:
        return ApiRequest("PATCH", one + options, value, MERGE_PATCH)
    if (key.resource, key.name) == ("serviceaccounts", "default"):  # a controller creates it with the namespace
        return ApiRequest("PATCH", f"{one}{options}&force=true", value, APPLY_PATCH)
    return ApiRequest("POST", folder + options, value)


def _folder(key: ObjectKey, api_version: str) -> str:
    """The path of a resource in its namespace."""
    base = f"/apis/{quote(api_version)}" if "/" in api_version else f"/api/{quote(api_version)}"
    plural = served_as(key.resource).rpartition("/")[2]
    return f"{base}/namespaces/{quote(key.namespace, safe='')}/{plural}" if key.namespace else f"{base}/{plural}"


def patch_metadata(key: ObjectKey, api_version: str, metadata: Mapping[str, Json]) -> ApiRequest:
    """Return the request that sets these fields of an object's metadata."""
    path = f"{ask_for(key, api_version).path}?fieldManager=orchestrator"
    return ApiRequest("PATCH", path, {"metadata": metadata}, MERGE_PATCH)


def is_early(item: Item, answer: ApiResponse) -> bool:
    """Whether the API server refuses only because something else is not there yet, or busy."""
    if answer.status == 404 or (answer.status == 403 and any(it in answer.message for it in _NOT_YET)):
        return True
    return answer.status == 429 or (item.fate is RecoveryAction.CREATE and answer.body.get("reason") == "Conflict")


def failed_webhook(answer: ApiResponse) -> str:
    """Return the admission webhook, or the API of a conversion webhook, that did not answer; else empty."""
    found = _WEBHOOK.search(answer.message) if answer.status >= 500 else None
    return (found[1] or found[2]) if found else ""


def is_taken(answer: ApiResponse) -> bool:
    """Whether the API server refuses because somebody has written the object since, maybe this program: a request is
    sent again if its connection broke."""
    return answer.body.get("reason") in ("AlreadyExists", "Conflict")


def refusal(item: Item, answer: ApiResponse) -> str:
    """Why the API server refuses an item, without what it quotes of a secret one."""
    message = answer.message
    return message.partition("Invalid value")[0].rstrip(": ") if item.is_secret else message

"""Build the API requests that read and write objects, and interpret the API server's responses."""

import json
import re
from base64 import b64decode
from collections.abc import Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import quote

from orchestrator.core.hosts.api_calls import APPLY_PATCH, MERGE_PATCH, ApiRequest, ApiResponse
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem
from orchestrator.kubernetes.registry import ObjectKey, api_resource

Json = Any

_RETRYABLE_MESSAGES = ("not found", "status unknown for quota")
# The validation errors that quote a field's value (k8s.io/apimachinery, pkg/util/validation/field/errors.go).
_QUOTED_VALUE = re.compile(r"(?:Invalid|Unsupported|Duplicate) value|Not found: ")
# What follows is free text from a webhook or a policy, which sees both the old and the new object.
_DENIAL = re.compile(r"denied (?:the )?request(?=:)")
_WEBHOOK_FAILURE = re.compile(r'failed calling (?:admission )?webhook "([^"]+)"|conversion webhook for (.+?) failed')


def get_object_request(key: ObjectKey, api_version: str) -> ApiRequest:
    return ApiRequest("GET", f"{_collection_path(key, api_version)}/{quote(key.name, safe='')}")


def write_request(item: RecoveryItem, *, dry_run_namespace: str | None = None) -> ApiRequest:
    """Return the request that creates, replaces or patches the item's object.

    If ``dry_run_namespace`` is None, the request really writes. If it is an empty string, the request is a dry run in
    the object's own namespace. Any other value is the namespace to use for the dry run instead, which is needed if the
    object's own namespace does not exist yet.
    """
    key = item.key
    value = item.value
    if dry_run_namespace and key.namespace:
        key = key._replace(namespace=dry_run_namespace)
        value = {**value, "metadata": {**value["metadata"], "namespace": dry_run_namespace}}
    collection = _collection_path(key, value["apiVersion"])
    path = f"{collection}/{quote(key.name, safe='')}"
    options = "?fieldManager=orchestrator&fieldValidation=Strict"
    if dry_run_namespace is not None:
        options += "&dryRun=All"
    if item.action is RecoveryAction.REPLACE:
        return ApiRequest("PUT", path + options, value)
    if item.action is RecoveryAction.RECONNECT:
        return ApiRequest("PATCH", path + options, value, MERGE_PATCH)
    if (key.resource, key.name) == ("serviceaccounts", "default"):
        # Kubernetes creates this account in every new namespace, so a POST would conflict.
        return ApiRequest("PATCH", f"{path}{options}&force=true", value, APPLY_PATCH)
    return ApiRequest("POST", collection + options, value)


def _collection_path(key: ObjectKey, api_version: str) -> str:
    base = f"/apis/{quote(api_version)}" if "/" in api_version else f"/api/{quote(api_version)}"
    plural = api_resource(key.resource).rpartition("/")[2]
    return f"{base}/namespaces/{quote(key.namespace, safe='')}/{plural}" if key.namespace else f"{base}/{plural}"


def metadata_patch_request(key: ObjectKey, api_version: str, metadata: Mapping[str, Json]) -> ApiRequest:
    path = f"{get_object_request(key, api_version).path}?fieldManager=orchestrator"
    return ApiRequest("PATCH", path, {"metadata": metadata}, MERGE_PATCH)


def is_retryable(item: RecoveryItem, response: ApiResponse) -> bool:
    """Return whether a write was rejected only because a dependency is not ready yet."""
    if response.status == 404:
        return True
    if response.status == 403 and any(text in response.message for text in _RETRYABLE_MESSAGES):
        return True
    return item.action is RecoveryAction.CREATE and response.body.get("reason") == "Conflict"


def is_lasting_rejection(item: RecoveryItem, dry_run: ApiResponse) -> bool:
    """Return whether a dry run shows that the real write would fail."""
    if dry_run.is_success or dry_run.status == 429:
        return False
    if "dry run" in dry_run.message:  # a webhook with side effects refuses every dry run
        return False
    return not is_retryable(item, dry_run) and not is_write_conflict(dry_run)


def failed_webhook(response: ApiResponse) -> str:
    """Return the name of the webhook that the API server failed to call, or an empty string.

    A conversion webhook has no name, so the API that it converts is returned instead.
    """
    match = _WEBHOOK_FAILURE.search(response.message) if response.status >= 500 else None
    return (match[1] or match[2]) if match else ""


def is_write_conflict(response: ApiResponse) -> bool:
    """Return whether a write was rejected because the object was created or changed after it was read.

    The other writer may be the orchestrator itself, because it sends a request again if the connection breaks.
    """
    return response.body.get("reason") in ("AlreadyExists", "Conflict")


def rejection_message(item: RecoveryItem, response: ApiResponse) -> str:
    """Return the API server's reason for rejecting a write.

    If the object's data is secret, the message is cut off where it can quote a value in any form. The values are also
    masked in the rest.
    """
    message = response.message
    if not item.is_secret:
        return message
    if denial := _DENIAL.search(message):
        message = f"{message[: denial.end()]} (its reason is hidden, because it may quote a secret)"
    message = _QUOTED_VALUE.split(message)[0].rstrip(": ")
    for text in sorted(_secret_texts(item.value), key=len, reverse=True):
        # A short value also occurs inside ordinary words.
        message = re.sub(re.escape(text) if len(text) > 3 else rf"(?<!\w){re.escape(text)}(?!\w)", "***", message)
    return message


def _secret_texts(value: Mapping[str, Json]) -> set[str]:
    """Return the object's data as it may appear in a message: in base64, plain, quoted, or line by line."""
    texts = {str(text) for part in ("data", "stringData", "binaryData") for text in _values(value.get(part))}
    for text in tuple(texts):
        with suppress(ValueError):
            texts.add(b64decode(text, validate=True).decode("utf-8", "replace"))
    texts |= {line.strip() for text in texts for line in text.splitlines()}
    texts |= {json.dumps(text, ensure_ascii=escapes)[1:-1] for text in texts for escapes in (True, False)}
    return texts - {""}


def _values(part: Json) -> list[Json]:
    return list(part.values()) if isinstance(part, Mapping) else []

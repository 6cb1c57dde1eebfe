"""Requests to a Kubernetes API server and its responses. An error response is a value, not an exception.

Bodies may contain Secrets, so they are left out of every ``repr``.
"""

import json
import math
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.text import to_int
from orchestrator.core.timeouts import API_REQUEST_S

JSON, MERGE_PATCH, APPLY_PATCH = "application/json", "application/merge-patch+json", "application/apply-patch+yaml"
"""Media types of a request body. The YAML type also accepts JSON, which is a subset of YAML."""
JSON_PATCH = "application/json-patch+json"
CONNECTIONS, BATCH_SIZE = 6, 3000
"""How many requests are in flight at once, and how many are handed to a client together."""
_MIN_BATCH_REQUESTS = 25
"""A further call of the host script costs about as much as this many requests."""
_MAX_INLINE_BYTES = 45_000
"""Some versions of curl limit a line of their configuration to 100 KiB, and escaping can double a body."""
_MAX_BATCH_REQUESTS, _MAX_BATCH_BYTES = 500, 1 << 20
"""The limits on the number and total size of the requests that one call of the host script forwards."""
_RETRY_AFTER = re.compile(r"\x1fretry-after: *([0-9]+)", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class ApiRequest:
    """One request to an API server. ``path`` is already URL-quoted, and ``media`` is the body's media type.

    A request is sent again if the connection breaks, so the caller must be able to handle the response to a duplicate.
    """

    method: str
    path: str
    body: Any = field(default=None, repr=False)
    media: str = JSON

    @property
    def text(self) -> str:
        """The body, as one line of ASCII."""
        return "" if self.body is None else json.dumps(self.body, separators=(",", ":"))


@dataclass(frozen=True, slots=True)
class ApiResponse:
    """One response of an API server.

    Attributes:
        status: The HTTP status, or 0 if the server did not respond.
        body: The decoded JSON object; empty if the body is not an object.
        retry_after_s: The `Retry-After` header, or 0.
    """

    status: int
    body: dict[str, Any] = field(default_factory=dict, repr=False)
    retry_after_s: int = 0

    @property
    def is_success(self) -> bool:
        return 200 <= self.status < 300

    @property
    def message(self) -> str:
        """The API server's error message, or a description of the status if there is none."""
        message = self.body.get("message")
        if isinstance(message, str) and message:
            return message
        return f"HTTP {self.status}" if self.status else "no response"


def read_api_response(status: int, body: str, retry_after: str = "") -> ApiResponse:
    retry_after_s = int(retry_after) if re.fullmatch("[0-9]{1,9}", retry_after) else 0
    with suppress(ValueError, RecursionError):
        document = json.loads(body)
        if isinstance(document, dict):
            return ApiResponse(status, document, retry_after_s)
    return ApiResponse(status, retry_after_s=retry_after_s)


def read_node_statuses(body: str) -> dict[str, str] | None:
    """Return the status of each Node in a Table response, or None if the response is not such a table.

    The columns are defined in Kubernetes' pkg/printers/internalversion/printers.go, printNode.
    """
    with suppress(ValueError, KeyError, TypeError, IndexError, RecursionError):
        table = json.loads(body)
        columns = [column["name"] for column in table["columnDefinitions"]]
        name, status = columns.index("Name"), columns.index("Status")
        return {str(row["cells"][name]): str(row["cells"][status]) for row in table["rows"] or ()}
    return None


def is_node_ready(status: str) -> bool:
    return "Ready" in status.split(",")


# --- Sending requests through a host that runs an API server: templates/host/recover/ask.sh ---


@dataclass(frozen=True, slots=True)
class ApiAccess:
    """The port, addresses and kubeconfig with which a host reaches its own API server."""

    port: int
    addresses: tuple[str, ...]
    kubeconfig: str


@dataclass(frozen=True, slots=True)
class ResponseBatch:
    """The responses to one batch of requests. If there are none, ``fault`` gives the reason."""

    responses: tuple[ApiResponse, ...] = ()
    fault: str = ""


def batch_requests(requests: Sequence[ApiRequest]) -> Iterator[Sequence[ApiRequest]]:
    """Split requests into batches for the host script, which can be sent at the same time."""
    most = min(_MAX_BATCH_REQUESTS, max(_MIN_BATCH_REQUESTS, math.ceil(len(requests) / CONNECTIONS)))
    batch, batch_bytes = list[ApiRequest](), 0
    for request in requests:
        size = len(request.text)
        if len(batch) == most or (batch and batch_bytes + size > _MAX_BATCH_BYTES):
            yield batch
            batch, batch_bytes = [], 0
        batch.append(request)
        batch_bytes += size
    if batch:
        yield batch


def api_request_script(access: ApiAccess, requests: Sequence[ApiRequest]) -> Script:
    values: dict[str, str | tuple[str, ...]] = {
        "memory": "/run",
        "port": str(access.port),
        "addresses": " ".join(access.addresses),
        "kubeconfig": access.kubeconfig,
        "seconds": str(int(API_REQUEST_S)),
        "bodies": "large" if any(len(request.text) > _MAX_INLINE_BYTES for request in requests) else "small",
        "requests": "".join(
            f"{request.method} {request.media} {request.path}\n{request.text}\n" for request in requests
        ),
    }
    return Script(file="recover/ask.sh", values=values, timeout_s=API_REQUEST_S * (len(requests) + 1))


def read_response_batch(output: str, expected: int) -> ResponseBatch:
    """Parse the output of the host script, which should contain ``expected`` responses."""
    facts = parse_facts(output)
    if not facts.get("readyz", "").strip():
        return ResponseBatch(fault="its API server does not respond")
    if reason := facts.get("unasked", "").strip():
        return ResponseBatch(fault=reason)
    responses = tuple(_responses_in(facts.get("answers", "").split("\n")))
    return ResponseBatch(responses) if len(responses) == expected else ResponseBatch(fault="its response is incomplete")


def _responses_in(lines: Iterable[str]) -> Iterator[ApiResponse]:
    """Parse lines that each consist of headers that end with 0x1F, a JSON body and a three-digit HTTP status."""
    for line in filter(None, lines):
        headers, _, body = line[:-3].rpartition("\x1f")
        retry_after = _RETRY_AFTER.search(headers)
        yield read_api_response(to_int(line[-3:]), body, retry_after[1] if retry_after else "")

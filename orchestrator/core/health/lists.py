"""Lists of objects from an API server, as `templates/host/observe/list.sh` prints them page by page."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from orchestrator.core.hosts.api_calls import read_api_response
from orchestrator.core.hosts.logs import parse_log
from orchestrator.core.hosts.queries import decompress_output
from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES
from orchestrator.etcd.members import ResponseError
from orchestrator.parse_limit import MAX_PARSE_MEMORY_BYTES, MEMORY_LIMIT_MESSAGE, estimate_parse_memory

Object = Mapping[str, Any]

_OPERATORS = {"In": "{} in ({})", "NotIn": "{} notin ({})", "Exists": "{}", "DoesNotExist": "!{}"}


class ListError(Exception):
    """A list could not be read."""


class OversizedPageError(ListError):
    """A page with fewer objects may be readable."""


@dataclass(frozen=True, slots=True)
class ListPage[Item]:
    """``next_token`` is empty on the last page. ``at_s`` is the time on the host."""

    items: list[Item]
    next_token: str
    at_s: float


def read_page[Item](stdout: bytes, read_item: Callable[[Object], Item]) -> ListPage[Item]:
    """Keep only what ``read_item`` takes from each object, since a cluster's pods fill gigabytes. Raises ListError."""
    try:
        text = b"".join(decompress_output(memoryview(stdout), MAX_OUTPUT_BYTES))
    except ResponseError as error:
        raise OversizedPageError(str(error)) from error
    if estimate_parse_memory(text) > MAX_PARSE_MEMORY_BYTES:
        raise OversizedPageError(MEMORY_LIMIT_MESSAGE)
    time, _, body = text.decode("utf-8", "replace").partition("\n")
    response = read_api_response(0, body)
    if "items" not in response.body:
        raise ListError(quote_message(response.message))
    try:
        items = [read_item(item) for item in response.body["items"] or ()]
        return ListPage(items, str(response.body["metadata"].get("continue", "")), float(int(time)))
    except (LookupError, TypeError, AttributeError, ValueError, OverflowError) as error:
        raise ListError("its response is malformed") from error


def name_of(value: Object) -> str:
    return str(value["metadata"]["name"])


def quote_message(message: object) -> str:
    """Redact a message from the cluster like a log, because it can quote an object."""
    return parse_log(" ".join(str(message).split())).last


def selector_text(selector: Object) -> str:
    """Return a label selector in the syntax of a request."""
    terms = [f"{key}={value}" for key, value in selector.get("matchLabels", {}).items()]
    for expression in selector.get("matchExpressions", ()):
        values = ",".join(expression.get("values", ()))
        terms.append(_OPERATORS[expression["operator"]].format(expression["key"], values))
    return ",".join(terms)

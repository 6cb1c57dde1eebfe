"""Parser for HTTP responses as `curl --include` and `openssl s_client` print them."""

from __future__ import annotations

import re
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class RawHttpResponse:
    """An HTTP response. Status 0 means that there was no response. Header names are in lower case."""

    status: int = 0
    headers: dict[str, str] = field(default_factory=dict)
    body: str = ""


def parse_http(text: str) -> RawHttpResponse:
    """Parse a status line, headers and a body. Text that is not an HTTP response gives status 0."""
    head, _, body = text.replace("\r\n", "\n").partition("\n\n")
    lines = head.splitlines()
    match = re.match(r"HTTP/\S+ (\d{3})", lines[0]) if lines else None
    if not match:
        return RawHttpResponse()
    pairs = (line.partition(":") for line in lines[1:])
    headers = {name.strip().lower(): value.strip() for name, _, value in pairs}
    return RawHttpResponse(int(match[1]), headers, body)

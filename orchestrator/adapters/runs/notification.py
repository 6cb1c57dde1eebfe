"""Tells people: by a web address of their own, or by mail, Slack, Teams and whatever else apprise knows."""

from __future__ import annotations

import http.client
import json
import urllib.error
import urllib.request
from collections.abc import Mapping
from typing import Any

from orchestrator.core.text import printable
from orchestrator.core.timeouts import NOTIFY_S


def send(address: str, report: Mapping[str, Any]) -> str:
    """Send a report; return why that has failed, or nothing. A web address gets it whole, as JSON; all others get its
    title and its first sentence. The address may contain a password: it is in no text."""
    scheme = address.partition(":")[0]
    try:
        return _post(address, report) if scheme in ("http", "https") else _tell(address, report)
    except ModuleNotFoundError as error:
        return f"{scheme} needs a library that is not installed: {error.name}"


class _NoRedirects(urllib.request.HTTPRedirectHandler):
    """Treats a redirect as a failure. urllib would follow it with a GET without the report, often to a login page."""

    def redirect_request(self, *_: object, **__: object) -> None:
        return None


def _post(address: str, report: Mapping[str, Any]) -> str:
    asked = urllib.request.Request(  # noqa: S310 - the scheme is known
        address, json.dumps(report).encode(), {"Content-Type": "application/json"}
    )
    try:
        with urllib.request.build_opener(_NoRedirects).open(asked, timeout=NOTIFY_S):
            return ""
    except urllib.error.HTTPError as error:
        with error:
            if http.HTTPStatus.MULTIPLE_CHOICES <= error.code < http.HTTPStatus.BAD_REQUEST:
                return f"it redirects (HTTP {error.code}): use the final address"
            return printable(str(error.reason)) or f"HTTP {error.code}"
    except OSError as error:
        return str(getattr(error, "reason", "") or error.strerror or "no answer")
    except (ValueError, http.client.HTTPException):
        return "it is not a web address, or its answer is not HTTP"


def _tell(address: str, report: Mapping[str, Any]) -> str:
    from apprise import Apprise, AppriseAsset, NotifyFormat, NotifyType

    places = Apprise(asset=AppriseAsset(http_redirects=False))
    if not places.add(address):
        return "apprise does not know such an address"
    kind = NotifyType.SUCCESS if report["is_complete"] else NotifyType.FAILURE
    # The sentence quotes hosts. Without a format, apprise passes it unescaped into HTML and Markdown messages.
    is_told = places.notify(
        body=report["sentence"], title=report["title"], notify_type=kind, body_format=NotifyFormat.TEXT
    )
    return "" if is_told else "it was not accepted"

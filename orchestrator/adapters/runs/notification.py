"""Send notifications to a webhook, or through apprise to email, Slack, Teams and other services."""

import http.client
import json
import ssl
import urllib.error
import urllib.request
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, override

lazy from apprise import Apprise, AppriseAsset, NotifyFormat, NotifyType

from orchestrator.core.text import printable
from orchestrator.core.timeouts import NOTIFY_S
from orchestrator.reasons import reason_for


def send_notification(address: str, report: Mapping[str, Any]) -> str:
    """Send the report of a command's result. Return an empty string on success, and otherwise the reason.

    An HTTP(S) address receives the whole report as JSON. Any other address receives only the report's title and its
    one-sentence summary. The returned text never includes the address, which may contain a password.
    """
    scheme = address.partition(":")[0]
    try:
        return _post(address, report) if scheme in ("http", "https") else _send_with_apprise(address, report)
    except ModuleNotFoundError as error:
        return f"{scheme} needs a library that is not installed: {error.name}"


def preload_apprise() -> None:
    with suppress(ImportError):  # the notification reports the missing extra
        _ = Apprise


class _NoRedirects(urllib.request.HTTPRedirectHandler):
    """A handler that treats a redirect as a failure.

    urllib would follow the redirect, which often leads to a login page, with a GET request that lacks the report.
    """

    @override
    def redirect_request(self, *_: object, **__: object) -> None:
        return None


def _post(address: str, report: Mapping[str, Any]) -> str:
    request = urllib.request.Request(  # noqa: S310 - the scheme is known
        address, json.dumps(report).encode(), {"Content-Type": "application/json"}
    )
    context = ssl.create_default_context()
    # Like curl, accept a private CA that lacks a key usage or key identifiers. The chain, name and dates still count.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    opener = urllib.request.build_opener(_NoRedirects, urllib.request.HTTPSHandler(context=context))
    try:
        with opener.open(request, timeout=NOTIFY_S):
            return ""
    except urllib.error.HTTPError as error:
        with error:
            if http.HTTPStatus.MULTIPLE_CHOICES <= error.code < http.HTTPStatus.BAD_REQUEST:
                return f"it redirects (HTTP {error.code}): use the final address"
            return printable(str(error.reason)) or f"HTTP {error.code}"
    except OSError as error:
        cause = error.reason if isinstance(error, urllib.error.URLError) else error
        return cause if isinstance(cause, str) else reason_for(cause, "no response")
    except ValueError, http.client.HTTPException:
        return "the address is not a valid URL, or the response is not HTTP"


def _send_with_apprise(address: str, report: Mapping[str, Any]) -> str:
    notifier = Apprise(asset=AppriseAsset(http_redirects=False))
    if not notifier.add(address):
        return "apprise does not support this address"
    kind = NotifyType.SUCCESS if report["is_complete"] else NotifyType.FAILURE
    result = report.get("result") or {}
    needs_attention = result.get("healthy") is False or report.get("awaits_operator")
    if report["is_complete"] and needs_attention:
        kind = NotifyType.WARNING
    # The summary quotes output from hosts. Without body_format, apprise would not escape it in HTML and Markdown.
    is_delivered = notifier.notify(
        body=report["sentence"], title=report["title"], notify_type=kind, body_format=NotifyFormat.TEXT
    )
    return "" if is_delivered else "it was not accepted"

"""obstore's HTTP client: its settings and time limits, downloads that resume, and the causes of its errors."""

from __future__ import annotations

import asyncio
import os
import re
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import obstore
from obstore.exceptions import GenericError, PreconditionError
from obstore.store import ObjectStore, from_url

from orchestrator.core.backups.locations import Objects
from orchestrator.core.text import format_duration, format_size, printable

if TYPE_CHECKING:
    from obstore import GetOptions

_PREFIXES = {"s3": "AWS", "gs": "GOOGLE", "az": "AZURE"}
_CLIENT_SETTINGS = (
    *("allow_http", "allow_invalid_certificates", "connect_timeout", "default_content_type", "user_agent"),
    *("http1_only", "http2_only", "http2_keep_alive_interval", "http2_keep_alive_timeout"),
    *("http2_keep_alive_while_idle", "http2_max_frame_size", "pool_idle_timeout", "pool_max_idle_per_host"),
    *("proxy_url", "proxy_ca_certificate", "proxy_excludes", "randomize_addresses"),
)
"""obstore ignores these settings of the environment once it is given any client option, so they are passed on."""
_UNLIMITED_S = 365 * 86400
"""obstore's timeout includes the body and cannot be turned off."""
_PIECE_BYTES = 64 << 10
_CAUSE_CHARACTERS = 300
_CAUSES = (
    (r"BadScheme", "the endpoint is not https: set AWS_ALLOW_HTTP=true to allow that"),
    (r"InvalidCertificate\(\s*(\w+)", r"the store's TLS certificate is not trusted: \1"),
    (r"InvalidContentType", "the endpoint does not speak TLS"),
    (r'"(failed to lookup address[^"]*)"', r"\1"),
    (r'Os \{[^}]*message: "([^"]+)"', r"\1"),
    (r"TimedOut|kind: Timeout", "the request timed out"),
    (r"IncompleteBody|IncompleteMessage|UnexpectedEof", "the connection was cut"),
)
"""Patterns in the debug part of an error. Its summary is "error sending request" for nearly all of them."""


@dataclass(frozen=True, slots=True)
class Limits:
    """The time limits of an object store.

    ``stalled_s`` limits a small request, and the wait for the next 64 KiB of a download. A download resumes until
    nothing has arrived for ``give_up_s``. obstore reports no progress within an uploaded part, so ``part_s`` limits a
    whole part: four parts of 5 MiB at once need 280 kbit/s. ``pause_s`` is the shortest pause before a retry.
    """

    stalled_s: float = 60
    give_up_s: float = 180
    part_s: float = 600
    pause_s: float = 0.5


class DownloadError(OSError):
    """A download cannot be resumed. The text is the cause."""


def open_client(place: Objects, timeout_s: float | None, pause_s: float, retries: int = 5) -> ObjectStore:
    """Return a client whose requests may each take ``timeout_s``, or any time. No connection is opened yet."""
    variables = {name: f"{_PREFIXES[place.scheme]}_{name.upper()}" for name in _CLIENT_SETTINGS}
    options: Any = {name: os.environ[variable] for name, variable in variables.items() if variable in os.environ}
    options["timeout"] = f"{round(1000 * (timeout_s or _UNLIMITED_S))}ms"
    return from_url(
        f"{place.scheme}://{place.bucket}",
        client_options=options,
        retry_config={
            "max_retries": retries,
            # A request that has timed out is retried once. S3 accepts its signature for 15 minutes.
            "retry_timeout": timedelta(seconds=1.25 * (timeout_s or 60)),
            "backoff": {
                "init_backoff": timedelta(seconds=pause_s),
                "max_backoff": timedelta(seconds=30 * pause_s),
                "base": 2,
            },
        },
    )


async def download(client: ObjectStore, key: str, limits: Limits) -> AsyncIterator[bytes]:
    """Yield an object in pieces, and resume after a cut or a stall. Raises DownloadError or an error of obstore."""
    done, moved_s = 0, time.monotonic()
    options: GetOptions = {}
    total: int | None = None
    while total is None or done < total:
        try:
            async with asyncio.timeout(limits.stalled_s):
                response = await obstore.get_async(client, key, options=options)
            total, options["if_match"] = response.meta["size"], response.meta["e_tag"]
            pieces = response.stream(min_chunk_size=_PIECE_BYTES)
            while piece := await asyncio.wait_for(anext(pieces, None), limits.stalled_s):
                done += len(piece)
                options["range"] = {"offset": done}
                yield bytes(piece)
                moved_s = time.monotonic()
            if done >= total:
                return
            cause = "the response ended early"
        except TimeoutError:
            cause = "the download stalled"
        except PreconditionError as error:
            raise DownloadError("the object was replaced during the download") from error
        except GenericError as error:
            if total is None:  # the store has never responded, although obstore has retried
                raise
            cause = cause_of(error)
        if (idle_s := time.monotonic() - moved_s) >= limits.give_up_s:
            raise DownloadError(f"{cause}; nothing arrived for {format_duration(idle_s)}, after {format_size(done)}")
        await asyncio.sleep(limits.pause_s)


def cause_of(error: Exception) -> str:
    """Return the cause of an error of obstore as one line, without its internal structure."""
    summary, _, debug = str(error).partition("\n\nDebug source:")
    if status := re.search(r"status code: (\d{3}[^:\n]*)", summary):
        # Only these two elements: the rest of an S3 error can repeat the request, with its session token.
        reasons = re.findall(r"<(?:Code|Message)>([^<]+)<", summary) or re.findall(r'"message": *"([^"]+)"', summary)
        return printable(": ".join((f"HTTP {status[1]}", *reasons)))[:_CAUSE_CHARACTERS]
    for pattern, words in _CAUSES:
        if match := re.search(pattern, debug):
            return printable(match.expand(words))
    return printable((summary.strip() or type(error).__name__).splitlines()[0])

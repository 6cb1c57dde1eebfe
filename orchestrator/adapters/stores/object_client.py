"""Configure the HTTP client of obstore (a library for object stores), resume its downloads, and describe its errors."""

import asyncio
import os
import re
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any

import obstore
from obstore.exceptions import GenericError, PreconditionError
from obstore.store import ObjectStore, from_url

from orchestrator.adapters.user_file import refuse_oversized
from orchestrator.core.backups.locations import ObjectStoreLocation
from orchestrator.core.text import format_duration, format_size, printable
from orchestrator.reasons import CONNECTION_LOST, reason_for

if TYPE_CHECKING:
    from obstore import GetOptions

_ENV_PREFIXES = {"s3": "AWS", "gs": "GOOGLE", "az": "AZURE"}
_CREDENTIAL_FILES = {
    "s3": ("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
    "gs": ("GOOGLE_SERVICE_ACCOUNT", "GOOGLE_SERVICE_ACCOUNT_PATH", "GOOGLE_APPLICATION_CREDENTIALS"),
    "az": ("AZURE_FEDERATED_TOKEN_FILE",),
}
_CLIENT_SETTINGS = (
    *("allow_http", "allow_invalid_certificates", "connect_timeout", "default_content_type", "user_agent"),
    *("http1_only", "http2_only", "http2_keep_alive_interval", "http2_keep_alive_timeout"),
    *("http2_keep_alive_while_idle", "http2_max_frame_size", "pool_idle_timeout", "pool_max_idle_per_host"),
    *("proxy_url", "proxy_ca_certificate", "proxy_excludes", "randomize_addresses"),
)
"""The client settings that are copied from the environment.

Once obstore is given any client option, it does not read these settings from the environment itself.
"""
_UNLIMITED_S = 365 * 86400
"""A timeout that never expires in practice. obstore's timeout includes the response body and cannot be turned off."""
_CHUNK_BYTES = 64 << 10
_MAX_CAUSE_CHARACTERS = 300
_CAUSES = (
    (r"BadScheme", "the endpoint is not https: set AWS_ALLOW_HTTP=true to allow that"),
    (
        r"InvalidCertificate\(\s*UnknownIssuer",
        "the store's TLS certificate is from an unknown CA: set SSL_CERT_FILE to the file with that CA's certificate",
    ),
    (r"InvalidCertificate\(\s*(\w+)", r"the store's TLS certificate is not trusted: \1"),
    (r"InvalidContentType", "the endpoint does not speak TLS"),
    (r'"(failed to lookup address[^"]*)"', r"\1"),
    (r'Os \{[^}]*message: "([^"]+)"', r"\1"),
    (r"TimedOut|kind: Timeout", "the request timed out"),
    (r"IncompleteBody|IncompleteMessage|UnexpectedEof", "the connection was interrupted"),
)
"""Patterns to search for in the debug section of an obstore error, each with a readable description of the cause.

The error's own summary is nearly always just "error sending request".
"""


@dataclass(frozen=True, slots=True)
class StoreTimeouts:
    """The timeouts for an object store.

    Attributes:
        stalled_s: How long a small request, or the next 64 KiB of a download, may take.
        give_up_s: How long a download keeps retrying while no data arrives.
        part_s: How long one part of a multipart upload may take. This covers a whole part, because obstore reports
            no progress within a part. With four parts of 5 MiB in flight, the default requires 280 kbit/s.
        pause_s: The shortest pause before a retry.
    """

    stalled_s: float = 60
    give_up_s: float = 180
    part_s: float = 600
    pause_s: float = 0.5


class DownloadError(OSError):
    """A download cannot be resumed. The message gives the cause."""


def is_amazon(location: ObjectStoreLocation) -> bool:
    """Return whether the store is Amazon's own S3, and not another server with the same protocol."""
    return location.scheme == "s3" and not any(name.startswith("AWS_ENDPOINT") for name in os.environ)


def is_denied(error: Exception) -> bool:
    """Return whether a policy forbids the request. Wrong or expired credentials have other codes."""
    return bool(re.search(r"AccessDenied|AuthorizationPermissionMismatch", str(error)))


def is_offline(error: Exception) -> bool:
    """Return whether the object is in an archive storage class. S3 reports that with the status of a denial."""
    return bool(re.search(r"InvalidObjectState|BlobArchived", str(error)))


def demands_checksum(error: Exception) -> bool:
    """Return whether S3 has refused an upload for its lack of a checksum, as a bucket with Object Lock does."""
    return bool(re.search(r"(?i)^HTTP 4.*(content-?md5|checksum)", describe_store_error(error)))


def check_credential_files(location: ObjectStoreLocation) -> None:
    """Raise UsageError for an endless file, which obstore would read until the memory is full."""
    for variable in _CREDENTIAL_FILES[location.scheme]:
        if name := os.environ.get(variable):
            refuse_oversized(Path(name))


def open_client(
    location: ObjectStoreLocation, timeout_s: float | None, pause_s: float, retries: int = 5, *, checksum: bool = False
) -> ObjectStore:
    """Return a client whose requests time out after ``timeout_s``, or never if that is None.

    ``pause_s`` is the shortest pause before a retry. With ``checksum``, uploads to S3 carry their sha256. No
    connection is opened yet.
    """
    variables = {name: f"{_ENV_PREFIXES[location.scheme]}_{name.upper()}" for name in _CLIENT_SETTINGS}
    options: Any = {name: os.environ[variable] for name, variable in variables.items() if variable in os.environ}
    options["timeout"] = f"{round(1000 * (timeout_s or _UNLIMITED_S))}ms"
    config: Any = {"checksum_algorithm": "SHA256"} if checksum and "AWS_CHECKSUM_ALGORITHM" not in os.environ else {}
    return from_url(
        f"{location.scheme}://{location.bucket}",
        config=config or None,
        client_options=options,
        retry_config={
            "max_retries": retries,
            # Leave time for one retry of a timed-out request. S3 accepts a request's signature for only 15 minutes.
            "retry_timeout": timedelta(seconds=1.25 * (timeout_s or 60)),
            "backoff": {
                "init_backoff": timedelta(seconds=pause_s),
                "max_backoff": timedelta(seconds=30 * pause_s),
                "base": 2,
            },
        },
    )


async def download(
    client: ObjectStore, key: str, limits: StoreTimeouts, max_bytes: int | None = None
) -> AsyncIterator[bytes]:
    """Yield an object or its first bytes in chunks, resuming if the connection breaks or stalls.

    Raises DownloadError or one of obstore's errors.
    """
    done_bytes, last_progress_s = 0, time.monotonic()
    options: GetOptions = {"range": (0, max_bytes)} if max_bytes else {}
    total_bytes: int | None = None
    while total_bytes is None or done_bytes < total_bytes:
        try:
            async with asyncio.timeout(limits.stalled_s):
                response = await obstore.get_async(client, key, options=options)
            total_bytes = min(response.meta["size"], max_bytes or response.meta["size"])
            options["if_match"] = response.meta["e_tag"]
            chunks = response.stream(min_chunk_size=_CHUNK_BYTES)
            while chunk := await asyncio.wait_for(anext(chunks, None), limits.stalled_s):
                done_bytes += len(chunk)
                options["range"] = (done_bytes, total_bytes)
                yield bytes(chunk)
                last_progress_s = time.monotonic()
            if done_bytes >= total_bytes:
                return
            cause = "the response ended early"
        except TimeoutError:
            cause = "the download stalled"
        except PreconditionError as error:
            raise DownloadError("the object was replaced during the download") from error
        except GenericError as error:
            if total_bytes is None and "status code: 416" in str(error):  # an empty object has no first bytes
                return
            if total_bytes is None:  # the store has never responded, although obstore has retried
                raise
            cause = describe_store_error(error)
        if (idle_s := time.monotonic() - last_progress_s) >= limits.give_up_s:
            raise DownloadError(
                f"{cause}; nothing arrived for {format_duration(idle_s)}, after {format_size(done_bytes)}"
            )
        await asyncio.sleep(limits.pause_s)


def describe_store_error(error: Exception) -> str:
    """Return the cause of an obstore error as one readable line, without the library's debug output."""
    if isinstance(error, OSError) and error.errno:
        return reason_for(error, CONNECTION_LOST)
    summary, _, debug = str(error).partition("\n\nDebug source:")
    if kind := re.search(r"unknown variant `(\w+)`, expected `service_account`", summary):
        return f"Google credentials of the type {kind[1]} are not supported: set GOOGLE_SERVICE_ACCOUNT to a key file"
    if status := re.search(r"status code: (\d{3}[^:\n]*)", summary):
        # Show only Code and Message: the rest of an S3 error can echo the request, including its session token.
        reasons = re.findall(r"<(?:Code|Message)>([^<]+)<", summary) or re.findall(r'"message": *"([^"]+)"', summary)
        return printable(": ".join((f"HTTP {status[1]}", *reasons)))[:_MAX_CAUSE_CHARACTERS]
    for pattern, template in _CAUSES:
        if match := re.search(pattern, debug):
            return printable(match.expand(template))
    return printable((summary.strip() or "the request failed").splitlines()[0])

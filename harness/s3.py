"""A stand-in for S3 on loopback whose link can be slow, stall or be cut."""

import base64
import hashlib
import os
import re
import ssl
from bisect import bisect_right
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socket import socket
from threading import Event, Thread
from typing import Any
from unittest.mock import patch
from urllib.parse import parse_qs, unquote, urlsplit
from xml.sax.saxutils import escape

CHUNK_BYTES = 64 << 10
PAGE_KEYS = 1000


@dataclass(frozen=True)
class Link:
    """The behaviour of one transfer.

    The server sleeps ``pause_s`` before each chunk. After ``max_bytes`` it closes the connection, or hangs if
    ``stalls`` is set. If ``status`` is set, it responds with that error.
    """

    pause_s: float = 0
    max_bytes: int | None = None
    stalls: bool = False
    status: int = 0


class S3(ThreadingHTTPServer):
    """Each download and each uploaded part takes the next link from its list. The last link is reused."""

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.objects: dict[str, bytes] = {}
        self.parts: dict[int, bytes] = {}
        self.downloads, self.uploads = [Link()], [Link()]
        self.offsets: list[int] = []
        self.closing = Event()
        self.policy: Callable[[str, Message], str] = lambda action, headers: ""
        """Returns the error code with which a request is refused, or nothing."""
        self.version = ""
        self.offline: set[str] = set()
        """The keys in Glacier."""
        self.requests: list[str] = []
        """The key of each download, and `?PREFIX` for each page of a listing."""
        self.latency_s = 0.0
        self.tls: ssl.SSLContext | None = None

    def get_request(self) -> tuple[socket, Any]:
        connection, address = super().get_request()
        return self.tls.wrap_socket(connection, server_side=True) if self.tls else connection, address

    @property
    def environment(self) -> dict[str, str]:
        return {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.server_port}",
            "AWS_ALLOW_HTTP": "true",
            "AWS_ACCESS_KEY_ID": "dummy",
            "AWS_SECRET_ACCESS_KEY": "dummy-secret",
            "AWS_REGION": "us-east-1",
            "NO_PROXY": "127.0.0.1",
        }


@contextmanager
def serving() -> Iterator[S3]:
    with S3() as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.closing.set()
            server.shutdown()


@contextmanager
def serving_this_process() -> Iterator[S3]:
    """Also point this process and its children at the server, without any other AWS setting."""
    others = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    with serving() as server, patch.dict(os.environ, others | server.environment, clear=True):
        yield server


def _next(links: list[Link]) -> Link:
    return links.pop(0) if len(links) > 1 else links[0]


def _etag(content: bytes) -> str:
    return f'"{hashlib.sha256(content).hexdigest()}"'


class _Handler(BaseHTTPRequestHandler):
    server: S3

    def log_message(self, *_: object) -> None: ...

    def handle(self) -> None:
        with suppress(ConnectionError):  # the client gives up on a stalled link
            super().handle()

    @property
    def key(self) -> str:
        return unquote(urlsplit(self.path).path).removeprefix("/").partition("/")[2]

    def begin(self, status: int, size_bytes: int, headers: dict[str, str]) -> None:
        self.server.closing.wait(self.server.latency_s)
        self.send_response(status)
        for name, value in {"Content-Length": str(size_bytes), "Connection": "close", **headers}.items():
            self.send_header(name, value)
        self.send_header("Last-Modified", "Mon, 23 Nov 2026 03:00:07 GMT")
        self.end_headers()

    def respond(self, status: int, body: str = "", etag: str = '"part"') -> None:
        version = {"x-amz-version-id": self.server.version} if self.server.version else {}
        self.begin(status, len(body), {"ETag": etag, **version})
        self.wfile.write(body.encode())

    def fail(self, status: int) -> None:
        error = "<Error><Code>Mocked</Code><Message>The reason of the store.</Message></Error>"
        self.respond(status, f'<?xml version="1.0" encoding="UTF-8"?>\n{error}')

    def refuses(self, action: str) -> bool:
        if code := self.server.policy(action, self.headers):
            body = "" if action == "head" else f"<Error><Code>{code}</Code></Error>"
            self.respond(403 if code == "AccessDenied" else 400, body)
        return bool(code)

    def pieces(self, link: Link, size_bytes: int) -> Iterator[slice]:
        end = size_bytes if link.max_bytes is None else min(size_bytes, link.max_bytes)
        for start in range(0, end, CHUNK_BYTES):
            self.server.closing.wait(link.pause_s)
            yield slice(start, min(end, start + CHUNK_BYTES))
        if link.stalls and end < size_bytes:
            self.server.closing.wait()

    def do_HEAD(self) -> None:
        if self.refuses("head"):
            return
        content = self.server.objects.get(self.key)
        self.begin(404 if content is None else 200, len(content or b""), {"ETag": _etag(content or b"")})

    def list_page(self) -> None:
        query = {name: values[0] for name, values in parse_qs(urlsplit(self.path).query).items()}
        prefix = query.get("prefix", "")
        self.server.requests.append(f"?{prefix}")
        keys = sorted(key for key in list(self.server.objects) if key.startswith(prefix))
        last = query.get("continuation-token") or query.get("start-after", "")
        entries = []
        while (position := bisect_right(keys, last)) < len(keys) and len(entries) < PAGE_KEYS:
            last = keys[position]
            name, is_directory, _ = last.removeprefix(prefix).partition("/")
            if is_directory and "delimiter" in query:
                entries.append(f"<CommonPrefixes><Prefix>{escape(prefix + name)}/</Prefix></CommonPrefixes>")
                last = f"{prefix}{name}/~"
            else:
                size = f"<Size>{len(self.server.objects[last])}</Size>"
                modified = "<LastModified>2026-11-23T03:00:07Z</LastModified>"
                entries.append(f"<Contents><Key>{escape(last)}</Key>{size}{modified}</Contents>")
        entries.sort(key=lambda entry: entry.startswith("<CommonPrefixes>"))
        if position < len(keys):
            entries.append(f"<NextContinuationToken>{escape(last)}</NextContinuationToken>")
        self.respond(200, f"<ListBucketResult>{''.join(entries)}</ListBucketResult>")

    def do_GET(self) -> None:
        if "list-type=2" in self.path:
            return None if self.refuses("list") else self.list_page()
        self.server.requests.append(self.key)
        if self.refuses("get"):
            return None
        if self.key in self.server.offline:
            return self.respond(403, "<Error><Code>InvalidObjectState</Code></Error>")
        content = self.server.objects.get(self.key)
        if content is None:
            return self.fail(404)
        if self.headers.get("If-Match", _etag(content)) != _etag(content):
            return self.fail(412)
        link = _next(self.server.downloads)
        if link.status:
            return self.fail(link.status)
        ranged = re.match(r"bytes=(\d+)-(\d*)", self.headers.get("Range", ""))
        offset, headers = int(ranged[1]) if ranged else 0, {"ETag": _etag(content)}
        rest = content[offset : int(ranged[2]) + 1] if ranged and ranged[2] else content[offset:]
        if ranged and not rest:
            return self.fail(416)
        if ranged:
            headers["Content-Range"] = f"bytes {offset}-{offset + len(rest) - 1}/{len(content)}"
        self.server.offsets.append(offset)
        self.begin(206 if ranged else 200, len(rest), headers)
        for chunk in self.pieces(link, len(rest)):
            self.wfile.write(rest[chunk])
        return None

    def do_PUT(self) -> None:
        size_bytes, link = int(self.headers["Content-Length"]), _next(self.server.uploads)
        content = b"".join(self.rfile.read(chunk.stop - chunk.start) for chunk in self.pieces(link, size_bytes))
        if len(content) < size_bytes or self.refuses("part" if "partNumber" in self.path else "put"):
            return
        checksum = base64.b64encode(hashlib.sha256(content).digest()).decode()
        assert self.headers.get("x-amz-checksum-sha256", checksum) == checksum
        if number := parse_qs(urlsplit(self.path).query).get("partNumber"):
            self.server.parts[int(number[0])] = content
        else:
            self.server.objects[self.key] = content
        self.respond(200)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        query = urlsplit(self.path).query
        if self.refuses("complete" if "uploadId" in query else "create" if "uploads" in query else "delete"):
            return
        if "uploadId" in query:
            self.server.objects[self.key] = b"".join(part for _, part in sorted(self.server.parts.items()))
            self.respond(200, "<CompleteMultipartUploadResult><ETag>whole</ETag></CompleteMultipartUploadResult>")
        elif "uploads" in query:
            self.server.parts.clear()
            self.respond(200, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
        else:
            (key,) = re.findall("<Key>(.*?)</Key>", body)
            self.server.objects.pop(key, None)
            self.respond(200, f"<DeleteResult><Deleted><Key>{key}</Key></Deleted></DeleteResult>")

    def do_DELETE(self) -> None:
        if "uploadId" not in self.path:
            self.server.objects.pop(self.key, None)
        self.respond(204)
